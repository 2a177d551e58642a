/** Commands of a worker that the validators order after the end of its task, and answer before it. */
import { expect, it, vi } from 'vitest';
import { OrderedTasks } from '../../../../../src/protocols/coordination/primitives/tasks/ordered-tasks.ts';
import { TasksReducer } from '../../../../../src/protocols/coordination/primitives/tasks/reducer.ts';
import type { Task } from '../../../../../src/protocols/coordination/primitives/tasks/tasks.ts';
import { SharedOrder } from '../../../store/local-store.ts';

/** Renewals come every 500 ms. The first one attaches the task to the session. */
const leaseMs = 2_000;

async function working() {
  const shared = new SharedOrder([new TasksReducer()]);
  const node = shared.node();
  const queue = new OrderedTasks(node).tasks('q');
  await queue.add({ key: 'a', input: 1 });
  const task = (await queue.take({ leaseMs })) as Task;

  /** Keeps the next command or its answer on the way, until the returned function is called. */
  const holdBack = (what: 'command' | 'answer'): (() => void) => {
    const { promise, resolve } = Promise.withResolvers<void>();
    vi.spyOn(node.ordering, 'submit').mockImplementationOnce(async (command) => {
      if (what === 'command') await promise;
      const answer = shared.apply(command, node.self);
      await promise;
      return answer;
    });
    return resolve;
  };
  return { clock: shared.clock, queue, task, holdBack };
}

it.each([
  ['finish', 0],
  ['finish', 600],
  ['fail', 0],
  ['giveBack', 0],
] as const)('a renewal behind %s does not abort the signal, after %i ms of work', async (verb, workMs) => {
  const { clock, task, holdBack } = await working();
  await clock.advance(workMs);
  const deliver = holdBack('answer');
  const ending = task[verb]('over');
  await clock.advance(600);
  deliver();
  await ending;
  await clock.advance(2 * leaseMs);
  expect(task.signal.reason).toBeUndefined();
});

it('progress behind the finish is refused, and does not abort the signal', async () => {
  const { clock, task, holdBack } = await working();
  const deliver = holdBack('answer');
  const finishing = task.finish();
  await clock.advance(0);
  await expect(task.progress(1)).rejects.toMatchObject({ code: 'GRANT_LOST' });
  deliver();
  await finishing;
  await expect(task.progress(2)).rejects.toMatchObject({ code: 'GRANT_LOST' });
  expect(task.signal.reason).toBeUndefined();
});

it('a task that is cancelled ahead of its finish is lost', async () => {
  const { clock, queue, task, holdBack } = await working();
  const deliver = holdBack('command');
  const finishing = task.finish();
  await clock.advance(0);
  await queue.cancel('a');
  await clock.advance(600);
  expect(task.signal.reason).toMatchObject({ code: 'GRANT_LOST', data: { reason: 'withdrawn' } });
  deliver();
  await expect(finishing).rejects.toBe(task.signal.reason);
});
