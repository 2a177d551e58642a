/** Strict budgets and rates under splits, crashes and slow commits: none admits too much, and a refusal costs nothing. */
import { expect, test } from 'vitest';
import { isQuorateError } from '../../../src/base/errors.ts';
import { type Rng, seededRng } from '../../../src/base/runtime/clock.ts';
import type { Mesh } from '../../../src/node/mesh.ts';
import type { RateLimiterOptions } from '../../../src/protocols/infrastructure/limiter/limiter.ts';
import { type SimulatedMesh, simulateMesh } from '../../../src/testing.ts';
import { seeds } from '../seeds.ts';

const [minute, day] = [60_000, 86_400_000];
const most = 1_000;
const perSecond = 0.02;
const quiet = () => {};
const logger = { debug: quiet, info: quiet, warn: quiet, error: quiet };

interface Request {
  readonly limit: RateLimiterOptions;
  readonly by: Mesh;
  readonly tokens: number;
  admittedAt?: number;
  /** Undefined if the call has not ended. */
  used?: number;
}

/** Each fault strikes `victim`, while the validator is `root`. */
type Fault = (sim: SimulatedMesh, victim: Mesh, root: Mesh, rng: Rng) => Promise<unknown>;

const faults: Record<string, Fault> = {
  async split(sim, victim, _root, rng) {
    sim.partition([victim]);
    await sim.advance(70_000 + rng.below(60_000));
  },
  async 'lost answers'(sim, victim, root) {
    sim.cut([root], [victim]);
    await sim.advance(70_000);
  },
  async 'slow commits'(sim, _victim, root, rng) {
    for (const writeMs of [3_000, 300, rng.below(1_000), 0]) {
      sim.slowDisk(root, writeMs);
      await sim.advance(8_000);
    }
  },
  async crash(sim, victim, _root, rng) {
    sim.crash(victim);
    await sim.advance(rng.below(2) * 70_000);
    await sim.restart(victim);
    await sim.advance(10_000);
  },
  async 'crash of the validator'(sim, _victim, root) {
    sim.crash(root);
    await sim.advance(70_000);
    await sim.restart(root);
  },
};

async function ask(sim: SimulatedMesh, request: Request, key: string, rng: Rng): Promise<void> {
  const { limit, by, tokens } = request;
  const timeoutMs = [20, 400, 5_000][rng.below(3)];
  const callMs = [0, 3_000, 30_000][rng.below(3)] as number;
  try {
    const reservation = await by.infrastructure.rateLimiter(limit).reserve({ key, tokens, timeoutMs });
    request.admittedAt = sim.now;
    await sim.advance(callMs);
    if (by.status().state !== 'running') return;
    request.used = limit.total === undefined || rng.below(2) === 0 ? tokens : rng.below(tokens);
    reservation.settle(request.used);
  } catch (error) {
    if (!['RATE_LIMITED', 'NO_QUORUM', 'STOPPED'].some((code) => isQuorateError(error, code as 'STOPPED'))) throw error;
  }
}

/** Makes requests on all nodes, before and during a fault. The victim begins, so that it has something to lose. */
async function play(sim: SimulatedMesh, limits: RateLimiterOptions[], key: string, fault: Fault, rng: Rng) {
  const requests: Request[] = [];
  const calls: Promise<void>[] = [];
  const askAt = (by: Mesh, sizes: number[]): void => {
    if (by.status().state !== 'running') return;
    for (const limit of limits) {
      const request = { limit, by, tokens: sizes[rng.below(sizes.length)] as number };
      requests.push(request);
      calls.push(ask(sim, request, key, rng));
    }
  };
  const [root, victim] = [sim.nodes[0], sim.nodes[1 + rng.below(2)]] as [Mesh, Mesh];
  for (const _ of [1, 2, 3]) askAt(victim, [100, 200]);
  await sim.advance(100);
  askAt(victim, [100]);
  let isOver = false;
  const struck = fault(sim, victim, root, rng).then(() => {
    isOver = true;
  });
  while (!isOver) {
    askAt(sim.nodes[rng.below(3)] as Mesh, [3, 40, 300, 600, 900]);
    await sim.advance(rng.below(4_000));
  }
  await struck;
  sim.heal();
  await Promise.all(calls);
  await sim.advance(40_000);
  return requests;
}

const admittedIn = (requests: readonly Request[]): number =>
  requests.reduce((sum, { admittedAt, tokens, used }) => sum + (admittedAt === undefined ? 0 : (used ?? tokens)), 0);

test.each(seeds(10))('no period admits too much, and a refused request costs nothing (seed %i)', async (seed) => {
  const rng = seededRng(seed);
  await using sim = await simulateMesh({
    nodes: [{ logger }, { logger }, { logger, home: 'eu' }],
    validators: 1,
    seed,
  });
  const queue = sim.nodes[0].coordination.tasks('date');
  await queue.add({ key: 'now', input: 0 });
  const date = (await queue.get('now'))?.addedAt as number;
  // The day ends during the first split, or soon after it.
  const midnight = (Math.floor(date / minute) + 1 + rng.below(2)) * minute;
  const midnightAt = sim.now + midnight - date;
  const timeZone = `-${new Date(midnight % day).toISOString().slice(11, 16)}`;
  const budget = { id: 'budget', total: most, timeZone, strict: true };
  const rate = { id: 'rate', requestsPerSecond: perSecond, burst: most + 1, strict: true };

  const rounds = [['midnight', faults['split']], ...Object.entries(faults)] as [string, Fault][];
  const unkeyed = 1 + rng.below(rounds.length - 1);
  for (const [round, [name, fault]] of rounds.entries()) {
    const [key, from] = [round === unkeyed ? '' : name, sim.now];
    const all = await play(sim, [budget, rate], key, fault, rng);
    for (const limit of [budget, rate]) {
      const requests = all.filter((request) => request.limit === limit);
      const what = `${limit.id}, ${name}`;
      const refill = limit === rate ? (perSecond * (sim.now - from)) / 1_000 : 0;
      const periods = Map.groupBy(requests, ({ admittedAt = 0 }) => limit === budget && admittedAt >= midnightAt);
      for (const period of periods.values()) expect(admittedIn(period), what).toBeLessThanOrEqual(most + refill);
      expect(requests.filter(({ admittedAt }) => admittedAt === undefined).length, what).toBeGreaterThan(0);

      // A process that has died may be charged for all that it asked for.
      const { dead = [], alive = [] } = Object.groupBy(requests, ({ by }) =>
        sim.nodes.includes(by) ? 'alive' : 'dead',
      );
      const left = dead.reduce((rest, { tokens }) => rest - tokens, most - admittedIn(alive));
      if (left < 1) continue;
      const rest = sim.nodes[0].infrastructure.rateLimiter(limit).acquire({ key, tokens: left });
      await expect(rest, what).resolves.toBeUndefined();
    }
  }
});
