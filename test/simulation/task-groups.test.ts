/** Groups of tasks in whole meshes: their turns and their limits, while workers are killed. */
import { expect, test } from 'vitest';
import { seededRng } from '../../src/base/runtime/clock.ts';
import type { Mesh, Task } from '../../src/index.ts';
import { simulateMesh } from '../../src/testing.ts';
import { seeds } from './seeds.ts';

test('a tenant with 100,000 tasks delays the single task of another by one turn', {
  tags: ['large'],
  timeout: 120_000,
}, async () => {
  await using sim = await simulateMesh({ nodes: 1, seed: 1 });
  const queue = sim.nodes[0].coordination.tasks<number, void>('calls');
  await queue.add(Array.from({ length: 100_000 }, (_, input) => ({ input, group: 'busy' })));
  const [begun, over] = [[] as unknown[], new AbortController()];
  const handler = async ({ group }: Task<number, void>): Promise<void> => {
    if (begun.push(group) === 20) await queue.add({ input: 0, group: 'quiet' });
    if (begun.length === 30) over.abort();
  };
  await queue.work(handler, { signal: over.signal });
  expect(begun.indexOf('quiet')).toBeOneOf([20, 21]);
});

interface Attempt {
  readonly group: string;
  readonly place: number;
  readonly node: Mesh;
  readonly from: number;
  until?: number;
}

const limits = {
  ordered: { concurrency: 1 },
  chat: { concurrency: 1 },
  paying: { concurrency: 3 },
  model: { concurrency: 4, requestsPerSecond: 0.5, burst: 2 },
};
/** A worker begins this much after the validators have given it the task, at most. */
const lagMs = 2_000;

function check(group: keyof typeof limits, attempts: readonly Attempt[]): void {
  const { concurrency, requestsPerSecond = Infinity, burst = 0 } = limits[group] as typeof limits.model;
  const widths = attempts.map(
    ({ from }) => attempts.filter((one) => one.from <= from && from < (one.until ?? Infinity)).length,
  );
  expect(Math.max(...widths), `tasks of ${group} at once`).toBeLessThanOrEqual(concurrency);
  for (const [i, first] of attempts.entries()) {
    for (const [count, last] of attempts.slice(i).entries())
      expect(count + 1).toBeLessThanOrEqual(burst + (requestsPerSecond * (last.from - first.from + lagMs)) / 1_000);
  }
  const places = attempts.map(({ place }) => place);
  if (concurrency === 1) expect(places).toEqual(places.toSorted((a, b) => a - b));
  else if (requestsPerSecond === Infinity) expect(Math.max(...widths)).toBe(concurrency);
  expect(new Set(places).size).toBe(12);
}

test.each(seeds(4))('seed %i: each group keeps its concurrency, rate and order while workers die', async (seed) => {
  await using sim = await simulateMesh({ nodes: 3, seed, validators: 1 });
  const [keeper, ...workers] = sim.nodes;
  const rng = seededRng(seed);
  const below = (count: number): number => (rng.bytes(1)[0] as number) % count;
  const queue = keeper.coordination.tasks<number, void>('calls', { perGroup: { concurrency: 1 } });
  for (const group of ['paying', 'model'] as const) await queue.setLimits(limits[group], { group });
  const groups = Object.keys(limits) as (keyof typeof limits)[];
  const tasksOf = (group: string) =>
    Array.from({ length: 12 }, (_, input) => ({ group, input, attempts: 99, backoffMs: 300 }));
  await queue.add(groups.flatMap(tasksOf));

  const attempts: Attempt[] = [];
  const work = (node: Mesh): void => {
    const handler = async ({ group = '', input: place }: Task<number, void>): Promise<void> => {
      const attempt: Attempt = { group, place, node, from: sim.now };
      attempts.push(attempt);
      await sim.advance(300 + 200 * below(5));
      attempt.until ??= sim.now;
      if (below(4) === 0) throw new Error('Try again.');
    };
    node.coordination
      .tasks<number, void>('calls')
      .work(handler, { concurrency: 5 })
      .catch(() => undefined);
  };
  for (const node of workers) work(node);
  let cutShort = 0;
  for (let kills = 0; kills < 5; kills++) {
    await sim.advance(1_000 + 500 * below(5));
    const at = below(workers.length);
    const victim = workers[at] as Mesh;
    sim.crash(victim);
    for (const attempt of attempts.filter(({ node, until }) => node === victim && until === undefined)) {
      attempt.until = sim.now;
      cutShort += 1;
    }
    const restarted = await sim.restart(victim);
    workers[at] = restarted;
    work(restarted);
  }
  for (let waited = 0; waited < 300 && (await keeper.coordination.queues())[0]?.tasks.done !== 48; waited++)
    await sim.advance(1_000);

  expect((await keeper.coordination.queues())[0]?.tasks.done).toBe(48);
  expect(cutShort).toBeGreaterThan(0);
  for (const group of groups)
    check(
      group,
      attempts.filter((one) => one.group === group),
    );
});

test('a budget that a called agent finds spent uses no attempt', async () => {
  await using sim = await simulateMesh({ nodes: 2, seed: 1, validators: 1 });
  const [host, worker] = sim.nodes;
  const budget = host.infrastructure.rateLimiter({ id: 'tokens', total: 10, per: 'hour', strict: true });
  await host.registry.register('model', async () => (await budget.reserve({ tokens: 10 })).settle(10));
  await sim.advance(3_000);
  const queue = worker.coordination.tasks('calls');
  await queue.add(['first', 'second'].map((key) => ({ key, input: 0, attempts: 1 })));
  queue.work(async () => void (await worker.call('model', 'go'))).catch(() => undefined);
  await sim.advance(20_000);
  const { state, failures, failure, notBefore = 0, changedAt = 0 } = (await queue.get('second')) ?? {};
  expect([(await queue.get('first'))?.state, state, failures]).toEqual(['done', 'waiting', 0]);
  expect(JSON.stringify(failure)).toContain('RATE_LIMITED');
  expect(notBefore - changedAt).toBeGreaterThan(3_000_000);
});
