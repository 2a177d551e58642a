/** The option `libp2p` and `mesh.libp2p`, as an application uses them. */
import { gossipsub } from '@libp2p/gossipsub';
import { identify } from '@libp2p/identify';
import { type Libp2p, type PeerDiscoveryEvents, serviceDependencies, TypedEventEmitter } from '@libp2p/interface';
import { memory } from '@libp2p/memory';
import { ping } from '@libp2p/ping';
import { tcp } from '@libp2p/tcp';
import { multiaddr } from '@multiformats/multiaddr';
import { describe, expect, it, vi } from 'vitest';
import { createIdentity } from '../../src/base/identity/identity.ts';
import { createMesh, type Mesh, type MeshOptions } from '../../src/index.ts';
import { simulateMesh } from '../../src/testing.ts';
import {
  echo,
  echoProtocol,
  loopback,
  networkKey,
  otherKey,
  overQuic,
  say,
  stockNode,
} from '../p2p/libp2p/stock-peers.ts';
import { addressOf, beside, directory, eventsOf, failure, meet, node, quiet } from './mesh-nodes.ts';
import { pollUntil } from './poll.ts';

async function callEachOther(...meshes: Mesh[]): Promise<void> {
  for (const mesh of meshes) await mesh.registry.register(`at-${mesh.id}`, (text: string) => text.length);
  for (const mesh of meshes) {
    await pollUntil(() => mesh.registry.count() === meshes.length);
    for (const { id } of meshes) expect(await mesh.call(`at-${id}`, 'x'.repeat(1_000_000))).toBe(1_000_000);
  }
}

describe.each([
  ['QUIC', overQuic, (_: string): string => loopback.QUIC],
  ['memory', memory, (name: string) => `/memory/${name}`],
])('a mesh over %s', (_, transport, place) => {
  const at = (name: string): MeshOptions => ({
    networkKey,
    listen: [place(name)],
    libp2p: { transports: [transport()] },
  });

  it('calls, gossips and locks', async () => {
    const a = await node({ ...at('a'), dataDir: await directory(), coordination: { validators: ['self'] } });
    const [b, c] = [await beside([a], at('b')), await beside([a], at('c'))];
    const refused = [a, b, c].map((mesh) => eventsOf(mesh, 'refused'));
    await callEachOther(a, b, c);
    await (await c.coordination.lock('one')).release();
    const addresses = [a, b, c].flatMap((mesh) =>
      mesh.libp2p.getConnections().map(({ remoteAddr }) => String(remoteAddr)),
    );
    expect(addresses.filter((address) => !/quic-v1|memory/.test(address))).toEqual([]);
    await c.stop();
    await pollUntil(() => b.membership.get(c.id)?.state === 'left');
    expect(refused.flat()).toEqual([]);
  });

  it('admits only nodes with the key, and on the list', async () => {
    const a = await node(at('d'));
    await failure(beside([a], { ...at('e'), networkKey: otherKey }), 'WRONG_NETWORK_KEY');
    const listing = await node({ ...at('f'), allow: [createIdentity().id] });
    await failure(beside([listing], at('g')), 'NOT_ALLOWED');
    expect([a.status().peers, listing.status().peers]).toEqual([[], []]);
  });
});

it('a node that lacks a transport skips its addresses quietly', async () => {
  const warn = vi.fn();
  const both = { listen: [loopback.QUIC, loopback.TCP], libp2p: { transports: [overQuic()] } };
  const seed = await node();
  const announce = [
    '/memory/nowhere',
    ...['1', '2', '3', '4'].map((port) => `/ip4/127.0.0.1/udp/${port}/webrtc-direct`),
  ];
  const [a, b] = [await beside([seed], both), await beside([seed], { announce, networkKey: false })];
  const plain = await node({ bootstrap: a.status().addresses, logger: { ...quiet, warn, error: warn } });
  await callEachOther(seed, a, b, plain);
  expect(plain.membership.get(a.id)?.addresses.join()).toContain('/quic-v1/p2p/');
  expect(warn).not.toHaveBeenCalled();
});

it('services run, keep their types, and may replace identify and ping', async () => {
  const log: string[] = [];
  const mine = ({ registrar }: { registrar: Pick<Libp2p, 'handle'> }) => ({
    [serviceDependencies]: ['@libp2p/identify'],
    answer: 42,
    start: () => registrar.handle(echoProtocol, echo),
    stop: () => void log.push('stopped'),
  });
  const a = await createMesh({ mode: 'hybrid', logger: quiet, libp2p: { services: { mine, ping: ping() } } });
  a.libp2p.addEventListener('peer:identify', () => log.push('identified'));
  const b = await beside([a], { libp2p: { services: { identify: identify() } } });
  expect(a.libp2p.services.mine.answer satisfies number).toBe(42);
  expect(await say(await b.libp2p.dialProtocol(a.libp2p.peerId, echoProtocol), 'hi')).toBe('hi');
  expect(await a.libp2p.services.ping.ping(b.libp2p.peerId)).toBeGreaterThanOrEqual(0);
  await pollUntil(() => log.length > 0);
  await a.stop();
  expect(log).toEqual(['identified', 'stopped']);
});

it('a local mesh takes the option and does not use it, and has no libp2p, like a simulated one', async () => {
  const transport = vi.fn();
  const local = await node({ mode: 'local', libp2p: { transports: [transport] } });
  await using world = await simulateMesh({ nodes: 1 });
  for (const mesh of [local, world.nodes[0] as Mesh]) expect(() => mesh.libp2p).toThrow(/mode: 'cluster' or 'hybrid'/);
  expect(transport).not.toHaveBeenCalled();
});

const broken = () => ({ start: () => Promise.reject(new Error('out of order')), stop: () => undefined });
it.each([
  [{ transport: [] }, /libp2p\.transport: .*Did you mean 'transports'/],
  [{ transports: memory() }, /libp2p\.transports: must be a list/],
  [{ transports: ['quic'] }, /libp2p\.transports\.0: must be a module of libp2p/],
  [{ transports: [memory] }, /libp2p\.transports\.0: must be called/],
  [{ transports: [ping()] }, /libp2p\.transports\.0: is not a module of that kind/],
  [{ transports: [tcp()] }, /built in/],
  [{ services: [ping()] }, /libp2p\.services: must be an object/],
  [{ services: { registrar: ping() } }, /libp2p\.services\.registrar: is the name of a part/],
  [{ services: { pubsub: gossipsub() } }, /built in/],
  [{ services: { broken } }, /libp2p: .*out of order/],
])('bad modules get a clear error: %#', async (libp2p, message) => {
  expect((await failure(node({ libp2p: libp2p as never }), 'INVALID_OPTIONS')).message).toMatch(message);
});

/** A network on which every node hears of every other. */
function lan() {
  const listeners: TypedEventEmitter<PeerDiscoveryEvents>[] = [];
  const present: (() => unknown)[] = [];
  const shout = (): void => {
    for (const listener of listeners)
      for (const info of present) listener.safeDispatchEvent('peer', { detail: info() });
  };
  const discovery = (components: { peerId: unknown; addressManager: { getAddresses(): unknown } }) => {
    const afterStart = (): void => {
      listeners.push(emitter);
      present.push(() => ({ id: components.peerId, multiaddrs: components.addressManager.getAddresses() }));
      setTimeout(shout, 100);
    };
    const emitter = Object.assign(new TypedEventEmitter<PeerDiscoveryEvents>(), { start() {}, stop() {}, afterStart });
    return emitter;
  };
  return { discovery, present, shout };
}

it('nodes join the peers that they discover, and dial a stranger once', async () => {
  const { discovery, present, shout } = lan();
  const stranger = await stockNode({ listen: [loopback.TCP] });
  let dials = 0;
  stranger.addEventListener('connection:close', () => dials++);
  present.push(() => ({ id: stranger.peerId, multiaddrs: stranger.getMultiaddrs() }));
  const options: MeshOptions = { libp2p: { peerDiscovery: [discovery] }, networkKey: false };
  const [a, other] = await Promise.all([node(options), node({ ...options, mesh: 'other' })]);
  await a.registry.register('first', () => 'here');
  const b = await node(options);
  expect(b.registry.count()).toBe(1);
  await pollUntil(() => dials === 3);
  shout();
  await meet(a, b);
  await b.libp2p.dial(multiaddr(addressOf(a)));
  expect(await b.call('first', null)).toBe('here');
  expect([dials, other.membership.members().length]).toEqual([3, 1]);
});
