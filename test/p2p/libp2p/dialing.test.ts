/** What a network does with an address: whoever is there now counts, not who was there before. */
import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { afterEach, expect, it } from 'vitest';
import { createIdentity } from '../../../src/base/identity/identity.ts';
import { checkRefusals } from '../../../src/control/diagnosis/refusals.ts';
import { Libp2pNetwork } from '../../../src/p2p/libp2p/network.ts';

const started: Libp2pNetwork[] = [];
afterEach(async () => {
  await Promise.all(started.splice(0).map((network) => network.stop()));
});

async function start(listen = '/ip4/127.0.0.1/tcp/0'): Promise<Libp2pNetwork> {
  const network = new Libp2pNetwork({
    identity: createIdentity(),
    meshName: 'dialing',
    version: '0.0.0',
    epoch: 1,
    listen: [listen],
    onError: () => undefined,
  });
  started.push(network);
  await network.start();
  return network;
}

const socketOf = (network: Libp2pNetwork): string => network.addresses()[0]?.split('/p2p/')[0] as string;

it('dials the address of a banned peer, and finds the node that listens there now', async () => {
  const [a, banned] = [await start(), await start()];
  const socket = socketOf(banned);
  expect(await a.connect(socket, { timeoutMs: 10_000 })).toBe(banned.self);
  a.ban(banned.self, Number.POSITIVE_INFINITY, 'test');
  await expect(a.connect(socket, { timeoutMs: 10_000 })).rejects.toMatchObject({ code: 'NOT_ALLOWED' });
  await banned.stop();
  const successor = await start(socket);
  expect(await a.connect(socket, { timeoutMs: 10_000 })).toBe(successor.self);
});

it.each(['', '/ws'])('reports that another node answered than the address names (tcp%s)', async (ws) => {
  const [a, b] = [await start(), await start(`/ip4/127.0.0.1/tcp/0${ws}`)];
  const dial = a.connect(`${socketOf(b)}/p2p/${createIdentity().id}`, { timeoutMs: 10_000 });
  await expect(dial).rejects.toThrow('not the one in the address');
});

it('those who dial the former node of an address do not worry its successor', async () => {
  const [a, successor] = [await start(), await start()];
  const refused: Record<string, number> = {};
  successor.on('refused', ({ reason }) => {
    refused[reason] = 1;
  });
  const dial = () => a.connect(`${socketOf(successor)}/p2p/${createIdentity().id}`, { timeoutMs: 10_000 });
  // Whether the listener notices the end before its handshake is over depends on timing.
  for (let dials = 0; dials < 5 || Object.keys(refused).length === 0; dials++) await expect(dial()).rejects.toThrow();
  expect(checkRefusals({ refused, lastRefused: [] })).toEqual([expect.objectContaining({ level: 'ok' })]);
});

it('does not take a listener that hangs up for another node', async () => {
  const rude = createServer((socket) => socket.on('error', () => undefined).once('data', () => socket.end()));
  await once(rude.listen(0, '127.0.0.1'), 'listening');
  const address = `/ip4/127.0.0.1/tcp/${(rude.address() as AddressInfo).port}`;
  await expect((await start()).connect(address, { timeoutMs: 10_000 })).rejects.toThrow('could not be secured');
  rude.close();
});

it.each(['', '/ws'])('reports that nobody listens (tcp%s)', async (ws) => {
  const gone = await start(`/ip4/127.0.0.1/tcp/0${ws}`);
  const address = socketOf(gone);
  await gone.stop();
  await expect((await start()).connect(address, { timeoutMs: 10_000 })).rejects.toMatchObject({
    data: { refused: true },
  });
});

it.each(['', '/ws'])('closes the socket of a dial that it gives up (tcp%s)', async (ws) => {
  const mute = createServer();
  await once(mute.listen(0, '127.0.0.1'), 'listening');
  const closed = new Promise((resolve) =>
    mute.once('connection', (socket) =>
      socket
        .on('error', () => undefined)
        .once('close', resolve)
        .resume(),
    ),
  );
  const address = `/ip4/127.0.0.1/tcp/${(mute.address() as AddressInfo).port}${ws}`;
  await expect((await start()).connect(address, { timeoutMs: 1_000 })).rejects.toThrow('no answer within');
  await closed;
  mute.close();
});

it('tells a handshake that has begun from no answer at all', async () => {
  const slow = createServer((socket) =>
    socket
      .on('error', () => undefined)
      .resume()
      .write('\x13/multistream/1.0.0\n'),
  );
  await once(slow.listen(0, '127.0.0.1'), 'listening');
  const address = `/ip4/127.0.0.1/tcp/${(slow.address() as AddressInfo).port}`;
  await expect((await start()).connect(address, { timeoutMs: 4_000 })).rejects.toMatchObject({
    data: { stalled: true },
  });
  slow.close();
});

it.each(['', '/ws'])('needs no relay because it has dialled a neighbour by name (tcp%s)', async (ws) => {
  const [a, b] = [await start(), await start(`/ip4/127.0.0.1/tcp/0${ws}`)];
  // Only the resolver knows that this name is the machine's own.
  const named = socketOf(b).replace('/ip4/127.0.0.1', '/dns4/LocalHost');
  expect(await a.connect(named, { timeoutMs: 10_000, configured: true })).toBe(b.self);
  expect(a.addresses()).toHaveLength(1);
});

it('opens no path of its machine', async () => {
  await expect((await start()).connect('/unix/no-such-socket', { timeoutMs: 10_000 })).rejects.toMatchObject({
    data: { undialable: true },
  });
});

it('leaves a host alone that has nothing to do with the mesh, whatever names and ports it is given', async () => {
  let dialled = 0;
  const thirdParty = createServer((socket) => {
    dialled += 1;
    socket.on('error', () => undefined).destroy();
  }).listen(0, '127.0.0.1');
  await once(thirdParty, 'listening');
  const { port } = thirdParty.address() as AddressInfo;
  const a = await start();
  const hearsay = (n: number): string => {
    const host = n % 2 === 0 ? '/ip4/127.0.0.1' : '/dns4/localhost';
    return `${host}/tcp/${port}/p2p/${createIdentity().id}`;
  };
  for (let n = 0; n < 200; n++) {
    await expect(a.connect(hearsay(n), { timeoutMs: 10_000 })).rejects.toMatchObject({ code: 'PEER_UNREACHABLE' });
  }
  expect(dialled).toBeGreaterThan(0);
  expect(dialled).toBeLessThan(50);
  const before = dialled;
  await expect(a.connect(hearsay(0), { timeoutMs: 10_000, configured: true })).rejects.toThrow();
  await expect(a.connect(hearsay(0), { timeoutMs: 10_000, paced: true })).rejects.toThrow();
  expect(dialled).toBe(before + 2);
  // Where a peer is, another may be.
  await (await start()).connect(a.addresses()[0] as string, { timeoutMs: 10_000 });
  await expect(a.connect(hearsay(0), { timeoutMs: 10_000 })).rejects.toThrow();
  expect(dialled).toBe(before + 3);
  thirdParty.close();
});
