/** Workers crash, stand still for longer than their lease, and start again: every task is done, its effect stands once, and none waits for a dead worker longer than its lease. */
import { expect, test } from 'vitest';
import { isQuorateError } from '../../src/base/errors.ts';
import { seededRng } from '../../src/base/runtime/clock.ts';
import { type Mesh, type Task, TokenGuard } from '../../src/index.ts';
import { simulateMesh } from '../../src/testing.ts';
import { seeds } from './seeds.ts';

const leaseMs = 3_000;
const count = 60;

test.each(seeds(3))(
  'seed %i',
  async (seed) => {
    await using simulation = await simulateMesh({ nodes: 7, seed, validators: 4 });
    const rng = seededRng(seed);
    const [observer] = simulation.nodes;
    const tasks = observer.coordination.tasks<number, number>('work');
    const sink = new Map<string, { readonly guard: TokenGuard; task?: Task<number, number>; readonly by: Mesh }>();
    /** Their code goes on for a moment, which that of a killed process does not. */
    const crashed = new Set<Mesh>();
    let together = 0;

    const work = async (mesh: Mesh): Promise<void> => {
      const own = mesh.coordination.tasks<number, number>('work');
      await own.work(
        async (task) => {
          const { key, token, input } = task;
          const before = sink.get(key);
          if (before?.task?.signal.aborted === false && !crashed.has(before.by)) together += 1;
          sink.set(key, { guard: before?.guard ?? new TokenGuard(), task, by: mesh });
          await simulation.advance(rng.below(1_500));
          try {
            sink.get(key)?.guard.check(token);
          } catch (error) {
            if (!isQuorateError(error, 'STALE_TOKEN')) throw error;
          }
          return input;
        },
        { concurrency: seed % 2 === 0 ? 6 : 2, leaseMs },
      );
    };

    const keys = await tasks.add(Array.from({ length: count }, (_, input) => ({ key: `t${input}`, input })));
    let workers: Mesh[] = [...simulation.nodes.slice(4)];
    for (const worker of workers) void work(worker);
    const isOver = async (): Promise<boolean> => {
      const open = await Array.fromAsync(tasks.list());
      return open.every(({ state }) => state === 'done');
    };
    while (!(await isOver())) {
      const victim = workers[rng.below(workers.length)] as Mesh;
      if (rng.below(3) === 0) {
        simulation.pause(victim);
        await simulation.advance(leaseMs * 1.5);
        simulation.resume(victim);
        continue;
      }
      const before = await Array.fromAsync(tasks.list({ state: 'running' }));
      const held = before.filter(({ holder }) => holder?.node === victim.id);
      simulation.crash(victim);
      crashed.add(victim);
      await simulation.advance(leaseMs + 500);
      for (const { key, changedAt } of held) expect((await tasks.get(key))?.changedAt).toBeGreaterThan(changedAt);
      const again = await simulation.restart(victim);
      workers = workers.map((worker) => (worker === victim ? again : worker));
      void work(again);
    }
    expect([...sink.keys()].sort()).toEqual([...keys].sort());
    expect(together, 'tasks that two workers had at the same time').toBe(0);
    expect(await tasks.result('t7')).toBe(7);
  },
  120_000,
);
