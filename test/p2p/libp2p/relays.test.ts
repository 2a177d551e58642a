import { type AddressInfo, Server } from 'node:net';
import { setImmediate } from 'node:timers/promises';
import { afterEach, expect, it, vi } from 'vitest';
import { encodeValue } from '../../../src/base/encoding/codec.ts';
import { createIdentity } from '../../../src/base/identity/identity.ts';
import type { NodeId } from '../../../src/base/identity/node-id.ts';
import { relayedAddress, relayOf, throughRelay } from '../../../src/base/identity/relayed-address.ts';
import { realRng } from '../../../src/base/runtime/clock.ts';
import { Libp2pNetwork } from '../../../src/p2p/libp2p/network.ts';
import type { Libp2pNetworkOptions } from '../../../src/p2p/libp2p/network-options.ts';
import { Relays } from '../../../src/p2p/libp2p/relays.ts';
import type { Sessions } from '../../../src/p2p/libp2p/sessions.ts';
import type { Channel, NetworkEvents } from '../../../src/p2p/network.ts';
import { ManualClock } from '../../manual-clock.ts';
import { pollUntil } from '../../mesh/poll.ts';

const timeoutMs = 60_000;
const echo = '/test/echo/1';
const limits = { maxFrameBytes: 1_000_000, maxInboundPerPeer: 4 };
const networks: Libp2pNetwork[] = [];

afterEach(async () => {
  await Promise.all(networks.splice(0).map((network) => network.stop()));
});

async function start(options: Partial<Libp2pNetworkOptions> = {}) {
  const network = new Libp2pNetwork({
    identity: createIdentity(),
    meshName: 'mesh',
    version: '0.0.0',
    epoch: 1,
    listen: ['/ip4/127.0.0.1/tcp/0'],
    onError: (error) => {
      throw error;
    },
    ...options,
  });
  networks.push(network);
  const connected: NetworkEvents['peer:connected'][] = [];
  network.on('peer:connected', (event) => connected.push(event));
  network.handle(echo, limits, (channel) => {
    channel.listen({ onFrame: (frame) => void channel.send(frame), onClose: () => undefined });
  });
  await network.start();
  return { network, connected };
}

const addressOf = (network: Libp2pNetwork): string => network.addresses()[0] ?? '';

/** A node that nobody can dial, connected with the relay. */
async function hidden(relay: Libp2pNetwork, options: Partial<Libp2pNetworkOptions> = {}) {
  const node = await start({ listen: [], ...options });
  await node.network.connect(addressOf(relay), { timeoutMs });
  return node;
}

async function answers(channel: Channel): Promise<boolean> {
  return new Promise((resolve) => {
    channel.listen({ onFrame: () => resolve(true), onClose: () => resolve(false) });
    channel.send(new Uint8Array(500_000));
  });
}

it('a node that can be dialled is dialled by the one that it looks for, and needs the relay no more', async () => {
  const { network: relay } = await start();
  const { network: behind } = await hidden(relay);
  const { network: open, connected } = await start();
  await open.connect(addressOf(relay), { timeoutMs });
  expect(await open.connect(addressOf(behind), { timeoutMs })).toBe(behind.self);
  expect(connected.at(-1)).toEqual({ peer: behind.self, addresses: [], outbound: false });
  await relay.stop();
  expect(await answers(await open.open(behind.self, echo))).toBe(true);
});

/** A node that listens, but announces an address where nobody does. Also returns the address where it listens. */
async function walledIn(relay: Libp2pNetwork) {
  using listen = vi.spyOn(Server.prototype, 'listen');
  const { network } = await hidden(relay, { listen: ['/ip4/127.0.0.1/tcp/0'], announce: ['/ip4/127.0.0.1/tcp/1'] });
  const { port } = (listen.mock.contexts[0] as Server).address() as AddressInfo;
  return { network, real: `/ip4/127.0.0.1/tcp/${port}/p2p/${network.self}` };
}

it('two nodes that fail to dial each other announce the relay, and leave it when a direct route appears', async () => {
  const { network: relay } = await start();
  const [{ network: one }, { network: other, real }] = [await walledIn(relay), await walledIn(relay)];
  const announced = () =>
    [one, other].map((network) => network.addresses().flatMap((address) => relayOf(address) ?? []));
  expect([announced(), one.relays()]).toEqual([[[], []], [relay.self]]);
  await one.connect(relayedAddress(relay.self, other.self), { timeoutMs });
  expect([announced(), one.isRelayed(other.self)]).toEqual([[[relay.self], [relay.self]], true]);
  const relayed = await one.open(other.self, echo);
  expect(relayed.isSuperseded).toBe(false);

  await one.connect(real, { timeoutMs });
  const direct = await one.open(other.self, echo);
  expect([one.isRelayed(other.self), relayed.isSuperseded, direct.isSuperseded]).toEqual([false, true, false]);
  expect(await answers(relayed)).toBe(true);
  await relayed.close();
  await pollUntil(() => relay.carriers().length === 0);
  expect(await answers(direct)).toBe(true);
});

it('a node that can be dialled in one direction only is dialled back, and nobody announces a relay', async () => {
  const { network: relay } = await start();
  const [{ network: open }, { network: behind }] = [await start(), await walledIn(relay)];
  await open.connect(addressOf(relay), { timeoutMs });
  await open.connect(relayedAddress(relay.self, behind.self), { timeoutMs });
  expect([open.isRelayed(behind.self), open.addresses().length, behind.addresses().length]).toEqual([false, 1, 1]);
});

it('a relay dials a node for one who cannot, and all three know which connections carry the relayed one', async () => {
  const { network: relay } = await start();
  const { network: page } = await hidden(relay);
  const { network: open } = await start();
  const address = throughRelay(relay.self, addressOf(open));
  expect(await page.connect(address, { timeoutMs })).toBe(open.self);
  expect(await answers(await page.open(open.self, echo))).toBe(true);
  expect([page.carriers(), open.carriers()]).toEqual([[relay.self], [relay.self]]);
  expect(relay.carriers()).toEqual([page.self, open.self]);
  await page.disconnect(open.self);
  await pollUntil(() => [page, relay, open].every((network) => network.carriers().length === 0));
});

it('who is not on the allow-list of a node does not come in by a relay either', async () => {
  const { network: relay } = await start();
  const { network: behind } = await hidden(relay, { allow: [relay.self] });
  const { network: stranger } = await hidden(relay);
  await expect(stranger.connect(addressOf(behind), { timeoutMs })).rejects.toMatchObject({ code: 'NOT_ALLOWED' });
  expect(behind.peers()).toEqual([relay.self]);
});

it('a node relays only when it may, for whom it is connected with, and for those who ask properly', async () => {
  const { network: unwilling } = await start({ relay: false });
  const { network: relay } = await start();
  const { network: behind } = await hidden(relay);
  const { network: asking } = await hidden(relay);
  await asking.connect(addressOf(unwilling), { timeoutMs });
  await behind.connect(addressOf(unwilling), { timeoutMs });
  expect(behind.addresses().map(relayOf)).toEqual([relay.self]);

  const through = (node: Libp2pNetwork, to: string) => `/p2p/${node.self}/p2p-circuit/p2p/${to}`;
  for (const address of [through(unwilling, behind.self), through(relay, createIdentity().id)]) {
    await expect(asking.connect(address, { timeoutMs })).rejects.toMatchObject({ code: 'PEER_UNREACHABLE' });
  }
  for (const nonsense of ['nobody', [behind.self], [behind.self, ['/ip4/1.1.1.1', '2', '3']], [behind.self, [7]]]) {
    const channel = await asking.open(relay.self, '/quorate/relay/1');
    const end = new Promise((resolve) => channel.listen({ onFrame: () => undefined, onClose: resolve }));
    channel.send(encodeValue(nonsense));
    expect(await end).toBeInstanceOf(Error);
  }
  expect(await asking.connect(addressOf(behind), { timeoutMs })).toBe(behind.self);
});

it('a node that is gone is gone for those who reached it by a relay, and so is the relay', async () => {
  const { network: relay } = await start();
  const { network: behind } = await hidden(relay);
  const { network: other } = await hidden(relay);
  const { network: caller } = await hidden(relay);
  for (const network of [behind, other]) await caller.connect(addressOf(network), { timeoutMs });
  await behind.abort();
  await pollUntil(() => !caller.isConnected(behind.self));
  expect(caller.isConnected(other.self)).toBe(true);
  await relay.abort();
  await pollUntil(() => caller.peers().length === 0);
});

it.each(['opener', 'peer'])('a channel is not opened on a connection that the %s begins to close', async (closer) => {
  const { network: peer } = await start();
  const { network: opener } = await hidden(peer);
  const opened = opener.open(peer.self, echo);
  const closed = closer === 'opener' ? opener.disconnect(peer.self) : peer.disconnect(opener.self);
  await expect(opened).rejects.toMatchObject({ code: 'PEER_UNREACHABLE' });
  await closed;
});

it('two nodes that dial each other at once lose no channel when one of their two connections is closed', async () => {
  const { network: relay } = await start();
  const ask = async (from: Libp2pNetwork, to: Libp2pNetwork, turnsLater: number): Promise<boolean> => {
    for (let turn = 0; turn < turnsLater; turn++) await setImmediate();
    await from.connect(addressOf(to), { timeoutMs });
    return answers(await from.open(to.self, echo));
  };
  // Both connections are admitted if the preferred one, which the lower id dials, comes a little later.
  for (let turnsLater = 0; turnsLater < 8; turnsLater++) {
    const [{ network: one }, { network: other }] = [await hidden(relay), await hidden(relay)];
    const [lower, higher] = one.self < other.self ? [one, other] : [other, one];
    expect(await Promise.all([ask(higher, lower, 0), ask(lower, higher, turnsLater)])).toEqual([true, true]);
  }
});

/** A node that members send visits to; it notes whom it dials and lets in. */
function visited() {
  const seen = { dialled: [] as string[], accepted: 0 };
  let onChannel: ((channel: Channel) => void) | undefined;
  new Relays({
    self: createIdentity().id,
    clock: new ManualClock(),
    rng: realRng,
    sessions: { isConnected: () => false, all: [] } as Partial<Sessions> as Sessions,
    isRelay: false,
    ownAddresses: () => [],
    open: () => Promise.reject(new Error('not here')),
    handle: (_protocol, _limits, handler) => {
      onChannel = handler;
    },
    dial: (address) => {
      seen.dialled.push(address);
      return Promise.reject(new Error('nobody there'));
    },
    onChange: () => undefined,
  }).onArrival(() => {
    seen.accepted += 1;
  });
  /** Resolves when the visit is taken or refused. */
  const visit = (peer: NodeId, visitor: NodeId, addresses: readonly string[]): Promise<void> =>
    new Promise((resolve) => {
      const channel: Partial<Channel> = {
        peer,
        listen: ({ onFrame }) => onFrame(encodeValue([visitor, addresses])),
        pause: () => undefined,
        resume: resolve,
        abort: () => resolve(),
        send: () => true,
      };
      onChannel?.(channel as Channel);
    });
  return { seen, visit };
}

it('a visit has no names looked up', async () => {
  const { seen, visit } = visited();
  const visitor = createIdentity().id;
  const [name, host] = ['/dns4/node.example', '/ip4/192.0.2.1'].map((at) => `${at}/tcp/1/p2p/${visitor}`);
  await visit(createIdentity().id, visitor, [name, host] as string[]);
  expect(seen).toEqual({ dialled: [host], accepted: 1 });
});

it('one member sends few visits, and takes none from others', async () => {
  const { seen, visit } = visited();
  const [liar, other] = [createIdentity().id, createIdentity().id];
  const come = (peer: NodeId): Promise<void> => {
    const visitor = createIdentity().id;
    return visit(
      peer,
      visitor,
      [1, 2].map((port) => `/ip4/192.0.2.1/tcp/${port}/p2p/${visitor}`),
    );
  };
  for (let sent = 0; sent < 200; sent++) await come(liar);
  expect(seen.accepted).toBeLessThan(100);
  expect(seen.dialled.length).toBeLessThan(100);
  const before = seen.accepted;
  await come(other);
  expect(seen.accepted).toBe(before + 1);
});
