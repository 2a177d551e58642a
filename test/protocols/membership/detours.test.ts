/** How a node finds out, in virtual time, whether a member needs a relay. */
import { expect, it } from 'vitest';
import { createIdentity } from '../../../src/base/identity/identity.ts';
import { relayOf } from '../../../src/base/identity/relayed-address.ts';
import { pause } from '../../../src/base/runtime/clock.ts';
import { connectTimeoutMs, type Network } from '../../../src/p2p/network.ts';
import { ownAddress, refused, stalled, unanswered, unreachable } from '../../../src/p2p/network-errors.ts';
import { SimulatedWorld } from '../../../src/p2p/simulated/world.ts';
import { Dialer } from '../../../src/protocols/membership/dialer.ts';

const [peer, near, hub, spare] = [createIdentity().id, createIdentity().id, createIdentity().id, createIdentity().id];

/** What a dial of the peer's own addresses comes to, and after how long. */
const outcomes = {
  open: [1, undefined],
  slow: [6_000, undefined],
  dropped: [connectTimeoutMs, unanswered('it', 'no answer')],
  refused: [1, refused('it')],
  stalled: [8_000, stalled('it')],
  'this node': [1, ownAddress('it')],
  'another node': [1, unreachable('it', 'the node that answered is not the one in the address')],
} as const;

/** A peer that announces three addresses and no relay. Of this node's relays, `near` has no connection with it. */
function site(direct: keyof typeof outcomes) {
  const world = new SimulatedWorld({ seed: 1 });
  const state = { direct, relays: [near, hub, spare], route: undefined as string | undefined, asked: [] as string[] };
  const network: Partial<Network> = {
    peers: () => (state.route === undefined ? [] : [peer]),
    relays: () => state.relays,
    isConnected: (id) => (id === peer ? state.route !== undefined : state.relays.includes(id)),
    isRelayed: () => state.route !== undefined && state.route !== 'direct',
    async connect(address) {
      const relay = relayOf(address);
      state.asked.push(relay ?? 'direct');
      const isThrough = relay !== undefined && relay !== near && state.relays.includes(relay);
      const [ms, error] = outcomes[relay === undefined ? state.direct : isThrough ? 'open' : 'refused'];
      await pause(world.clock, ms);
      if (error !== undefined) throw error;
      state.route = relay ?? 'direct';
      dialer.found(peer);
      return peer;
    },
  };
  const dialer = new Dialer(network as Network, world.clock, String, (id) => (id === peer ? ['a', 'b', 'c'] : []));
  /** Dials after the connection has ended, and says how that went. */
  const dial = async () => {
    [state.route, state.asked] = [undefined, []];
    const since = world.now;
    const outcome = await world.settled(dialer.dial(peer));
    const result = { outcome, route: state.route, asked: [...state.asked], ms: world.now - since };
    await world.run(10_000);
    return result;
  };
  return { world, state, dialer, dial };
}

it.each(['dropped', 'refused', 'this node', 'another node'] as const)(
  'a relay is found after a dial: %s',
  async (why) => {
    const { dial } = site(why);
    const first = await dial();
    expect(first).toMatchObject({ outcome: { ok: true }, route: hub });
    expect(first.ms).toBeLessThan(connectTimeoutMs + 100);
    const again = await dial();
    expect([again.route, again.asked.includes(near), again.ms < 600]).toEqual([hub, false, true]);
  },
);

it.each(['open', 'slow', 'stalled'] as const)('no relay is asked for a peer that answers: %s', async (how) => {
  expect(new Set((await site(how).dial()).asked)).toEqual(new Set(['direct']));
});

it('a peer that refuses a dial after its direct connection broke has ended, and no relay is asked', async () => {
  const { state, dialer, dial } = site('open');
  await dial();
  dialer.broke(peer);
  state.direct = 'refused';
  expect(await dial()).toMatchObject({ outcome: { ok: false, refused: true }, asked: ['direct', 'direct', 'direct'] });
});

it('another relay takes the place of one that died, and without any the peer is not taken for ended', async () => {
  const { state, dialer, dial } = site('refused');
  await dial();
  dialer.broke(peer);
  state.relays = [near, spare];
  expect((await dial()).route).toBe(spare);
  dialer.broke(peer);
  state.relays = [near];
  expect((await dial()).outcome).toMatchObject({ ok: false, refused: false });
});

it('a relayed peer is dialled directly less and less often, until the route is back', async () => {
  const { world, state, dialer, dial } = site('dropped');
  await dial();
  const dialsIn = async (minutes: number): Promise<number> => {
    state.asked = [];
    for (let round = 0; round < 12 * minutes; round++, await world.run(5_000)) dialer.seekShortcuts();
    return state.asked.length / 3;
  };
  expect([await dialsIn(1), (await dialsIn(59)) < 20]).toEqual([4, true]);
  state.direct = 'open';
  await dialsIn(5);
  expect([state.route, await dialsIn(10)]).toEqual(['direct', 0]);
  state.direct = 'slow';
  expect((await dial()).asked).toEqual(['direct']);
});
