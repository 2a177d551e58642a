import { expect, it } from 'vitest';
import {
  runWorkerPool,
  type TakeWork,
} from '../../../../../src/protocols/coordination/primitives/tasks/worker-pool.ts';
import { ManualClock, settle } from '../../local-tools.ts';

/** A queue of which the test sees who waits in line, and what is worked on. */
class Queue {
  readonly over = new AbortController();
  readonly open = new Set<() => void>();
  readonly line: PromiseWithResolvers<void>[] = [];
  tasks = 0;
  taken = 0;

  readonly take = async (waits: boolean, signal: AbortSignal): ReturnType<TakeWork> => {
    signal.throwIfAborted();
    this.taken += 1;
    if (this.tasks === 0) {
      if (!waits) return undefined;
      const turn = Promise.withResolvers<void>();
      this.line.push(turn);
      signal.addEventListener('abort', () => turn.reject(signal.reason));
      await turn.promise;
    }
    this.tasks -= 1;
    return () => {
      const ended = new Promise<void>((resolve) => this.open.add(resolve));
      return { reported: ended, ended };
    };
  };

  add(count: number): void {
    this.tasks += count;
    this.line.shift()?.resolve();
  }

  finish(): void {
    for (const resolve of this.open) resolve();
    this.open.clear();
  }
}

it('one hand waits in line, and all work when there is enough to do', async () => {
  const queue = new Queue();
  const working = runWorkerPool(4, queue.take, { clock: new ManualClock(), signal: queue.over.signal });
  await settle();
  expect([queue.line.length, queue.open.size]).toEqual([1, 0]);
  queue.taken = 0;
  queue.add(1);
  await settle();
  expect([queue.line.length, queue.open.size, queue.taken]).toEqual([1, 1, 1]);
  queue.add(9);
  await settle();
  expect([queue.line.length, queue.open.size, queue.tasks]).toEqual([0, 4, 6]);
  for (let round = 0; round < 3; round++) {
    queue.finish();
    await settle();
  }
  expect([queue.line.length, queue.open.size, queue.tasks]).toEqual([1, 0, 0]);
  queue.add(1);
  await settle();
  queue.over.abort();
  queue.finish();
  await working;
});

it('what ends one hand ends all, once their tasks have ended', async () => {
  const queue = new Queue();
  const reason = new Error('the mesh has stopped');
  const working = runWorkerPool(3, queue.take, { clock: new ManualClock(), signal: undefined });
  queue.add(1);
  await settle();
  queue.line[0]?.reject(reason);
  let isOver = false;
  const ended = expect(working.finally(() => (isOver = true))).rejects.toBe(reason);
  await settle();
  expect(isOver).toBe(false);
  queue.finish();
  await ended;
});

it('a hand takes its next task while the last is reported, and neither starts it nor returns before the answer', async () => {
  const over = new AbortController();
  const answers: (() => void)[] = [];
  let [taken, hasReturned] = [0, false];
  const take: TakeWork = async (_, signal) => {
    signal.throwIfAborted();
    taken += 1;
    return () => ({ reported: Promise.resolve(), ended: new Promise((resolve) => answers.push(resolve)) });
  };
  const working = runWorkerPool(1, take, { clock: new ManualClock(), signal: over.signal }).then(() => {
    hasReturned = true;
  });
  await settle();
  expect([taken, answers.length]).toEqual([2, 1]);
  over.abort();
  answers[0]?.();
  await settle();
  expect([taken, answers.length, hasReturned]).toEqual([2, 2, false]);
  answers[1]?.();
  await working;
});
