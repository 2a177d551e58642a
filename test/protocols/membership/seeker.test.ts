/** Which absent members a node keeps, and how often it dials them. */
import { expect, it } from 'vitest';
import { QuorateError } from '../../../src/base/errors.ts';
import type { NodeId } from '../../../src/base/identity/node-id.ts';
import { SimulatedWorld } from '../../../src/p2p/simulated/world.ts';
import { type KnownPeer, maxKnownPeers } from '../../../src/protocols/membership/known-peers.ts';
import type { Member, MemberState } from '../../../src/protocols/membership/membership.ts';
import { Seeker } from '../../../src/protocols/membership/seeker.ts';

/** A node of a mesh with `live` members, in which no dial succeeds. */
function searching(live = 1) {
  const world = new SimulatedWorld({ seed: 1 });
  const [dialled, excluded] = [[] as string[], new Set<string>()];
  const writes: (readonly KnownPeer[])[] = [];
  const ignore = (): void => undefined;
  const seeker = new Seeker(
    {
      clock: world.clock,
      rng: world.rng,
      members: {
        get: () => undefined,
        members: () => Array(live).fill({ state: 'alive', addresses: ['/taken/p2p/new'] }),
      },
      isConnected: () => false,
      async dial(peer) {
        dialled.push(peer);
        const error = new QuorateError(peer === 'moved' ? 'WRONG_MESH' : 'PEER_UNREACHABLE', '');
        return { ok: false, refused: false, error };
      },
    },
    {
      peersFile: { stored: [], save: async (peers) => void writes.push(peers) },
      isExcluded: (peer) => excluded.has(peer),
      logger: { debug: ignore, info: ignore, warn: ignore, error: ignore },
    },
  );
  const see = (id: string, states: readonly MemberState[], more: Partial<Member> = {}): void => {
    for (const [index, state] of states.entries()) {
      const member = { id: id as NodeId, addresses: [`/${id}`], startedAt: 1, incarnation: 1, state, ...more };
      seeker.note(member, states[index - 1]);
    }
  };
  const search = async (minutes: number): Promise<string[]> => {
    for (let round = 0; round < 12 * minutes; round++) {
      seeker.search(5_000);
      await world.run(5_000);
    }
    return dialled.splice(0);
  };
  return { see, search, excluded, writes };
}

it.each([
  ['stop in order', 'left', false],
  ['are killed', 'removed', false],
  ['have a home each', 'left', true],
] as const)('thousands of containers that %s neither push out nor delay the devices', async (_, end, haveHomes) => {
  const { see, search, writes } = searching();
  see('truck', ['alive', 'removed'], { home: 'truck' });
  see('laptop', ['alive', 'left']);
  see('laptop', ['alive', 'left'], { startedAt: 2, incarnation: 2 });
  for (let count = 0; count < 2_000; count++)
    see(`pod ${count}`, ['alive', end], haveHomes ? { home: `${count}` } : {});
  const dialled = await search(1);
  expect(dialled).toHaveLength(24);
  for (const part of [dialled.slice(0, 4), dialled.slice(-4)])
    expect(part).toEqual(expect.arrayContaining(['truck', 'laptop']));
  expect(writes.map(({ length }) => length)).toEqual([maxKnownPeers]);
  expect(writes[0]!.map(({ id }) => id)).toEqual(expect.arrayContaining(['truck', 'laptop', 'pod 1999']));
});

it('a node that is alone dials each of 48 devices within two minutes', async () => {
  const { see, search } = searching();
  for (let count = 0; count < 48; count++) see(`${count}`, ['alive', 'removed'], { home: `${count}` });
  expect(new Set(await search(2)).size).toBe(48);
});

it.each([
  [1, 1, 20],
  [10, 1, 2],
  [10, 500, 24],
])('a node of %i members with %i absent ones makes %i dials in ten minutes', async (live, absent, dials) => {
  const { see, search } = searching(live);
  for (let count = 0; count < absent; count++) see(`${count}`, ['alive', 'removed']);
  expect(await search(10)).toHaveLength(dials);
});

it('excluded peers, those of another mesh and those with only a relay are dropped', async () => {
  const { see, search, excluded, writes } = searching();
  for (const id of ['stolen', 'moved', 'truck']) see(id, ['alive', 'removed']);
  see('page', ['alive'], { addresses: [] });
  excluded.add('stolen');
  expect((await search(5)).filter((id) => id !== 'truck')).toEqual(['moved']);
  expect(writes.at(-1)!.map(({ id }) => id)).toEqual(['truck']);
});

it('an address that a live member has taken over is not dialled', async () => {
  const { see, search } = searching();
  see('old', ['alive', 'left'], { addresses: ['/taken/p2p/old'] });
  expect(await search(5)).toEqual([]);
});

it('only news is written: not dials, an absence, or an older entry', async () => {
  const { see, search, writes } = searching();
  see('truck', ['alive', 'removed', 'alive'], { incarnation: 5 });
  await search(1);
  see('truck', ['alive', 'suspect', 'unreachable', 'removed', 'alive'], { incarnation: 6 });
  see('truck', ['alive'], { incarnation: 4, addresses: ['/older'] });
  await search(10);
  expect(writes).toHaveLength(1);
  see('truck', ['alive'], { incarnation: 6, addresses: ['/newer'] });
  await search(1);
  expect(writes.map(([peer]) => peer!.addresses)).toEqual([['/truck'], ['/newer']]);
});
