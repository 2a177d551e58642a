import { expect, test } from 'vitest';
import { QuorateError } from '../../../src/base/errors.ts';
import { createIdentity } from '../../../src/base/identity/identity.ts';
import { relayedAddress } from '../../../src/base/identity/relayed-address.ts';
import { realClock } from '../../../src/base/runtime/clock.ts';
import type { ConnectOptions, Network } from '../../../src/p2p/network.ts';
import { undialable } from '../../../src/p2p/network-errors.ts';
import { Dialer } from '../../../src/protocols/membership/dialer.ts';

const peer = createIdentity().id;

/** At `there` the peer answers, at `closed…` nobody listens, and elsewhere nothing comes back. */
function dialerOf(
  addressesOf: () => readonly string[],
  own: readonly string[] = [],
): { readonly dialer: Dialer; readonly dialled: string[] } {
  const dialled: string[] = [];
  const connect = (address: string, { signal }: ConnectOptions): Promise<string> => {
    dialled.push(address);
    if (address === 'there') return Promise.resolve(peer);
    if (address.startsWith('foreign')) return Promise.reject(undialable(address));
    return new Promise((_, reject) => {
      if (address.startsWith('closed')) reject(new QuorateError('PEER_UNREACHABLE', 'Nobody listens there.', {}));
      signal?.throwIfAborted();
      signal?.addEventListener('abort', () => reject(signal.reason), { once: true });
    });
  };
  const isConnected = (id: string): boolean => id !== peer;
  const network = {
    connect,
    isConnected,
    addresses: () => own,
    relays: () => [],
    isRelayed: () => false,
  } as unknown as Network;
  return { dialer: new Dialer(network, realClock, String, addressesOf), dialled };
}

test('a peer that moves while it is dialled is dialled at its new addresses', async () => {
  let addresses = ['old', 'older', 'oldest', 'very old'];
  const { dialer, dialled } = dialerOf(() => addresses);
  const outcome = dialer.dial(peer);
  dialer.moved(peer);
  addresses = ['closed', 'there'];
  dialer.moved(peer);
  expect(await outcome).toEqual({ ok: true });
  expect(dialled).toEqual(['old', 'closed', 'there']);
});

test('an address that the peer had says nothing about its process', async () => {
  let addresses = ['old'];
  const { dialer } = dialerOf(() => addresses);
  const outcome = dialer.dial(peer);
  addresses = [];
  dialer.moved(peer);
  expect(await outcome).toMatchObject({ ok: false, refused: false });
});

test('a peer that goes on announcing other addresses cannot keep a dial going', async () => {
  let count = 0;
  const { dialer, dialled } = dialerOf(() => [`closed ${count++}`]);
  expect(await dialer.dial(peer)).toMatchObject({ ok: false, refused: true });
  expect(dialled.length).toBeLessThanOrEqual(16);
});

test('addresses of kinds that this node cannot dial take no place of others', async () => {
  const { dialer } = dialerOf(() => ['foreign 1', 'foreign 2', 'foreign 3', 'foreign 4', 'foreign 5', 'there']);
  expect(await dialer.dial(peer)).toEqual({ ok: true });
});

test('a node that cannot dial by TCP has its relay do it', async () => {
  const [relay, self] = [createIdentity().id, createIdentity().id];
  const { dialer, dialled } = dialerOf(() => ['foreign'], [relayedAddress(relay, self)]);
  const outcome = dialer.dial(peer);
  await expect.poll(() => dialled).toEqual(['foreign', `/p2p/${relay}/p2p-circuitforeign`]);
  dialer.stop();
  expect(await outcome).toMatchObject({ ok: false, refused: false });
});

test('a peer with relays is asked for by them while its own addresses are silent, and is not taken for ended by their word', async () => {
  const relay = createIdentity().id;
  const relayed = relayedAddress(relay, peer);
  const { dialer, dialled } = dialerOf(() => ['closed', 'silent', relayed]);
  const outcome = dialer.dial(peer);
  await expect.poll(() => dialled).toEqual(['closed', 'silent', relayed]);
  dialer.stop();
  expect(await outcome).toMatchObject({ ok: false, refused: false });
});

test('stopping ends a dial, and later ones', async () => {
  const { dialer, dialled } = dialerOf(() => ['silent', 'there']);
  const outcome = dialer.dial(peer);
  dialer.stop();
  expect(await outcome).toMatchObject({ ok: false, refused: false, error: { code: 'STOPPED' } });
  expect(await dialer.dial(peer)).toMatchObject({ ok: false, refused: false, error: { code: 'STOPPED' } });
  expect(dialled).not.toContain('there');
});
