/** A transport lets another reach the hub through its port. */
import { once } from 'node:events';
import { connect, createServer, type Socket } from 'node:net';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { sameBytes } from '../../../src/base/encoding/byte-fields.ts';
import { QuorateError } from '../../../src/base/errors.ts';
import { createIdentity } from '../../../src/base/identity/identity.ts';
import { type Clock, realClock, seededRng } from '../../../src/base/runtime/clock.ts';
import { LinkSession } from '../../../src/features/links/session/session.ts';
import type { Tunnel } from '../../../src/p2p/link/lan.ts';
import { Libp2pLinkTransport } from '../../../src/p2p/link/libp2p-transport.ts';
import { SimulatedLinkTransport } from '../../../src/p2p/link/simulated-transport.ts';
import type { LinkConnection, LinkTransport } from '../../../src/p2p/link/transport.ts';
import { SimulatedWorld } from '../../../src/p2p/simulated/world.ts';
import { forwardProxy, listening, tlsFront } from './middleboxes.ts';

const onError = (error: unknown): never => {
  throw error;
};

interface Setting extends Record<'hub' | 'sharer' | 'site', LinkTransport> {
  readonly clock: Clock;
  readonly proxy?: string | undefined;
  settled<T>(promise: Promise<T>): Promise<T>;
}

function transport(): Libp2pLinkTransport {
  const made = new Libp2pLinkTransport({ clock: realClock, onError });
  onTestFinished(() => made.stop());
  return made;
}

function real(proxy?: string): Setting {
  return { hub: transport(), proxy, sharer: transport(), site: transport(), clock: realClock, settled: (done) => done };
}

function simulated() {
  const world = new SimulatedWorld({ seed: 1 });
  const machine = () => world.network(createIdentity());
  const nodes = { hub: machine(), sharer: machine(), site: machine() };
  const at = (name: keyof typeof nodes) => new SimulatedLinkTransport(world, nodes[name]);
  const transports = { hub: at('hub'), sharer: at('sharer'), site: at('site') };
  return { world, nodes, ...transports, clock: world.clock, settled: world.settled.bind(world) };
}

function echoing(connection: LinkConnection, clock: Clock): LinkSession {
  const session = new LinkSession(connection, { clock, onError }, async (name, input) =>
    name === 'binding' ? connection.binding : input,
  );
  session.admit({ requestsPerSecond: 100, openRequests: 256, maxBytes: 8 << 20 });
  return session;
}

/** `front` turns the hub's own address into the one that is dialled. */
async function offered(setting: Setting, listen = '127.0.0.1:0', front = async (address: string) => address) {
  const { hub, sharer, site, clock, settled } = setting;
  const accepted = Promise.withResolvers<LinkSession>();
  await hub.listen([listen], (connection) => accepted.resolve(echoing(connection, clock)));
  await sharer.listen(['127.0.0.1:0'], () => expect.unreachable());
  const address = await front(hub.addresses()[0] as string);
  const tunnel = sharer.offerTunnel({ address, proxy: setting.proxy }) as Tunnel;
  const dial = (ticket = tunnel.ticket, to = address) =>
    settled(site.dialThrough({ address: sharer.addresses()[0] as string, ticket }, to));
  const link = async () => {
    const connection = await dial();
    return { connection, atSite: echoing(connection, clock), atHub: await settled(accepted.promise) };
  };
  return { address, tunnel, dial, link };
}

const endOf = async ({ ended }: Tunnel): Promise<unknown> => ended.aborted || once(ended, 'abort');
const portOf = (address: string | undefined): number => Number(address?.split('/')[4]);
const unreachable = { code: 'PEER_UNREACHABLE' };

describe.each([
  ['a simulation', simulated, '/memory/hub'],
  ['TCP', real, '127.0.0.1:0'],
  ['a WebSocket', real, 'ws://127.0.0.1:0'],
])('a tunnel to a hub on %s', (_name, create: () => Setting, listen) => {
  it('carries one connection from end to end, and counts its bytes', async () => {
    const setting = create();
    const { connection, atSite, atHub } = await (await offered(setting, listen)).link();
    expect(await setting.settled(atSite.ask('binding', null))).toEqual(connection.binding);
    const value = seededRng(1).bytes(1 << 20);
    const echoes = await setting.settled(Promise.all([atSite.ask('echo', value), atHub.ask('echo', value)]));
    expect(echoes.map((echo) => sameBytes(echo as Uint8Array, value))).toEqual([true, true]);
    expect(setting.sharer.counters.bytesSent / value.length).toBeCloseTo(4, 0);
  });

  it('opens only for its ticket, and only once', async () => {
    const { tunnel, dial, link } = await offered(create(), listen);
    await expect(dial('0'.repeat(32))).rejects.toMatchObject(unreachable);
    expect(tunnel.isOpen).toBe(false);
    await link();
    await expect(dial()).rejects.toMatchObject(unreachable);
    expect(tunnel.isOpen).toBe(true);
  });

  it('passes on the last words of the hub, and then ends', async () => {
    const setting = create();
    const { tunnel, link } = await offered(setting, listen);
    const { atSite, atHub } = await link();
    atHub.close(new QuorateError('NOT_ALLOWED', 'Banned.'));
    expect(await setting.settled(atSite.closed)).toMatchObject({ code: 'NOT_ALLOWED', message: 'Banned.' });
    await setting.settled(endOf(tunnel));
  });

  it.each(['closes it', 'stops'])('ends at both ends when the sharer %s', async (how) => {
    const setting = create();
    const { tunnel, link } = await offered(setting, listen);
    const { atSite, atHub } = await link();
    await (how === 'stops' ? setting.sharer.stop() : tunnel.close());
    expect(await setting.settled(Promise.all([atSite.closed, atHub.closed]))).toMatchObject([unreachable, unreachable]);
  });

  it('fails, and ends, if the sharer cannot reach the hub', async () => {
    const setting = create();
    const { tunnel, dial } = await offered(setting, listen);
    await setting.hub.stop();
    await expect(dial()).rejects.toMatchObject(unreachable);
    await setting.settled(endOf(tunnel));
  });
});

describe('a simulated tunnel', () => {
  it.each(['hub', 'site'] as const)('carries nothing while the %s is cut off', async (who) => {
    const setting = simulated();
    const { atSite } = await (await offered(setting)).link();
    setting.world.partition([setting.nodes[who]]);
    await expect(setting.settled(atSite.ask('echo', 1))).rejects.toMatchObject({ code: 'UNKNOWN_OUTCOME' });
  });

  it('is reset by a crash of the sharer', async () => {
    const setting = simulated();
    const { atSite, atHub } = await (await offered(setting)).link();
    setting.world.crash(setting.nodes.sharer);
    const ends = Promise.all([atSite.closed, atHub.closed]);
    expect(await setting.world.settled(ends, 100)).toMatchObject([unreachable, unreachable]);
  });

  it('is one of at most 256, and makes room when its ticket expires', async () => {
    const setting = simulated();
    const { address, tunnel, dial } = await offered(setting);
    const further = Array.from({ length: 300 }, () => setting.sharer.offerTunnel({ address }));
    expect(further.filter(Boolean)).toHaveLength(255);
    await setting.settled(endOf(tunnel));
    await expect(dial()).rejects.toMatchObject(unreachable);
    expect(setting.sharer.offerTunnel({ address })).toBeDefined();
  });
});

describe('a real tunnel', () => {
  it('leads through the proxy of the sharer, with TLS from end to end', async () => {
    const proxy = await forwardProxy();
    const front = async (address: string) => `wss://far.test:${(await tlsFront(portOf(address), 'far.test')).port}`;
    const { address, link } = await offered(real(`http://ada:pw@127.0.0.1:${proxy.port}`), 'ws://127.0.0.1:0', front);
    expect(await (await link()).atSite.ask('echo', 1)).toBe(1);
    expect(proxy.asked).toEqual([`${address.slice('wss://'.length)} ada:pw`]);
  });

  it('leads to the address of its ticket, whichever the request names', async () => {
    const visit = vi.fn();
    const elsewhere = await listening(createServer(visit));
    const { tunnel, dial } = await offered(real());
    const atSite = echoing(await dial(tunnel.ticket, `127.0.0.1:${elsewhere}`), realClock);
    expect(await atSite.ask('echo', 1)).toBe(1);
    expect(visit).not.toHaveBeenCalled();
  });

  it('is refused by a hub, and without a ticket', async () => {
    const setting = real();
    await offered(setting);
    for (const port of [setting.hub, setting.sharer].map((each) => portOf(each.addresses()[0]))) {
      const socket = connect(port, '127.0.0.1');
      socket.write(`CONNECT 127.0.0.1:${port} HTTP/1.1\r\nHost: a\r\n\r\n`);
      expect((await socket.toArray()).join('')).toMatch(/^HTTP\/1.1 400 /);
    }
  });

  it('stops reading while the hub does not, and then loses nothing', async () => {
    const sharer = transport();
    await sharer.listen(['127.0.0.1:0'], () => expect.unreachable());
    const hub = createServer({ pauseOnConnect: true });
    const { ticket } = sharer.offerTunnel({ address: `127.0.0.1:${await listening(hub)}` }) as Tunnel;
    const socket = connect(portOf(sharer.addresses()[0]), '127.0.0.1').resume();
    socket.write(`CONNECT a:1 HTTP/1.1\r\nProxy-Authorization: Basic ${btoa(`${ticket}:`)}\r\n\r\n`);
    const total = 64 << 20;
    socket.write(Buffer.alloc(total));
    const [atHub] = (await once(hub, 'connection')) as [Socket];
    let passed = 0;
    const hasStalled = (): boolean => {
      const before = passed;
      passed = sharer.counters.bytesSent;
      return passed > 0 && passed === before;
    };
    await expect.poll(hasStalled, { interval: 100 }).toBe(true);
    expect(passed).toBeLessThan(total / 2);
    atHub.resume();
    await expect.poll(() => atHub.bytesRead).toBe(total);
    socket.destroy();
  });
});
