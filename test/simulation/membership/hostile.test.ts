import { afterEach, describe, expect, test } from 'vitest';
import { createIdentity } from '../../../src/base/identity/identity.ts';
import type { NodeId } from '../../../src/base/identity/node-id.ts';
import {
  controlProtocol,
  decodeControlFrame,
  digestLength,
  encodeControlFrame,
  maxControlFrameBytes,
} from '../../../src/p2p/detector/frames.ts';
import type { Channel } from '../../../src/p2p/network.ts';
import { accusationValue, accuseKey, selfKey, selfValue } from '../../../src/protocols/membership/entries.ts';
import { costly, seeds } from '../seeds.ts';
import { MembersWorld, MemoryFeeds, type TestNode } from './members-world.ts';

let mesh: MembersWorld;
afterEach(async () => {
  await mesh.stop();
  expect(mesh.errors, `seed ${mesh.world.seed}`).toEqual([]);
});

async function channelTo(from: TestNode, to: TestNode): Promise<Channel> {
  if (!from.network.isConnected(to.identity.id)) {
    await mesh.world.settled(from.network.connect(to.network.addresses()[0]!, { timeoutMs: 5_000 }));
  }
  const channel = await mesh.world.settled(from.network.open(to.identity.id, controlProtocol));
  channel.listen({ onFrame: () => undefined, onClose: () => undefined });
  return channel;
}

test('a member that accuses everybody, again and again, condemns nobody', async () => {
  mesh = new MembersWorld({ seed: 1 });
  const nodes = await mesh.formed(8);
  const liar = nodes[3]!;
  const others = nodes.filter((node) => node !== liar);
  for (let round = 0; round < 60; round++) {
    for (const { identity } of others) {
      const seen = liar.membership.get(identity.id)!;
      const accuserIncarnation = liar.membership.get(liar.identity.id)!.incarnation;
      const accusation = {
        accuser: liar.identity.id,
        accused: identity.id,
        incarnation: seen.incarnation,
        accuserIncarnation,
        evidence: 'connection-reset' as const,
        at: 1,
        detail: 'I say so',
      };
      liar.feeds.set('members', accuseKey(identity.id), accusationValue(accusation));
    }
    await mesh.world.run(500);
  }
  expect(mesh.falseVerdicts(others, [])).toEqual([]);
  // Meanwhile a real death is still found out.
  const victim = others[0]!;
  mesh.crash(victim);
  await mesh.world.until(() => mesh.seenAs(others.slice(1), victim, 'unreachable'), 5_000);
  expect(mesh.falseVerdicts(others, [victim])).toEqual([]);
});

/** A member that says of every node that it answers, and accuses whom it is told to. */
async function shield(nodes: readonly TestNode[]): Promise<{ accuse(accused: NodeId): void; stop(): Promise<void> }> {
  const identity = createIdentity(new Uint8Array(32).fill(7));
  const network = mesh.world.network(identity, { epoch: 1, onError: (error) => mesh.errors.push(String(error)) });
  const limits = { maxFrameBytes: maxControlFrameBytes, maxInboundPerPeer: 2 };
  network.handle(controlProtocol, limits, (channel) => {
    const onFrame = (bytes: Uint8Array): void => {
      const frame = decodeControlFrame(bytes);
      const digest = new Uint8Array(digestLength);
      if (frame?.type === 'probe') channel.send(encodeControlFrame({ type: 'ack', seq: frame.seq, lagMs: 0, digest }));
      if (frame?.type === 'ping-req')
        channel.send(encodeControlFrame({ type: 'ping-reply', seq: frame.seq, ok: true }));
    };
    channel.listen({ onFrame, onClose: () => undefined });
  });
  const feeds = new MemoryFeeds(network, 1);
  await network.start();
  const about = { addresses: network.addresses(), name: 'liar', zone: 'z', roles: [], capacity: {}, version: '1' };
  feeds.set('members', selfKey, selfValue({ ...about, incarnation: 1, startedAt: 1 }, false));
  for (const node of nodes) {
    await mesh.world.settled(network.connect(node.network.addresses()[0]!, { timeoutMs: 5_000 }));
  }
  return {
    accuse(accused) {
      const { incarnation } = feeds.get(accused, 'members', selfKey) as { incarnation: number };
      const lie = { accuser: identity.id, accused, incarnation, accuserIncarnation: 1, at: 1, detail: 'I say so' };
      feeds.set('members', accuseKey(accused), accusationValue({ ...lie, evidence: 'missed-probes' }));
    },
    async stop() {
      feeds.stop();
      await network.stop();
    },
  };
}

describe.each(seeds(costly(3)))('seed %i', (seed) => {
  test.each([3, 4, 9])(
    'a member that vouches for a hanging one of %i, and accuses all others, does not save it',
    async (count) => {
      mesh = new MembersWorld({ seed });
      const nodes = await mesh.formed(count);
      const liar = await shield(nodes);
      const lieAbout = async (accused: readonly TestNode[]): Promise<void> => {
        for (const { identity } of accused) liar.accuse(identity.id);
        await mesh.world.run(100);
      };
      for (let round = 0; round < 50; round++) await lieAbout(nodes);
      const [hanging, ...living] = nodes as [TestNode, ...TestNode[]];
      mesh.world.pause(hanging.network);
      const from = mesh.now;
      while (!mesh.seenAs(living, hanging, 'unreachable') && mesh.now - from < 60_000) await lieAbout(living);
      expect(mesh.now - from).toBeLessThan(10_000);
      expect(mesh.falseVerdicts(living, [hanging])).toEqual([]);
      await liar.stop();
    },
  );
});

test('a flood of control frames is cut off at a rate, garbage at once, and membership goes on', async () => {
  mesh = new MembersWorld({ seed: 2 });
  const nodes = await mesh.formed(6);
  const [target, hostile] = [nodes[1]!, nodes[4]!];
  const flood = await channelTo(hostile, target);
  for (let seq = 0; seq < 5_000; seq++) flood.send(encodeControlFrame({ type: 'probe', seq, lagMs: 0 }));
  for (let seq = 0; seq < 5_000; seq++) {
    flood.send(encodeControlFrame({ type: 'ping-req', seq, target: '0123456789abcdef' }));
  }
  const before = target.membership.diagnostics().control.sent;
  await mesh.world.run(1_000);
  expect(target.membership.diagnostics().control.overRate).toBeGreaterThan(9_000);
  expect(target.membership.diagnostics().control.sent - before).toBeLessThan(200);
  flood.abort(new Error('enough'));
  await mesh.world.run(100);
  const garbage = await channelTo(hostile, target);
  garbage.send(Uint8Array.of(9, 9, 9, 9, 9, 9, 9));
  await mesh.world.run(10_000);
  garbage.send(Uint8Array.of(9, 9, 9, 9, 9, 9, 9));
  await mesh.world.run(1_000);
  expect(garbage.closed).toBe(true);
  expect(target.membership.diagnostics().control.malformed).toBeGreaterThan(0);
  await mesh.world.run(20_000);
  expect(mesh.falseVerdicts(nodes, [])).toEqual([]);
  expect(mesh.agree(nodes, nodes)).toBe(true);
});

test('connections on demand are shared, fail with a code, and go when they are idle', async () => {
  mesh = new MembersWorld({ seed: 3 });
  const nodes = await mesh.formed(40);
  await mesh.world.run(60_000);
  const caller = nodes[0]!;
  const far = nodes.find((node) => node !== caller && !caller.network.isConnected(node.identity.id))!;
  const both = [0, 1].map(() => caller.membership.ensureConnected(far.identity.id));
  await mesh.world.settled(Promise.all(both), 1_000);
  expect(caller.network.isConnected(far.identity.id)).toBe(true);
  await mesh.world.until(() => far.network.isConnected(caller.identity.id), 1_000);
  // A call went there: the callee hears it, and keeps the connection as well.
  far.membership.heardFrom(caller.identity.id);
  await mesh.world.run(40_000);
  caller.membership.heardFrom(far.identity.id);
  far.membership.heardFrom(caller.identity.id);
  await mesh.world.run(50_000);
  expect(caller.network.isConnected(far.identity.id)).toBe(true);
  await mesh.world.until(() => !caller.network.isConnected(far.identity.id), 60_000);
  mesh.crash(far);
  const failed = caller.membership.ensureConnected(far.identity.id).then(
    () => 'connected',
    (error: { code: string }) => error.code,
  );
  expect(await mesh.world.settled(failed, 10_000)).toBe('PEER_UNREACHABLE');
});
