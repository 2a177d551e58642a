import { once } from 'node:events';
import { connect } from 'node:net';
import { createServer } from 'node:tls';
import { generateKeyPair } from '@libp2p/crypto/keys';
import type { ConnectionEncrypter, MessageStream, MultiaddrConnection } from '@libp2p/interface';
import { noise } from '@libp2p/noise';
import { preSharedKey } from '@libp2p/pnet';
import { generateCertificate } from '@libp2p/tls/utils';
import { type AbstractMultiaddrConnection, multiaddrConnectionPair } from '@libp2p/utils';
import { webSockets } from '@libp2p/websockets';
import { yamux } from '@libp2p/yamux';
import { multiaddr } from '@multiformats/multiaddr';
import { createLibp2p } from 'libp2p';
import type { Uint8ArrayList } from 'uint8arraylist';
import { afterEach, describe, expect, it, vi } from 'vitest';
import { WebSocket, WebSocketServer } from 'ws';
import { createIdentity } from '../../../src/base/identity/identity.ts';
import type { NodeId } from '../../../src/base/identity/node-id.ts';
import { encodeHelloFrame, type HelloFrame, helloProtocol } from '../../../src/p2p/handshake/hello.ts';
import { GuardedConnection } from '../../../src/p2p/libp2p/connection.ts';
import { encrypterOf } from '../../../src/p2p/libp2p/encrypters.ts';
import { maxHeaderBytes, writeHeader } from '../../../src/p2p/libp2p/frames.ts';
import { Libp2pNetwork } from '../../../src/p2p/libp2p/network.ts';
import { keyProof } from '../../../src/p2p/libp2p/network-key.ts';
import { webSocketTransport } from '../../../src/p2p/libp2p/stock-transports.ts';
import { WebSocketAcceptor } from '../../../src/p2p/libp2p/web-socket-listener.ts';
import type { NetworkEvents } from '../../../src/p2p/network.ts';
import { pollUntil } from '../../mesh/poll.ts';
import { connectionOf, listenerOf, transportOf } from './bare-transport.ts';

const networkKey = '0123456789abcdef'.repeat(4);
const stops: (() => Promise<unknown>)[] = [];

afterEach(async () => {
  vi.unstubAllEnvs();
  await Promise.all(stops.splice(0).map((stop) => stop()));
});

async function start(options: { readonly listen?: readonly string[]; readonly networkKey?: string } = {}) {
  const network = new Libp2pNetwork({
    identity: createIdentity(),
    meshName: 'mesh',
    version: '0.0.0',
    epoch: 1,
    listen: ['/ip4/127.0.0.1/tcp/0', '/ip4/127.0.0.1/tcp/0/ws'],
    onError: () => undefined,
    ...options,
  });
  stops.push(() => network.stop());
  const refused: NetworkEvents['refused'][] = [];
  network.on('refused', (event) => refused.push(event));
  await network.start();
  const address = network.addresses().find((one) => one.includes('/ws/')) ?? '';
  return { network, refused, address, port: Number(/tcp\/(\d+)/.exec(address)?.[1]) };
}

type Encryption = (components: NoiseComponents) => ConnectionEncrypter;
type NoiseComponents = Parameters<ReturnType<typeof noise>>[0];

/** Dials with the parts of libp2p that a page in a browser has, and says the hello. */
async function visit(address: string, proofTo?: NodeId, encryption: Encryption = noise(), pnetKey?: string) {
  const psk = new TextEncoder().encode(`/key/swarm/psk/1.0.0/\n/base16/\n${pnetKey}`);
  const page = await createLibp2p({
    transports: [webSockets()],
    ...(pnetKey !== undefined && { connectionProtector: preSharedKey({ psk }) }),
    connectionEncrypters: [encryption],
    streamMuxers: [yamux()],
    connectionMonitor: { enabled: false },
    connectionGater: { denyDialMultiaddr: () => false },
  });
  stops.push(async () => page.stop());
  const id = page.peerId.toString() as NodeId;
  const stream = await page.dialProtocol(multiaddr(address), helloProtocol);
  const send = (frame: HelloFrame): void => {
    const bytes = encodeHelloFrame(frame);
    const header = new Uint8Array(maxHeaderBytes);
    stream.send(Buffer.concat([header.subarray(0, writeHeader(header, 0, bytes.length)), bytes]));
  };
  const hello = { wireMin: 1, wireMax: 2, mesh: 'mesh', version: '0', instance: new Uint8Array(16), epoch: 1 };
  send({
    type: 'hello',
    hello: proofTo === undefined ? hello : { ...hello, proof: keyProof(networkKey, id, proofTo) },
  });
  send({ type: 'accept' });
  return id;
}

/** Noise, and what is below it once it is used. */
function openNoise() {
  const used: { below: MessageStream; handshake: { encrypt(plain: Uint8Array): Uint8ArrayList | Uint8Array } }[] = [];
  const encryption: Encryption = (components) => {
    const inner = noise()(components);
    return encrypterOf(inner.protocol, async (way, below, options) => {
      const secured = await inner[way](below, options);
      used.push({ below, ...(secured.connection as unknown as Pick<(typeof used)[0], 'handshake'>) });
      return secured;
    });
  };
  return { encryption, used };
}

describe('a node that listens for WebSockets', () => {
  it('listens beside TCP, and lets a page in', async () => {
    const { network, address } = await start();
    expect(network.addresses()).toHaveLength(2);
    const page = await visit(address);
    await pollUntil(() => network.isConnected(page));
  });

  it.each([
    ['without content', () => new Uint8Array(2)],
    [
      'with nothing encrypted',
      (encrypt: (plain: Uint8Array) => Uint8Array) => Buffer.concat([Buffer.of(0, 16), encrypt(new Uint8Array(0))]),
    ],
  ])('ends the connection of a member that sends frames of Noise %s', async (_, frame) => {
    const { network, address } = await start();
    const { encryption, used } = openNoise();
    const page = await visit(address, undefined, encryption);
    await pollUntil(() => network.isConnected(page));
    for (const { below, handshake } of used) below.send(frame((plain) => handshake.encrypt(plain).subarray()));
    await pollUntil(() => !network.isConnected(page));
  });

  it('lets a page in that has the network key, and no other', async () => {
    const { network, address, refused } = await start({ networkKey });
    const stranger = await visit(address);
    await pollUntil(() => refused.some(({ peer }) => peer === stranger));
    expect(refused).toMatchObject([{ peer: stranger, code: 'WRONG_NETWORK_KEY' }]);
    const page = await visit(address, network.self);
    await pollUntil(() => network.isConnected(page));
    expect(network.peers()).toEqual([page]);
  });

  it('lets a libp2p node in that uses the network key for pnet, and no other', async () => {
    const { network, address, refused } = await start({ networkKey });
    await expect(visit(address, network.self, noise(), 'f'.repeat(64))).rejects.toThrow();
    await pollUntil(() => refused.some(({ reason }) => reason.startsWith('WRONG_NETWORK_KEY')));
    const peer = await visit(address, network.self, noise(), networkKey);
    await pollUntil(() => network.isConnected(peer));
  });

  it('outlives an invalid frame, and stops although a visitor is silent', async () => {
    const { network, port } = await start();
    const stranger = new WebSocket(`ws://127.0.0.1:${port}`);
    await once(stranger, 'open');
    stranger.send('x', { mask: false });
    await once(stranger, 'close');
    const silent = connect(port, '127.0.0.1');
    await once(silent, 'connect');
    const closed = new Promise((resolve) =>
      silent
        .on('error', () => undefined)
        .once('close', resolve)
        .resume(),
    );
    await network.stop();
    await closed;
  });

  it('is reached through a proxy that speaks TLS', async () => {
    const { network, port } = await start();
    const proxy = createServer(await generateCertificate(await generateKeyPair('Ed25519')), (visitor) => {
      const inner = connect(port, '127.0.0.1');
      visitor.pipe(inner).pipe(visitor);
      for (const socket of [visitor, inner]) socket.on('error', () => visitor.destroy());
    });
    stops.push(async () => proxy.close());
    await once(proxy.listen(0, '127.0.0.1'), 'listening');
    vi.stubEnv('NODE_TLS_REJECT_UNAUTHORIZED', '0'); // Nobody has signed this certificate.
    const { port: outside } = proxy.address() as { readonly port: number };
    const { network: dialler } = await start({ listen: [] });
    for (const end of ['wss', 'tls/ws']) {
      const address = `/dns4/localhost/tcp/${outside}/${end}`;
      expect(await dialler.connect(address, { timeoutMs: 60_000 })).toBe(network.self);
      await dialler.disconnect(network.self);
    }
  });

  it('reads one request of a stranger, however many come', async () => {
    const { port } = await start();
    const stranger = connect(port, '127.0.0.1');
    stranger.end('GET / HTTP/1.1\r\nHost: a\r\nExpect: x\r\n\r\n'.repeat(10));
    expect((await stranger.toArray()).join('').match(/HTTP\/1.1 \d+/g)).toEqual(['HTTP/1.1 426']);
  });

  it.each([
    ['an endless head', `GET / HTTP/1.1\r\nx: ${'x'.repeat(20_000)}`],
    ['empty lines', '\r\n'.repeat(100)],
    ['a tunnel', 'CONNECT a:1 HTTP/1.1\r\nHost: a\r\n\r\n'],
    ['a body', 'POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n1\r\nx\r\n'],
  ])('turns away a stranger who sends %s', async (_, text) => {
    const stranger = connect((await start()).port, '127.0.0.1');
    stranger.write(text);
    expect((await stranger.toArray()).join('')).toMatch(/^HTTP\/1.1 426/);
  });

  it('reads a head that arrives in pieces, and the frames right behind it', async () => {
    const tcp = multiaddrConnectionPair()[1] as AbstractMultiaddrConnection;
    const connection = new WebSocketAcceptor().accept(tcp);
    const key = `Sec-WebSocket-Key: ${'A'.repeat(22)}==\r\nSec-WebSocket-Version: 13`;
    for (const one of `GET / HTTP/1.1\r\nHost: a\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n${key}\r\n\r`) {
      tcp.onData(Buffer.from(one));
    }
    const frame = (byte: number): Buffer => Buffer.of(0x82, 0x81, 0, 0, 0, 0, byte);
    tcp.onData(Buffer.concat([Buffer.from('\n'), frame(1)]));
    tcp.onData(frame(2));
    const received: number[] = [];
    connection.addEventListener('message', ({ data }) => received.push(...data.subarray()));
    await pollUntil(() => received.length === 2);
    expect(received).toEqual([1, 2]);
    connection.abort(new Error('done'));
  });

  it('answers a visitor who wants a page, and cuts off one who sends too much at once, too slowly, or nothing', async () => {
    const { port } = await start();
    expect((await fetch(`http://127.0.0.1:${port}`)).status).toBe(426);
    const flood = new WebSocket(`ws://127.0.0.1:${port}`);
    const silent = connect(port, '127.0.0.1');
    const slow = connect(port, '127.0.0.1');
    // Whether a connection that is cut ends with an error depends on what was under way.
    const closed = [flood, silent.resume(), slow.resume()].map(
      (each) => new Promise((resolve) => each.on('error', () => undefined).once('close', resolve)),
    );
    slow.write('GET / HTTP/1.1\r\nx: ');
    const dripping = setInterval(() => slow.write('x'), 500);
    await once(flood, 'open');
    flood.send(new Uint8Array(1_000_000));
    await Promise.all(closed);
    clearInterval(dripping);
  });
});

/** Both ends of a WebSocket that a node has dialled. */
async function dialled() {
  const server = new WebSocketServer({ port: 0, host: '127.0.0.1' });
  stops.push(async () => server.close());
  await once(server, 'listening');
  const accepted = once(server, 'connection') as Promise<[WebSocket]>;
  const raw = await connectionOf(transportOf(webSocketTransport), (server.address() as { readonly port: number }).port);
  return { connection: guarded(raw), peer: (await accepted)[0] };
}

/** Both ends of a WebSocket that a node has accepted. */
async function accepted() {
  const { listener, port, first } = await listenerOf(transportOf(webSocketTransport));
  stops.push(() => listener.close());
  const peer = new WebSocket(`ws://127.0.0.1:${port}`);
  await once(peer, 'open');
  return { connection: guarded(await first), peer };
}

function guarded(raw: MultiaddrConnection): GuardedConnection {
  const connection = new GuardedConnection(raw, undefined);
  stops.push(async () => connection.abort(new Error('done')));
  return connection;
}

describe.each([
  ['dialled', dialled, 200_000],
  ['accepted', accepted, 100],
])('a WebSocket that a node has %s', (_, pair, flood) => {
  it.each<[string, (peer: WebSocket) => void]>([
    ['a message in many fragments', (peer) => peer.send('x', { fin: false, binary: true })],
    ['empty messages', (peer) => peer.send('', { binary: true })],
    ['answers to pings that nobody sent', (peer) => peer.pong()],
  ])('ends when the peer sends %s', { tags: flood > 100 ? ['large'] : [] }, async (_, send) => {
    const { connection, peer } = await pair();
    peer.on('error', () => undefined);
    for (let sent = 0; sent < flood; sent++) send(peer);
    await pollUntil(() => connection.status !== 'open');
  });

  it('ends when a message is too long, before it is whole', async () => {
    const { connection, peer } = await pair();
    peer.on('error', () => undefined).send(new Uint8Array(1_000_000), { fin: false });
    await pollUntil(() => connection.status === 'aborted');
  });

  it('counts what has come of a message that is not whole', async () => {
    const { connection, peer } = await pair();
    peer.send(new Uint8Array(10_000), { fin: false });
    await pollUntil(() => connection.progress > 10_000);
    for (let sent = 0; sent < 1_000; sent++) peer.send(new Uint8Array(30));
    peer.send('end');
    await pollUntil(() => connection.progress > 40_000);
    expect(connection.status).toBe('open');
  });

  it('is gone when its connection is aborted', async () => {
    const { connection, peer } = await pair();
    const closed = new Promise((resolve) => peer.on('error', () => undefined).once('close', resolve));
    connection.abort(new Error('aborted'));
    await closed;
  });
});
