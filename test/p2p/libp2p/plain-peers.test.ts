/** What a libp2p peer that never says hello gets from a node: much if it is trusted, and otherwise nothing. */
import { gossipsub } from '@libp2p/gossipsub';
import { identify } from '@libp2p/identify';
import type { Connection } from '@libp2p/interface';
import { multiaddr } from '@multiformats/multiaddr';
import { describe, expect, it, vi } from 'vitest';
import { createIdentity } from '../../../src/base/identity/identity.ts';
import { type Clock, realClock } from '../../../src/base/runtime/clock.ts';
import {
  decodeHelloFrame,
  encodeHelloFrame,
  type HelloFrame,
  helloProtocol,
} from '../../../src/p2p/handshake/hello.ts';
import { FrameParser } from '../../../src/p2p/libp2p/frames.ts';
import { PlainPeers } from '../../../src/p2p/libp2p/plain-peers.ts';
import type { PeerSession } from '../../../src/p2p/libp2p/session.ts';
import { pollUntil } from '../../mesh/poll.ts';
import { echo, echoProtocol, loopback, networkKey, otherKey, say, startNetwork, stockNode } from './stock-peers.ts';

const forMembers = ['/quorate/test/1', '/meshsub/1.1.0'];
const forPlainPeers = ['/ipfs/id/1.0.0', '/ipfs/ping/1.0.0', echoProtocol];
const unsupported = { name: 'UnsupportedProtocolError' };
const timeoutMs = 20_000;

/** A real clock whose long timers fire when the test says so. */
function hurriedClock() {
  const waiting = new Map<() => unknown, number>();
  const clock: Clock = {
    ...realClock,
    after(delayMs, fire) {
      if (delayMs < 10_000) return realClock.after(delayMs, fire);
      waiting.set(fire, delayMs);
      return { cancel: () => void waiting.delete(fire) };
    },
  };
  const fire = (delayMs: number): void => {
    for (const [run, ms] of [...waiting]) if (ms === delayMs && waiting.delete(run)) run();
  };
  return { clock, fire };
}

describe('a trusted stock node', () => {
  it.each([
    ['TCP', 'nothing'],
    ['TCP', 'a key and a list'],
    ['WebSocket', 'nothing'],
    ['WebSocket', 'a key and a list'],
    ['QUIC', 'a list'],
  ] as const)('pings and identifies over %s a node with %s, and is no member', async (transport, protection) => {
    const identity = createIdentity();
    const key = protection.includes('key') ? networkKey : undefined;
    const { network, address, complaints } = await startNetwork({
      listen: [loopback[transport]],
      ...(key && { networkKey: key }),
      ...(protection.includes('list') && { allow: [identity.id] }),
    });
    // As a stock node is usually set up: it identifies at once, and would gossip.
    const stock = await stockNode({ key, identity, services: { identify: identify(), pubsub: gossipsub() } });
    const identified = new Promise((resolve) =>
      stock.addEventListener('peer:identify', ({ detail }) => resolve(detail)),
    );
    const connection = await stock.dial(multiaddr(address));
    expect(await identified).toMatchObject({
      agentVersion: 'quorate/9.8.7',
      protocols: expect.arrayContaining(forPlainPeers),
    });
    expect(await stock.services.ping.ping(multiaddr(address))).toBeGreaterThanOrEqual(0);
    expect(await say(await connection.newStream(echoProtocol), 'hi')).toBe('hi');
    for (const protocol of forMembers) await expect(connection.newStream(protocol)).rejects.toMatchObject(unsupported);
    expect([connection.status, network.peers(), complaints]).toEqual(['open', [], []]);
  });

  it('outlasts the time for a hello, and is closed when idle, but not while it has a stream', async () => {
    const { clock, fire } = hurriedClock();
    const { address, complaints } = await startNetwork({ clock });
    const [idle, busy] = [await stockNode(), await stockNode()];
    const connection = await idle.dial(multiaddr(address));
    await idle.services.ping.ping(multiaddr(address));
    const stream = await busy.dialProtocol(multiaddr(address), echoProtocol);
    stream.send(Uint8Array.of(1));
    await new Promise((resolve) => stream.addEventListener('message', resolve, { once: true }));
    fire(10_000);
    expect(await say(await connection.newStream(echoProtocol), 'still here')).toBe('still here');
    await pollUntil(() => {
      fire(60_000);
      return connection.status !== 'open';
    });
    expect(await say(stream, 'me too')).toBe('me too');
    expect(complaints).toEqual([]);
  });

  it('loses a ping that it floods, and its connection when it is banned', async () => {
    const { network, address } = await startNetwork();
    const identity = createIdentity();
    const connection = await (await stockNode({ identity })).dial(multiaddr(address));
    const stream = await connection.newStream('/ipfs/ping/1.0.0');
    await say(await connection.newStream(echoProtocol), 'a plain peer');
    const closed = new Promise((resolve) => stream.addEventListener('close', resolve));
    const echoed = Array.fromAsync(stream, ({ byteLength }) => byteLength);
    stream.send(new Uint8Array(100_000));
    await expect(Promise.all([echoed, closed.then(() => stream.status)])).rejects.toMatchObject({
      name: 'StreamResetError',
    });
    network.ban(identity.id, 60_000, 'a test');
    await pollUntil(() => connection.status !== 'open');
  });
});

it('a new plain peer takes the place of the one that is idle longest, and of none that is busy', () => {
  const plainPeers = new PlainPeers(hurriedClock().clock);
  const made = Array.from({ length: 258 }, () => ({
    connection: { streams: [] as number[] },
    acceptAsPlain: vi.fn(),
    close: vi.fn(),
  }));
  const all = made as unknown as PeerSession[];
  for (const plainPeer of all.slice(0, 256)) expect(plainPeers.enter(plainPeer)).toBe(true);
  plainPeers.used(all[0] as PeerSession);
  made[1]?.connection.streams.push(1);
  expect(plainPeers.enter(all[256] as PeerSession)).toBe(true);
  expect(made.flatMap(({ close }, at) => (close.mock.calls.length > 0 ? [at] : []))).toEqual([2]);
  for (const { connection } of made) connection.streams.push(1);
  expect(plainPeers.enter(all[257] as PeerSession)).toBe(false);
  expect(made[257]?.acceptAsPlain).not.toHaveBeenCalled();
});

/** Sends frames on a hello stream, and returns all that the node answers. */
async function answersTo(connection: Connection, frames: HelloFrame[]): Promise<(HelloFrame | undefined)[]> {
  const stream = await connection.newStream(helloProtocol);
  const answers: (HelloFrame | undefined)[] = [];
  const parser = new FrameParser(1_024, (frame) => answers.push(decodeHelloFrame(frame)));
  for (const frame of frames.map(encodeHelloFrame)) stream.send(Uint8Array.of(frame.length, ...frame));
  for await (const data of stream) parser.push(data.subarray());
  return answers;
}

const hello = { wireMin: 1, wireMax: 2, mesh: 'guess', version: '1', instance: new Uint8Array(16), epoch: 1 };
const noKey = [
  { type: 'proof', proof: expect.any(Uint8Array) },
  { type: 'refuse', code: 'WRONG_NETWORK_KEY', detail: 'this node has another network key' },
];
const notListed = [
  { type: 'refuse', code: 'NOT_ALLOWED', detail: expect.stringMatching(/^\w+ is not on the allow-list$/) },
];

describe('a peer that is not trusted', () => {
  const allow = [createIdentity().id];
  it.each([
    ['WebSocket', 'the key', { networkKey, allow }, noKey],
    ['QUIC', 'the key', { networkKey }, noKey],
    ['TCP', 'a place on the list', { allow }, notListed],
    ['WebSocket', 'a place on the list', { allow }, notListed],
    ['QUIC', 'a place on the list', { allow }, notListed],
  ] as const)('gets no protocol and no hello over %s without %s', async (transport, _, protection, answers) => {
    const { address, libp2p } = await startNetwork({ listen: [loopback[transport]], ...protection });
    const stock = await stockNode();
    await stock.handle(echoProtocol, echo);
    const connection = await stock.dial(multiaddr(address));
    for (const protocol of [...forPlainPeers, ...forMembers]) {
      await expect(connection.newStream(protocol)).rejects.toMatchObject(unsupported);
    }
    // The application cannot reach it by accident either.
    await expect(libp2p.getConnections()[0]?.newStream(echoProtocol)).rejects.toMatchObject({ code: 'NOT_ALLOWED' });
    expect(await answersTo(connection, [{ type: 'hello', hello }])).toEqual(answers);
  });

  it('gets no connection over TCP without the key, or with another', async () => {
    const { address } = await startNetwork({ networkKey });
    for (const key of [undefined, otherKey])
      await expect((await stockNode({ key })).dial(multiaddr(address))).rejects.toThrow();
  });

  it('is cut off when it keeps opening streams over QUIC', async () => {
    const { address } = await startNetwork({ listen: [loopback.QUIC], networkKey });
    const connection = await (await stockNode()).dial(multiaddr(address));
    for (let count = 0; count < 8; count++) await expect(connection.newStream('/x')).rejects.toMatchObject(unsupported);
    await expect(connection.newStream('/x')).rejects.not.toMatchObject(unsupported);
  });

  it('gets no hello from a node that dials it', async () => {
    const stock = await stockNode({ listen: [loopback.WebSocket] });
    const heard = Promise.withResolvers<unknown>();
    await stock.handle(helloProtocol, async (stream) => {
      const frames: unknown[] = [];
      const parser = new FrameParser(1_024, (frame) => frames.push(decodeHelloFrame(frame)));
      const frame = encodeHelloFrame({ type: 'proof', proof: new Uint8Array(32) });
      stream.send(Uint8Array.of(frame.length, ...frame));
      for await (const data of stream) parser.push(data.subarray());
      heard.resolve(frames);
    });
    const { network } = await startNetwork({ networkKey });
    const dial = network.connect(String(stock.getMultiaddrs()[0]), { timeoutMs });
    await expect(dial).rejects.toMatchObject({ code: 'WRONG_NETWORK_KEY' });
    expect(await heard.promise).toEqual(noKey);
  });
});

it.each(['WebSocket', 'QUIC'] as const)('honest nodes with wrong settings are told why, over %s', async (transport) => {
  const listen = [loopback[transport]];
  const keyed = await startNetwork({ listen, networkKey });
  for (const [options, code] of [
    [{}, 'WRONG_NETWORK_KEY'],
    [{ networkKey: otherKey }, 'WRONG_NETWORK_KEY'],
    [{ networkKey, meshName: 'other' }, 'WRONG_MESH'],
    [{ networkKey, wireVersions: { min: 7, max: 7 } }, 'WRONG_VERSION'],
    [{ networkKey, allow: [createIdentity().id] as const }, 'NOT_ALLOWED'],
  ] as const) {
    const other = await startNetwork({ listen, ...options });
    await expect(keyed.network.connect(other.address, { timeoutMs })).rejects.toMatchObject({ code });
    await expect(other.network.connect(keyed.address, { timeoutMs })).rejects.toMatchObject({ code });
  }
});

describe("a dial of the application's own", () => {
  it.each(['TCP', 'WebSocket', 'QUIC'] as const)(
    'reaches a node of the mesh over %s, and makes it a peer',
    async (transport) => {
      const options = { listen: [loopback[transport]], networkKey };
      const [a, b] = [await startNetwork(options), await startNetwork(options)];
      expect(await say(await a.libp2p.dialProtocol(multiaddr(b.address), echoProtocol), 'hi')).toBe('hi');
      expect(a.network.peers()).toEqual([b.network.self]);
      // The connection that exists is used, also for an address that does not say who is there.
      const stream = await a.libp2p.dialProtocol(multiaddr(b.address.split('/p2p/')[0]), echoProtocol, { force: true });
      expect(a.network.carriers()).toEqual([b.network.self]);
      expect(await say(stream, 'again')).toBe('again');
      await pollUntil(() => a.network.carriers().length === 0);
      expect([a.complaints, b.complaints]).toEqual([[], []]);
    },
  );

  it('reaches a plain libp2p peer that is trusted, and says why not otherwise', async () => {
    const stock = await stockNode({ key: networkKey, listen: [loopback.TCP, loopback.QUIC] });
    await stock.handle(echoProtocol, echo);
    const at = (kind: string) => stock.getMultiaddrs().filter((address) => String(address).includes(kind));
    const { libp2p, network, complaints } = await startNetwork({ networkKey });
    await expect(libp2p.dial(at('udp'))).rejects.toMatchObject({ code: 'WRONG_NETWORK_KEY' });
    expect(await say(await libp2p.dialProtocol(at('tcp'), echoProtocol), 'hi')).toBe('hi');
    expect([network.peers(), complaints]).toEqual([[], []]);
    const listing = await startNetwork({ networkKey, allow: [createIdentity().id] });
    await expect(listing.libp2p.dial(at('tcp'))).rejects.toMatchObject({ code: 'NOT_ALLOWED' });
    const other = await startNetwork({ networkKey, meshName: 'other' });
    await expect(libp2p.dial(multiaddr(other.address))).rejects.toMatchObject({ code: 'WRONG_MESH' });
  });
});

it('members are identified only once a topology needs it, which then hears of members and plain peers', async () => {
  const [a, b, c] = [await startNetwork(), await startNetwork(), await startNetwork()];
  const asked: string[] = [];
  b.libp2p.use((stream, connection, next) => {
    asked.push(stream.protocol);
    next(stream, connection);
  });
  await a.network.connect(b.address, { timeoutMs });
  await say(await a.libp2p.dialProtocol(multiaddr(b.address), echoProtocol), 'hi');
  expect(asked).toContain(echoProtocol);
  expect(asked).not.toContain('/ipfs/id/1.0.0');
  const present = new Set<string>();
  await a.libp2p.register(echoProtocol, {
    onConnect: (peer) => void present.add(String(peer)),
    onDisconnect: (peer) => void present.delete(String(peer)),
  });
  await c.network.connect(a.address, { timeoutMs });
  const plainPeer = await stockNode();
  await plainPeer.handle(echoProtocol, echo);
  await plainPeer.services.ping.ping(multiaddr(a.address));
  await pollUntil(() => present.size === 3);
  expect(present).toEqual(new Set([b.network.self, c.network.self, String(plainPeer.peerId)]));
  await Promise.all([b.network.stop(), c.network.stop(), plainPeer.stop()]);
  await pollUntil(() => present.size === 0);
});
