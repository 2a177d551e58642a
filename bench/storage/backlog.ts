/** Measures a queue while its backlog grows: speed, the validators' memory, and pauses. */

import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import type { Tasks } from '../../src/index.ts';
import { labelOf, mediansOfThree } from '../harness.ts';
import type { Group } from './group.ts';

export const inputBytes = 200;
/** As many as fit into one command. */
const tasksPerAdd = 100;
const producers = 4;
const workers = 64;

/** The longest time in which the validators answered none of the commands of a load. */
class Pauses {
  longestMs = 0;
  #lastAt = 0;

  begin(): void {
    this.#lastAt = performance.now();
  }

  onAnswer(): void {
    const now = performance.now();
    this.longestMs = Math.max(this.longestMs, now - this.#lastAt);
    this.#lastAt = now;
  }
}

async function add(queue: Tasks<string>, count: number, pauses: Pauses): Promise<void> {
  let left = count;
  const produce = async (): Promise<void> => {
    while (left > 0) {
      const length = Math.min(left, tasksPerAdd);
      left -= length;
      const text = randomBytes((length * inputBytes) / 2).toString('hex');
      await queue.add(Array.from({ length }, (_, n) => ({ input: text.slice(n * inputBytes, (n + 1) * inputBytes) })));
      pauses.onAnswer();
    }
  };
  pauses.begin();
  await Promise.all(Array.from({ length: producers }, produce));
}

/** Takes and finishes exactly `count` tasks, and returns how many that were in a second. */
async function work(queue: Tasks<string>, count: number, pauses: Pauses): Promise<number> {
  let left = count;
  const loop = async (): Promise<void> => {
    while (left-- > 0) {
      const task = (await queue.take()) ?? assert.fail('The queue is empty.');
      pauses.onAnswer();
      await task.finish(task.input.length);
      pauses.onAnswer();
    }
  };
  const began = performance.now();
  pauses.begin();
  await Promise.all(Array.from({ length: workers }, loop));
  return (count * 1_000) / (performance.now() - began);
}

export async function addAndWork({ mesh }: Group, count: number): Promise<void> {
  const queue = mesh.coordination.tasks<string>('backlog');
  await add(queue, count, new Pauses());
  await work(queue, count, new Pauses());
}

/** At each size, more tasks are added, and then worked off in three rounds of `tasks`. */
export async function backlogFigures(
  group: Group,
  backlog: number,
  tasks: number,
): Promise<Record<string, number | null>> {
  const { coordination } = group.mesh;
  const queue = coordination.tasks<string>('backlog');
  const measure = async () => {
    const all = await Promise.all(group.founders.map((one) => one.ask('measure')));
    const most = (name: keyof (typeof all)[number]): number => Math.max(...all.map((one) => one[name]));
    return {
      rssMB: most('rssMB'),
      blockedMs: most('blockedMs'),
      turnCpuMs: most('turnCpuMs'),
      cpuUs: all.reduce((sum, one) => sum + one.cpuUs, 0) / all.length,
    };
  };
  await addAndWork(group, tasks / 2);
  await measure();

  const usual = [10_000, 100_000, 1_000_000];
  const figures: Record<string, number | null> = { backlog };
  for (const size of usual)
    Object.assign(figures, { [`validatorRssMBAt${labelOf(size)}`]: null, [`tasksPerSecAt${labelOf(size)}`]: null });
  const pauses = new Pauses();
  let [waiting, addedIn, added, longestBlockMs, longestTurnCpuMs] = [0, 0, 0, 0, 0];
  for (const size of [...usual.filter((one) => one < backlog), backlog]) {
    const began = performance.now();
    await add(queue, size + 3 * tasks - waiting, pauses);
    addedIn += performance.now() - began;
    added += size + 3 * tasks - waiting;
    const filled = await measure();
    const round = async () => ({ [`tasksPerSecAt${labelOf(size)}`]: await work(queue, tasks, pauses) });
    Object.assign(figures, await mediansOfThree(round));
    const worked = await measure();
    figures[`validatorRssMBAt${labelOf(size)}`] = Math.max(filled.rssMB, worked.rssMB);
    figures[`validatorCpuUsPerTaskAt${labelOf(size)}`] = (worked.cpuUs - filled.cpuUs) / (3 * tasks);
    figures[`validatorLiveMBAt${labelOf(size)}`] = Math.max(
      ...(await Promise.all(group.founders.map((one) => one.ask('liveMB')))),
    );
    longestBlockMs = Math.max(longestBlockMs, filled.blockedMs, worked.blockedMs);
    longestTurnCpuMs = Math.max(longestTurnCpuMs, filled.turnCpuMs, worked.turnCpuMs);
    waiting = size;
  }
  assert.equal((await coordination.queues()).find(({ queue: name }) => name === queue.name)?.tasks.ready, backlog);
  return {
    ...figures,
    addPerSec: (added * 1_000) / addedIn,
    longestPauseMs: pauses.longestMs,
    longestBlockMs,
    longestTurnCpuMs,
  };
}
