/** Runs that wait for a slot go to workers that have one: soon, in proportion, and not back and forth. */
import { describe, expect, it } from 'vitest';
import { seededRng } from '../../../src/base/runtime/clock.ts';
import type { Mesh } from '../../../src/index.ts';
import { simulateMesh } from '../../../src/testing.ts';
import { seeds } from '../seeds.ts';

interface Worker {
  readonly concurrency: number;
  readonly stepMs: number;
}

/** With `isLate`, all runs begin at the first worker. */
async function work(seed: number, workers: readonly Worker[], count: number, steps: number, isLate: boolean) {
  await using sim = await simulateMesh({ nodes: workers.length + 1, seed, validators: 1 });
  const keeper = sim.nodes[0] as Mesh;
  const keys: string[] = [];
  const start = () => Promise.all(Array.from({ length: count }, (_, n) => keeper.workflows.start('render', n)));
  const early = isLate ? await start() : undefined;
  const since = sim.now;
  for (const [at, { concurrency, stepMs }] of workers.entries()) {
    const render = ({ key }: { key: string }) => {
      keys.push(key);
      return sim.advance(stepMs);
    };
    (sim.nodes[at + 1] as Mesh).workflows.define(
      'render',
      async (flow) => {
        for (let step = 0; step < steps; step++) await flow.step('render', render);
      },
      { concurrency },
    );
    await sim.advance(500);
  }
  const runs = early ?? (await start());
  for (const run of runs) await run.result();
  const tookMs = sim.now - since;
  const histories = await Promise.all(runs.map((run) => run.history()));
  const moves = histories.map((events) => events.filter(({ what }) => what === 'left' || what === 'lost').length);
  expect([keys.length, new Set(keys).size]).toEqual([count * steps, count * steps]);
  return { tookMs, moves, moved: moves.reduce((sum, more) => sum + more, 0) };
}

describe.each(seeds(4))('seed %i', (seed) => {
  it('late workers of unequal size and speed finish together', async () => {
    const rng = seededRng(seed);
    const workers = [0, 1, 2].map(() => ({ concurrency: 1 + rng.below(4), stepMs: 2_000 + rng.below(4_000) }));
    const [count, steps] = [40, 2];
    const { tookMs, moves, moved } = await work(seed, workers, count, steps, true);
    const idealMs = (count * steps) / workers.reduce((sum, { concurrency, stepMs }) => sum + concurrency / stepMs, 0);
    // The time to notice, and the last run on the slowest worker.
    expect(tookMs).toBeLessThan(1.15 * idealMs + 5_000 + steps * Math.max(...workers.map(({ stepMs }) => stepMs)));
    // Nearly all runs must move once, and the second worker passes some on to the third.
    expect(moved).toBeLessThan(2 * count);
    expect(Math.max(...moves)).toBeLessThanOrEqual(4);
  });

  it.each([
    ['all are equally busy', 2],
    ['all keep up', 10],
  ])('no run moves while %s', async (_, concurrency) => {
    const worker = { concurrency, stepMs: 1_500 };
    expect((await work(seed, [worker, worker], 12, 3, false)).moved).toBe(0);
  });
});
