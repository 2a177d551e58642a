/** Measures task queues: adding, taking and finishing, and eight workers with and without a kill every second. */
import assert from 'node:assert/strict';
import type { TaskInfo } from '../../src/index.ts';
import { quantile } from '../harness.ts';
import { Crew, type Worker } from './crew.ts';
import { leaseMs, Sink, type Work } from './terms.ts';

const workers = 8;

export async function taskFigures(count: number): Promise<Record<string, number | null>> {
  const sink = new Sink();
  await using crew = await Crew.gather(sink);
  const { coordination } = crew.mesh;
  const tasks = coordination.tasks<Work>('work');
  const newTasks = (takesMs: () => number) => Array.from({ length: count }, () => ({ input: { takesMs: takesMs() } }));

  const alone = coordination.tasks('alone');
  const beganAdding = performance.now();
  await alone.add(Array.from({ length: count }, (_, input) => ({ input })));
  const addPerSec = (count * 1_000) / (performance.now() - beganAdding);
  const times: number[] = [];
  for (let round = 0; round < Math.min(count, 300); round++) {
    const began = performance.now();
    await (await alone.take())?.finish();
    times.push(performance.now() - began);
  }

  /** The workers that have finished starting. */
  const ready: Worker[] = [];
  const start = async (): Promise<void> => void ready.push(await crew.start('worker.ts'));
  await Promise.all(Array.from({ length: workers }, start));

  /** Adds tasks, and resolves when all are done. */
  async function runAll(takesMs: () => number, onChange?: (task: TaskInfo<Work>) => void): Promise<string[]> {
    const keys = await tasks.add(newTasks(takesMs));
    const open = new Set(keys);
    for await (const task of tasks.watch()) {
      onChange?.(task);
      assert.notEqual(task.state, 'failed', task.error);
      if (task.state === 'done') open.delete(task.key);
      if (open.size === 0) break;
    }
    return keys;
  }
  const beganWorking = performance.now();
  await runAll(() => 0);
  const tasksPerSec8Workers = (count * 1_000) / (performance.now() - beganWorking);

  /** For each task, the worker that had it last. */
  const workersOf = new Map<string, string>();
  /** By node. */
  const killedAt = new Map<string, number>();
  let longestStuckMs = 0;
  const killer = setInterval(() => {
    // On a slow machine, new workers take more than a second to start.
    const victim = ready.length > workers / 2 ? ready.shift() : undefined;
    if (victim === undefined) return;
    victim.process.kill('SIGKILL');
    killedAt.set(victim.node, Date.now());
    void start();
  }, 1_000);
  const keys = await runAll(
    () => 50 + Math.random() * 100,
    ({ key, holder, changedAt }) => {
      const since = killedAt.get(workersOf.get(key) ?? '');
      if (since !== undefined) longestStuckMs = Math.max(longestStuckMs, changedAt - since);
      const node = holder?.node ?? '';
      // A task that was given to a dead worker is still stuck.
      if ((killedAt.get(node) ?? changedAt) >= changedAt) workersOf.set(key, node);
    },
  );
  clearInterval(killer);
  return {
    addPerSec,
    takeFinishP50Ms: quantile(times, 0.5),
    tasksPerSec8Workers,
    kills: killedAt.size,
    effectsMissing: count - sink.effectsOf(keys),
    effectsReplaced: sink.replaced,
    leaseMs,
    longestStuckMs,
  };
}
