import { once } from 'node:events';
import { type AddressInfo, connect, createServer } from 'node:net';
import { describe, expect, it, onTestFinished } from 'vitest';
import { sameBytes } from '../../../src/base/encoding/byte-fields.ts';
import { QuorateError } from '../../../src/base/errors.ts';
import { createIdentity } from '../../../src/base/identity/identity.ts';
import { type Clock, realClock, seededRng } from '../../../src/base/runtime/clock.ts';
import { LinkSession } from '../../../src/features/links/session/session.ts';
import { Libp2pLinkTransport } from '../../../src/p2p/link/libp2p-transport.ts';
import { SimulatedLinkTransport } from '../../../src/p2p/link/simulated-transport.ts';
import type { LinkConnection, LinkTransport } from '../../../src/p2p/link/transport.ts';
import { SimulatedWorld } from '../../../src/p2p/simulated/world.ts';

const onError = (error: unknown): never => {
  throw error;
};

interface Setting {
  readonly hub: LinkTransport;
  readonly site: LinkTransport;
  readonly clock: Clock;
  settled<T>(promise: Promise<T>): Promise<T>;
}

function real(): Setting {
  const hub = new Libp2pLinkTransport({ clock: realClock, onError });
  const site = new Libp2pLinkTransport({ clock: realClock, onError });
  onTestFinished(() => hub.stop());
  onTestFinished(() => site.stop());
  return { hub, site, clock: realClock, settled: (promise) => promise };
}

function simulated() {
  const world = new SimulatedWorld({ seed: 1 });
  const hubNode = world.network(createIdentity());
  const hub = new SimulatedLinkTransport(world, hubNode);
  const site = new SimulatedLinkTransport(world, world.network(createIdentity()));
  return { world, hubNode, hub, site, clock: world.clock, settled: world.settled.bind(world) };
}

function echoing(connection: LinkConnection, clock: Clock): LinkSession {
  const session = new LinkSession(connection, { clock, onError }, async (name, input) =>
    name === 'binding' ? connection.binding : input,
  );
  session.admit({ requestsPerSecond: 100, openRequests: 256, maxBytes: 8 << 20 });
  return session;
}

async function linked({ hub, site, clock, settled }: Setting, listen = '127.0.0.1:0') {
  const accepted = Promise.withResolvers<LinkSession>();
  await hub.listen([listen], (connection) => accepted.resolve(echoing(connection, clock)));
  const address = hub.addresses()[0] as string;
  const connection = await settled(site.dial(address));
  return { address, connection, atSite: echoing(connection, clock), atHub: await settled(accepted.promise) };
}

describe.each([
  ['a simulation', simulated, '/memory/hub'],
  ['TCP', real, '127.0.0.1:0'],
  ['a WebSocket', real, 'ws://127.0.0.1:0'],
])('a link over %s', (_name, create: () => Setting, listen) => {
  it('carries large values in both directions, and counts their bytes', async () => {
    const setting = create();
    const { atSite, atHub } = await linked(setting, listen);
    const value = seededRng(1).bytes(2 << 20);
    const echoes = await setting.settled(Promise.all([atSite.ask('echo', value), atHub.ask('echo', value)]));
    expect(echoes.map((echo) => sameBytes(echo as Uint8Array, value))).toEqual([true, true]);
    expect(setting.site.counters.bytesSent / value.length).toBeCloseTo(2, 1);
    expect(setting.hub.counters.bytesReceived / value.length).toBeCloseTo(2, 1);
  });

  it('gives both ends the same binding, and each connection its own', async () => {
    const setting = create();
    const { atSite, connection, address } = await linked(setting, listen);
    expect(await setting.settled(atSite.ask('binding', null))).toEqual(connection.binding);
    expect((await setting.settled(setting.site.dial(address))).binding).not.toEqual(connection.binding);
  });

  it('tells the peer why it was closed', async () => {
    const setting = create();
    const { atSite, atHub } = await linked(setting, listen);
    atHub.close(new QuorateError('NOT_ALLOWED', 'Banned.'));
    expect(await setting.settled(atSite.closed)).toMatchObject({ code: 'NOT_ALLOWED', message: 'Banned.' });
  });

  it('ends when the hub stops, which then refuses dials', async () => {
    const setting = create();
    const { atSite, address } = await linked(setting, listen);
    await setting.hub.stop();
    expect(await setting.settled(atSite.closed)).toMatchObject({ code: 'PEER_UNREACHABLE' });
    await expect(setting.settled(setting.site.dial(address))).rejects.toMatchObject({ data: { refused: true } });
  });

  it('ends a dial when it stops', async () => {
    const setting = create();
    const { address } = await linked(setting, listen);
    const failed = expect(setting.site.dial(address)).rejects.toMatchObject({ code: 'STOPPED' });
    await setting.site.stop();
    await failed;
  });
});

describe('a simulated link', () => {
  it('fails during a partition, and can be dialled after it', async () => {
    const setting = simulated();
    const { world, hubNode, site } = setting;
    const { atSite, address } = await linked(setting);
    const heal = world.partition([hubNode]);
    await expect(world.settled(atSite.ask('echo', 1))).rejects.toMatchObject({ code: 'UNKNOWN_OUTCOME' });
    await expect(world.settled(site.dial(address))).rejects.toMatchObject({ data: { unanswered: true } });
    heal();
    const again = echoing(await world.settled(site.dial(address)), world.clock);
    expect(await world.settled(again.ask('echo', 2))).toBe(2);
  });

  it('is reset by a crash', async () => {
    const setting = simulated();
    const { atSite } = await linked(setting);
    setting.world.crash(setting.hubNode);
    expect(await setting.world.settled(atSite.closed, 10)).toMatchObject({ code: 'PEER_UNREACHABLE' });
  });
});

describe('the real transport', () => {
  const portOf = (address: string): number => Number(address.split('/')[4]);

  it('dials a DNS name', async () => {
    const setting = real();
    const { address } = await linked(setting);
    const session = echoing(await setting.site.dial(`localhost:${portOf(address)}`), realClock);
    expect(await session.ask('echo', 1)).toBe(1);
  });

  it('reads on after a burst of frames has made it pause', async () => {
    const { atSite, connection } = await linked(real());
    for (let sent = 0; sent < 15_000; sent++) connection.send(Uint8Array.of(99));
    expect([await atSite.ask('echo', 1), await atSite.ask('echo', 2)]).toEqual([1, 2]);
  });

  it('ends a connection whose output is not read', async () => {
    const { atSite, connection } = await linked(real());
    // The hub is in this process, so it reads nothing during the loop.
    for (let sent = 0; sent < 500; sent++) connection.send(new Uint8Array(60_000));
    expect(String((await atSite.closed).cause)).toContain('Write buffer');
  });

  it('explains an address that it cannot use', async () => {
    const { address } = await linked(real());
    await expect(real().hub.listen([address], onError)).rejects.toMatchObject({ code: 'PORT_IN_USE' });
    await expect(real().hub.listen(['nonsense'], onError)).rejects.toMatchObject({ code: 'INVALID_OPTIONS' });
    await expect(real().site.dial('nonsense')).rejects.toMatchObject({ data: { undialable: true } });
  });

  it.each(['HTTP/1.1 400 Bad Request\r\n\r\n', '\x13/multistream/1.0.0\n\x03na\n'])(
    'explains a port that answers %j',
    async (answer) => {
      const server = createServer((socket) => socket.on('error', () => socket.destroy()).write(answer));
      onTestFinished(() => void server.close());
      await once(server.listen(0, '127.0.0.1'), 'listening');
      const { port } = server.address() as AddressInfo;
      await expect(real().site.dial(`127.0.0.1:${port}`)).rejects.toThrow('does not accept links');
    },
  );

  it('refuses the protocols of a mesh', async () => {
    const { address } = await linked(real());
    const socket = connect(portOf(address), '127.0.0.1');
    socket.write('\x13/multistream/1.0.0\n\x07/noise\n');
    const [answer] = await once(socket, 'data');
    socket.destroy();
    expect(String(answer)).toBe('\x13/multistream/1.0.0\n\x03na\n');
  });
});
