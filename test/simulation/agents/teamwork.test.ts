/**
 * A team finds its members, bids, votes, shares a lock and meets at a barrier, while its hosts are killed and replaced and
 * its agents are moved and put to sleep. The outcomes must be those of a run without faults.
 */
import { describe, expect, it } from 'vitest';
import { seededRng } from '../../../src/base/runtime/clock.ts';
import { defineAgent, isQuorateError, type Mesh } from '../../../src/index.ts';
import { simulateMesh } from '../../../src/testing.ts';
import { costly, seeds, size } from '../seeds.ts';

const keys = ['ada', 'bob', 'cy'];
const credits: Record<string, number> = { ada: 300, bob: 900, cy: 600 };
const kinds = ['kill', 'deploy', 'move', 'sleep'] as const;
type Fault = readonly [atMs: number, kind: (typeof kinds)[number], key: string];
/** The time of one packet. Nothing can happen between two points that are this far apart. */
const hopMs = 10;
const week = 7 * 86_400_000;

async function team(seed: number) {
  const quiet = { debug() {}, info() {}, warn() {}, error() {} };
  const node = { logger: quiet };
  const sim = await simulateMesh({ nodes: [node, node, node], validators: 1, seed, latency: hopMs });
  const [keeper] = sim.nodes;
  const faults: string[] = [];
  /** The resource behind the lock: the token of its user, and the highest so far. */
  const gpu = { user: 0, highest: 0 };

  const member = defineAgent({
    name: 'member',
    capabilities: ['work'],
    idleMs: 100,
    maxFailures: 100,
    state: { credits: 0, rounds: 0 },
    vote: async ({ flow, key }, plan: string) => ({ accept: await flow.step('judge', () => key !== plan) }),
    bid: ({ state }) => state.credits,
    actions: {
      fund: ({ state }, amount: number) => void Object.assign(state, { credits: amount }),
      async work({ flow, state }) {
        {
          await using lock = await flow.lock('gpu');
          await flow.step('begin', () => {
            if (![0, lock.token].includes(gpu.user) || lock.token < gpu.highest) faults.push(`two holders: ${flow.id}`);
            Object.assign(gpu, { user: lock.token, highest: lock.token });
          });
          await flow.step('end', () => {
            if (gpu.highest !== lock.token) faults.push(`lost the lock: ${flow.id}`);
            gpu.user = 0;
          });
        }
        const { generation, arrived } = await flow.arrive('done', { participants: keys.map((key) => `member/${key}`) });
        return { arrived, isInStep: generation === ++state.rounds };
      },
      async chair({ flow }) {
        const found = await flow.find({ capabilities: 'work' });
        const terms = { bidders: found, resource: 'gpu', bidMs: week };
        const sealed = await flow.auction('sealed', { ...terms, mechanism: 'sealedBidSecondPrice' });
        const open = await flow.auction('open', { ...terms, mechanism: 'english', startPrice: 500, increment: 200 });
        const passed = await flow.propose('good', { participants: found, proposal: 'all', rule: 'unanimous' });
        const failed = await flow.propose('bad', { participants: found, proposal: 'cy', rule: 'unanimous' });
        return {
          found: found.map(({ id }) => id).sort(),
          sealed: [sealed.winner?.agent, sealed.price, sealed.bids.length],
          open: open.winner?.agent,
          votes: [passed.outcome, passed.votes.length, failed.outcome],
        };
      },
    },
  });
  const get = (key: string) => keeper.agents.get(member, key);
  for (const host of sim.nodes.slice(1)) host.agents.host(member);
  for (const key of keys) await get(key).fund(credits[key] as number);

  async function inflict(kind: Fault[1], key: string): Promise<void> {
    const { id } = get(key);
    const host = (sim.nodes.find((one) => one.id === keeper.registry.lookup(id)?.node) ?? sim.nodes[1]) as Mesh;
    if (kind === 'sleep') await keeper.agents.stop(id);
    else if (kind === 'move') {
      await keeper.agents.move(id).catch((error: unknown) => {
        // The agent is asleep, or another message has woken it first.
        if (!isQuorateError(error) || !['NOT_FOUND', 'CONFLICT', 'NO_MATCH'].includes(error.code)) throw error;
      });
    } else {
      if (kind === 'kill') sim.crash(host);
      else await host.stop();
      (await sim.restart(host)).agents.host(member);
    }
  }

  /** A holder that has ended must be gone by the next read. */
  async function checkHolder(): Promise<void> {
    const holders = async () => (await keeper.coordination.inspect('gpu'))?.holders.map(({ run }) => `${run}`) ?? [];
    const [run, second] = await holders();
    if (second !== undefined) faults.push(`two holders: ${run}, ${second}`);
    if (run === undefined || (await keeper.workflows.get(run).status()).endedAt === undefined) return;
    if ((await holders()).includes(run)) faults.push(`the lock outlives ${run}`);
  }

  async function round(planned: readonly Fault[]) {
    await sim.advance(3_000); // All fall asleep.
    const began = sim.now;
    const slow = { timeoutMs: 600_000 };
    const ending = Promise.all([
      get('ada').chair(undefined, slow),
      ...keys.map((key) => get(key).work(undefined, slow)),
    ]);
    let tookMs: number | undefined;
    const watching = (async () => {
      for (; tookMs === undefined; await sim.advance(200)) await checkHolder();
    })();
    const timed = ending.finally(() => (tookMs = sim.now - began));
    for (const [atMs, kind, key] of planned) {
      await sim.advance(Math.max(0, began + atMs - sim.now));
      await inflict(kind, key);
    }
    const [outcomes] = await Promise.all([timed, watching]);
    for (let left = 60; (await keeper.workflows.list({ open: true })).length > 0; left--) {
      expect(left, 'the runs of the invitations end').toBeGreaterThan(0);
      await sim.advance(1_000);
    }
    expect(faults).toEqual([]);
    const { coordination } = keeper;
    expect(await Promise.all([coordination.held(), coordination.openProposals(), coordination.openAuctions()])).toEqual(
      [[], [], []],
    );
    return { outcomes, tookMs: tookMs ?? 0 };
  }

  const calm = await round([]);
  expect(calm.outcomes).toEqual([
    {
      found: keys.map((key) => `member/${key}`),
      sealed: ['member/bob', 600, 3],
      open: 'member/bob',
      votes: ['accepted', 3, 'rejected'],
    },
    ...keys.map(() => ({ arrived: 3, isInStep: true })),
  ]);
  return { round, calm, [Symbol.asyncDispose]: () => sim.stop() };
}

describe.each(kinds)('a %s', (kind) => {
  // The release tier tries every point, and the others some that are spread over the story.
  it('at any point changes no outcome', { timeout: 1_800_000 }, async () => {
    await using story = await team(1);
    const stride = hopMs * size(61, 1);
    for (let atMs = (hopMs * 13 * kinds.indexOf(kind)) % stride; atMs <= story.calm.tookMs; atMs += stride) {
      const key = keys[(atMs / hopMs) % keys.length] as string;
      expect((await story.round([[atMs, kind, key]])).outcomes, `${key} at ${atMs} ms`).toEqual(story.calm.outcomes);
    }
  });
});

it.each(seeds(costly(24)))('many faults at random change no outcome (seed %i)', async (seed) => {
  const rng = seededRng(seed);
  await using story = await team(seed);
  for (let rounds = 0; rounds < 3; rounds++) {
    let atMs = 0;
    const planned = Array.from({ length: 6 }, (): Fault => {
      atMs += rng.below(2) === 0 ? rng.below(600) : rng.below(12_000);
      return [atMs, kinds[rng.below(kinds.length)] as Fault[1], keys[rng.below(keys.length)] as string];
    });
    expect((await story.round(planned)).outcomes, JSON.stringify(planned)).toEqual(story.calm.outcomes);
  }
});
