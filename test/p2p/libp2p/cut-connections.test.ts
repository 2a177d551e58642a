/** A connection that ends proves nothing: only what a peer has sent may refuse it, or blame its key. */
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, it, onTestFinished } from 'vitest';
import type { QuorateError } from '../../../src/base/errors.ts';
import { nonceBytes } from '../../../src/p2p/libp2p/opening.ts';
import { pollUntil } from '../../mesh/poll.ts';
import { loopback, networkKey, otherKey, startNetwork } from './stock-peers.ts';

const patient = { timeoutMs: 240_000, configured: true };
/** Behind the nonces and the header, the connection is cut at every so many bytes. Set it to 1 to try all. */
const stride = Number(process.env['QUORATE_CUT_STRIDE'] ?? 397);

async function serve(onSocket: (socket: Socket) => void, suffix = ''): Promise<string> {
  const server = createServer({ noDelay: true }, (socket) => onSocket(socket.on('error', () => socket.destroy())));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close());
  return `/ip4/127.0.0.1/tcp/${(server.address() as AddressInfo).port}${suffix}`;
}

interface Cut {
  readonly of: 'dialler' | 'listener';
  bytes: number;
  how: 'end' | 'resetAndDestroy';
}

/** A proxy that passes on `cut.bytes` bytes of one side, and then ends both sockets. */
function cutting(address: string, cut: Cut): Promise<string> {
  const pass = (near: Socket): void => {
    const far = connect({ port: Number(address.split('/')[4]), host: '127.0.0.1', noDelay: true });
    const [from, to] = cut.of === 'dialler' ? [near, far] : [far, near];
    let left = cut.bytes;
    from.on('close', () => to.end()).on('error', () => to.destroy());
    to.on('close', () => from.end()).on('error', () => from.destroy());
    to.on('data', (bytes) => left > 0 && from.write(bytes));
    from.on('data', (bytes: Buffer) => {
      if (left <= 0) return;
      to.write(bytes.subarray(0, left));
      left -= bytes.length;
      if (left <= 0) for (const socket of [near, far]) socket[cut.how]();
    });
  };
  return serve(pass, address.includes('/ws') ? '/ws' : '');
}

/** There, nodes have no TLS. */
function actAsDeno(): void {
  Object.assign(process.versions, { deno: '2' });
  onTestFinished(() => void Reflect.deleteProperty(process.versions, 'deno'));
}

const outcomeOf = (dial: Promise<unknown>) =>
  dial.then(
    () => 'met',
    ({ code, message }: QuorateError) => `${code} ${message}`,
  );
const brokenOnly = /^met$|^PEER_UNREACHABLE (?!.*(network key|speak libp2p|not a Quorate|not the one))/;

async function cutEverywhere(transport: 'TCP' | 'WebSocket', of: Cut['of'], keyed: object, first: number[]) {
  const one = await startNetwork({ listen: [loopback[transport]], ...keyed });
  const other = await startNetwork(keyed);
  const cut: Cut = { of, bytes: 0, how: 'end' };
  const address = await cutting(one.address, cut);
  let cuts = 0;
  for (let outcome = ''; outcome !== 'met'; cuts++) {
    cut.bytes = (stride === 1 ? undefined : first[cuts]) ?? cut.bytes + stride;
    // A node takes 50 connections a second from one address.
    if (cuts > 200) await sleep(20);
    cut.how = cuts % 3 === 2 ? 'resetAndDestroy' : 'end';
    outcome = await outcomeOf(other.network.connect(address, patient));
    expect(outcome, `after ${cut.bytes} bytes`).toMatch(brokenOnly);
  }
  expect(cuts).toBeGreaterThan(first.length);
  await Promise.all([one.network.stop(), other.network.stop()]);
  for (const complaint of [...one.complaints, ...other.complaints]) {
    expect(complaint).toEqual({ reason: expect.stringContaining('could not be secured'), from: '127.0.0.1' });
  }
}

describe.each(['dialler', 'listener'] as const)('cutting the bytes of the %s blames nobody', (of) => {
  it.each([
    ['TCP', 'TLS', 'a key'],
    ['TCP', 'Noise', 'a key'],
    ['TCP', 'TLS', 'no key'],
    ['WebSocket', 'TLS', 'a key'],
    ['WebSocket', 'Noise', 'a key'],
  ] as const)('over %s and %s, with %s', async (transport, encryption, key) => {
    const keyed = key === 'a key' ? { networkKey } : {};
    if (encryption === 'Noise') actAsDeno();
    await cutEverywhere(transport, of, keyed, [1, nonceBytes - 1, nonceBytes, nonceBytes + 1, nonceBytes + 20]);
  });
});

describe('a node with a key', () => {
  const dial = async (address: string) =>
    outcomeOf((await startNetwork({ networkKey })).network.connect(address, patient));

  it('names another key on the first connection, and so does its peer', async () => {
    const { address, complaints } = await startNetwork({ networkKey: otherKey });
    expect(await dial(address)).toMatch(/^WRONG_NETWORK_KEY/);
    await pollUntil(() => complaints.length > 0);
    expect(complaints).toMatchObject([{ reason: expect.stringMatching(/^WRONG_NETWORK_KEY/) }]);
  });

  it('does not blame the key of a peer whose connection ends after the nonce', async () => {
    expect(await dial(await serve((socket) => socket.resume().end(randomBytes(nonceBytes))))).toMatch(brokenOnly);
  });

  it('does not blame the key of a peer that hangs after its nonce', async () => {
    const address = await serve((socket) => socket.resume().write(randomBytes(nonceBytes)));
    const { network } = await startNetwork({ networkKey });
    expect(await outcomeOf(network.connect(address, { timeoutMs: 300 }))).toMatch(/^PEER_UNREACHABLE/);
  });

  it('does not take a web server for a node with another key', async () => {
    const address = await serve((socket) => socket.resume().end('HTTP/1.1 503 Service Unavailable\r\n\r\n'));
    expect(await dial(address)).toMatch(/^PEER_UNREACHABLE .*does not speak libp2p/);
  });
});

it('a node without a key does not take the alert of a TLS server for a nonce', async () => {
  const address = await serve((socket) => socket.resume().end(Uint8Array.of(0x15, 3, 3, 0, 2, 2, 0x46)));
  const { network } = await startNetwork();
  expect(await outcomeOf(network.connect(address, patient))).toMatch(/^PEER_UNREACHABLE/);
});
