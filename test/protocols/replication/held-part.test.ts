import { describe, expect, it, vi } from 'vitest';
import { createIdentity } from '../../../src/base/identity/identity.ts';
import type { NodeId } from '../../../src/base/identity/node-id.ts';
import { every, seededRng } from '../../../src/base/runtime/clock.ts';
import type { Channel } from '../../../src/p2p/network.ts';
import { HeldPart } from '../../../src/protocols/replication/held-part.ts';
import { anybody, partProtocol } from '../../../src/protocols/replication/subscriptions.ts';
import { encodeSync } from '../../../src/protocols/replication/sync-wire.ts';
import { ReplicationWorld, type SimNode } from './replication-harness.ts';

const maxMs = 60_000;

/** Says where a node is, and writes something into each of its feeds. */
function write({ store }: SimNode, zone: string): void {
  store.set('members', 'self', { zone });
  for (const name of ['registry', 'variables', 'entries'] as const) store.set(name, 'x', zone);
}

const held = (reader: SimNode, author: SimNode): string =>
  (['members', 'registry', 'variables', 'entries'] as const)
    .filter((name) => reader.store.head(author.store.self, name) !== undefined)
    .join(' ');

describe('A node that holds only its zone', () => {
  it('keeps what one source has named, whatever another one names, until it has others', () => {
    const part = new HeldPart('here', 2, (error) => {
      throw error;
    });
    const id = (n: number) => createIdentity(seededRng(n).bytes(32)).id;
    const [honest, liar, later, wanted] = [id(1), id(2), id(3), id(4)] as const;
    const lies = Array.from({ length: 200 }, (_, n) => id(10 + n));
    const heldOf = (nodes: readonly NodeId[]) => nodes.filter((node) => part.holds(node, 'registry')).length;
    part.ask(wanted, honest);
    for (const node of [wanted, ...lies]) part.ask(node, liar);
    expect([heldOf([wanted]), heldOf(lies)]).toEqual([1, 32]);
    part.ask(wanted, honest);
    part.ask(wanted, later);
    expect([heldOf([wanted]), heldOf(lies)]).toEqual([1, 0]);
  });

  it('has what is of its zone and what it asks for, and gives up what was asked for longest ago', {
    tags: ['large'],
  }, async () => {
    const sim = new ReplicationWorld({ seed: 1 });
    const nodes = await sim.ring(40);
    for (const [index, node] of nodes.entries()) write(node, index < 2 ? 'here' : `zone-${index}`);
    const edge = await sim.node(100, { onlyZone: 'here' });
    write(edge, 'here');
    for (const neighbour of nodes.slice(5, 8)) await sim.connect(edge, neighbour);
    const near = nodes[1] as SimNode;
    await sim.world.until(() => nodes.every((node) => held(edge, node).startsWith('members')), maxMs);
    await sim.world.until(() => held(edge, near) === 'members registry variables entries', maxMs);
    await sim.world.until(() => nodes.every((node) => held(node, edge) === held(edge, near)), maxMs);
    expect(edge.store.counters.get('not held')).toBeUndefined();
    const far = nodes.slice(2);
    expect(far.map((node) => held(edge, node))).toEqual(far.map(() => 'members'));
    const source = (nodes[5] as SimNode).store.self;
    for (const { store } of far) edge.held?.ask(store.self, source);
    const [dropped, kept] = [far.slice(0, -32), far.slice(-32)];
    await sim.world.until(() => kept.every((node) => held(edge, node) === 'members registry'), maxMs);
    expect(dropped.map((node) => held(edge, node))).toEqual(dropped.map(() => 'members'));
    // Some of what was asked for was on its way when it was given up.
    const before = edge.store.counters.get('not held');
    for (const { store } of far) store.set('registry', 'x', 'later');
    await sim.world.until(
      () => kept.every(({ store }) => edge.store.get(store.self, 'registry', 'x') === 'later'),
      maxMs,
    );
    await sim.world.run(1_000);
    expect(edge.store.counters.get('not held')).toBe(before);
    edge.held?.include('variables');
    await sim.world.until(() => far.every((node) => held(edge, node).includes('variables')), maxMs);
    expect(sim.warnings).toEqual([]);
  });

  it.each(['says nothing', 'keeps everything back', 'never finishes'])(
    'has another source when one %s',
    async (fault) => {
      const sim = new ReplicationWorld({ seed: 2 });
      const bad = sim.world.network(sim.identity(50));
      const { store: other } = await sim.node(51);
      other.set('members', 'self', { zone: 'there' });
      const [bytes] = other.flush() as [Uint8Array];
      let asked = 0;
      bad.handle(partProtocol, { maxFrameBytes: 1 << 20, maxInboundPerPeer: 2 }, (channel) =>
        channel.listen({
          onFrame(frame) {
            if (frame[0] !== 2) return;
            asked += 1;
            if (fault === 'keeps everything back') channel.send(encodeSync({ type: 'end' }));
            if (fault === 'never finishes')
              every(sim.world.clock, 1_000, () => void channel.send(encodeSync({ type: 'envelope', bytes })));
          },
          onClose: () => undefined,
        }),
      );
      await bad.start();
      const edge = await sim.node(100, { onlyZone: 'here' });
      await sim.world.settled(edge.network.connect(bad.addresses()[0] as string, { timeoutMs: 5_000 }));
      await sim.world.until(() => asked > 0, maxMs);
      const [good] = (await sim.ring(2)) as [SimNode, SimNode];
      write(good, 'here');
      await sim.connect(edge, good);
      await sim.world.until(() => held(edge, good).endsWith('entries'), maxMs);
      edge.store.set('registry', 'mine', 1);
      await sim.world.until(() => good.store.get(edge.store.self, 'registry', 'mine') === 1, maxMs);
    },
  );

  it('keeps its source while a member enters and leaves the zone all the time', async () => {
    const sim = new ReplicationWorld({ seed: 3 });
    const [source, liar] = (await sim.ring(2)) as [SimNode, SimNode];
    const edge = await sim.node(9, { onlyZone: 'here' });
    await sim.connect(edge, source);
    await sim.world.run(1_000);
    using open = vi.spyOn(edge.network, 'open');
    for (let n = 0; n <= 200; n++) {
      write(liar, n % 2 === 0 ? 'here' : 'there');
      await sim.world.run(25);
    }
    await sim.world.run(3_000);
    expect(open).not.toHaveBeenCalled();
    expect(edge.store.get(liar.store.self, 'registry', 'x')).toBe('here');
  });

  it('has its last words heard', async () => {
    const sim = new ReplicationWorld({ seed: 3 });
    const [a, b] = (await sim.ring(3)) as [SimNode, SimNode, SimNode];
    const edge = await sim.node(9, { onlyZone: 'here' });
    await sim.connect(edge, a);
    await sim.world.run(1_000);
    edge.store.set('members', 'self', { left: true });
    await sim.world.settled(edge.replication.stop());
    await sim.world.settled(edge.network.stop());
    await sim.world.until(() => b.store.get(edge.store.self, 'members', 'self') !== undefined, maxMs);
  });
});

describe('A source', () => {
  async function asker(): Promise<{ sim: ReplicationWorld; source: SimNode; open(): Promise<Channel> }> {
    const sim = new ReplicationWorld({ seed: 4 });
    const source = await sim.node(1);
    const network = sim.world.network(sim.identity(2));
    await network.start();
    await sim.world.settled(network.connect(source.network.addresses()[0] as string, { timeoutMs: 5_000 }));
    return { sim, source, open: () => sim.world.settled(network.open(source.store.self, partProtocol)) };
  }
  const everyMember = {
    key: anybody,
    quarantined: false,
    heads: [{ store: 'members', epoch: 0, seq: 0, hash: new Uint8Array() }],
  } as const;

  it('ends the channel of a node that sends nonsense', async () => {
    const { sim, open } = await asker();
    const frames = [
      Uint8Array.of(9),
      encodeSync({ type: 'end' }),
      encodeSync({ type: 'envelope', bytes: new Uint8Array(200).fill(1) }),
      encodeSync({ type: 'buckets', digests: new Uint8Array(512) }),
    ];
    for (const frame of frames) {
      const channel = await open();
      channel.listen({ onFrame: () => undefined, onClose: () => undefined });
      channel.send(frame);
      await sim.world.until(() => channel.closed, maxMs);
    }
    expect(sim.warnings).toHaveLength(frames.length);
  });

  it('goes through its authors once, however often a question names them all', async () => {
    const { sim, source, open } = await asker();
    const channel = await open();
    channel.listen({ onFrame: () => undefined, onClose: () => undefined });
    using passes = vi.spyOn(source.store, 'authors');
    for (const length of [1_000, 6_000]) {
      channel.send(encodeSync({ type: 'heads', buckets: new Set(), authors: Array(length).fill(everyMember) }));
    }
    await sim.world.run(5_000);
    expect(passes.mock.calls.length).toBe(1);
    expect(channel.closed).toBe(true);
  });

  it('does not answer without end, nor remember without end', async () => {
    const { sim, source, open } = await asker();
    source.store.set('members', 'self', 1);
    const channel = await open();
    let ends = 0;
    channel.listen({
      onFrame(frame) {
        if (frame[0] === 4) ends += 1;
      },
      onClose: () => undefined,
    });
    for (let n = 0; n < 100; n++)
      channel.send(encodeSync({ type: 'heads', buckets: new Set(), authors: [everyMember] }));
    await sim.world.until(() => channel.closed, maxMs);
    expect(ends).toBeLessThan(30);
    await sim.world.run(10_000);
    const other = await open();
    other.listen({ onFrame: () => undefined, onClose: () => undefined });
    const authors = Array.from({ length: 6_000 }, (_, n) => ({
      ...everyMember,
      key: new Uint8Array(32)
        .fill(1 + (n % 200))
        .with(0, n % 256)
        .with(1, n >> 8),
    }));
    for (const half of [authors.slice(0, 3_000), authors.slice(3_000)]) {
      other.send(encodeSync({ type: 'heads', buckets: new Set(), authors: half }));
    }
    await sim.world.until(() => other.closed, maxMs);
  });
});
