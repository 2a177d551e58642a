/** Workers of one process, with time under control. */
import { expect, it, vi } from 'vitest';
import { OrderedTasks } from '../../../../../src/protocols/coordination/primitives/tasks/ordered-tasks.ts';
import { TasksReducer } from '../../../../../src/protocols/coordination/primitives/tasks/reducer.ts';
import type { Task } from '../../../../../src/protocols/coordination/primitives/tasks/tasks.ts';
import { SharedOrder } from '../../../store/local-store.ts';

function worker() {
  const shared = new SharedOrder([new TasksReducer()]);
  const errors: unknown[] = [];
  const node = shared.node();
  const tasks = new OrderedTasks({ ...node, onError: (error) => void errors.push(error) });
  const until = async (isSo: () => boolean): Promise<void> => {
    for (let waited = 0; !isSo(); waited += 50) {
      if (waited > 600_000) throw new Error(`Not so after ten minutes: ${isSo}`);
      await shared.clock.advance(50);
      shared.tick();
    }
  };
  return { shared, node, tasks, errors, queue: tasks.tasks('q'), until };
}

it.each(['work', 'worker'] as const)(
  'a task that ignores its signal holds up others for seconds only: %s',
  async (how) => {
    const { queue, tasks, shared, until } = worker();
    const begun: string[] = [];
    const hang = ({ key }: Task): Promise<never> => {
      begun.push(key);
      return new Promise(() => undefined);
    };
    const loop = async (): Promise<void> => {
      for await (const task of queue.worker()) void task.finish(hang(task));
    };
    const working = (how === 'work' ? queue.work(hang) : loop()).catch(({ code }) => code);
    await queue.add([
      { key: 'a', input: 1 },
      { key: 'b', input: 2 },
    ]);
    await until(() => begun.length === 1);
    const cancelledAt = shared.clock.now();
    await queue.cancel('a');
    await until(() => begun.length === 2);
    expect(begun).toEqual(['a', 'b']);
    expect(shared.clock.now() - cancelledAt).toBeLessThan(12_000);
    const stopped = tasks.stop();
    await shared.clock.advance(20_000);
    await stopped;
    expect(await working).toBeUndefined();
  },
);

it.each([1, 3])(
  'work that blocks its process for longer than the lease is done once: %i at a time',
  async (concurrency) => {
    const { queue, tasks, errors, shared, until } = worker();
    let begun = 0;
    const working = queue
      .work(
        () => {
          begun += 1;
          for (let second = 0; second < 15; second++) {
            shared.clock.sleep(1_000);
            shared.tick();
          }
          return 'built';
        },
        { concurrency },
      )
      .catch(({ code }) => code);
    await queue.add({ key: 'a', input: 1 });
    let result: unknown;
    void queue.result('a').then((value) => {
      result = value;
    });
    await until(() => result !== undefined);
    expect([result, begun]).toEqual(['built', 1]);
    expect(errors).toMatchObject([{ code: 'TIMED_OUT', message: expect.stringContaining("task 'a'") }]);
    const stopped = tasks.stop();
    await shared.clock.advance(20_000);
    await stopped;
    expect(await working).toBeUndefined();
  },
);

it.each(['work', 'worker'] as const)(
  'a process that stops lets tasks end for 40 s, and then gives them back: %s',
  async (how) => {
    const { queue, tasks, shared, until } = worker();
    const ends = Promise.withResolvers<void>();
    const held: Task[] = [];
    const handle = async (task: Task): Promise<undefined> => {
      held.push(task);
      await (task.key === 'ends' ? ends.promise : new Promise(() => undefined));
      return undefined;
    };
    const loop = async (): Promise<void> => {
      for await (const task of queue.worker()) await handle(task);
    };
    const work = (): Promise<void> => (how === 'work' ? queue.work(handle) : loop());
    for (const _ of [1, 2]) work().catch(() => undefined);
    await queue.add(['ends', 'hangs', 'third'].map((key) => ({ key, input: 1 })));
    await until(() => held.length === 2);
    const byHand = await queue.take({ wait: false });
    const from = shared.clock.now();
    let drainedAt = 0;
    void tasks.drain().then(() => {
      drainedAt = shared.clock.now();
    });
    await shared.clock.advance(1_000);
    expect(held.map(({ signal }) => signal.aborted)).toEqual([false, false]);
    ends.resolve();
    await until(() => drainedAt > 0);
    expect(drainedAt - from).toBe(40_000);
    expect((await queue.get('ends'))?.state).toBe('done');
    expect(byHand?.signal.aborted).toBe(false);
    await tasks.stop();
    expect(await queue.get('hangs')).toMatchObject({ holder: undefined, failures: 0 });
    expect(held).toHaveLength(2);
  },
);

it.each([6_000, 11_000])('a task whose answer took %i ms has a whole lease before it', async (lateMs) => {
  const { queue, shared, node, until } = worker();
  await queue.add({ key: 'a', input: 1 });
  const submit = node.client.submit.bind(node.client);
  vi.spyOn(node.client, 'submit').mockImplementationOnce(async (command, options) => {
    const answer = await submit(command, options);
    shared.clock.sleep(lateMs);
    shared.tick();
    return answer;
  });
  let task: Task | undefined;
  void queue.take({ timeoutMs: 60_000 }).then((taken) => {
    task = taken;
  });
  await until(() => task !== undefined);
  expect(task?.signal.aborted).toBe(false);
  await until(() => shared.clock.now() > 40_000);
  expect(task?.signal.aborted).toBe(false);
  await task?.finish(2);
  expect(await queue.get('a')).toMatchObject({ state: 'done' });
});

it.each([
  ['fail', (task: Task) => task.fail('no', { retry: false }), { state: 'failed', error: 'no' }],
  ['giveBack', (task: Task) => task.giveBack('later'), { state: 'waiting', note: 'later' }],
  ['finish', (task: Task) => task.finish('early'), { state: 'done', result: 'early' }],
])('a handler of work can end its own task: %s', async (_, end, expected) => {
  const { queue, until } = worker();
  const stop = new AbortController();
  await queue.add({ key: 'a', input: 1, backoffMs: 60_000 });
  const handler = async (task: Task): Promise<string> => {
    await task.progress('begun');
    await end(task);
    stop.abort();
    return 'ignored';
  };
  const working = queue.work(handler, { signal: stop.signal });
  await until(() => stop.signal.aborted);
  await working;
  expect(await queue.get('a')).toMatchObject(expected);
});

it('a result that rejects after its task has ended is not an unhandled rejection', async () => {
  const { queue } = worker();
  await queue.add({ key: 'a', input: 1 });
  const task = (await queue.take()) as Task;
  await task.finish('first');
  await task.finish(Promise.reject(new Error('too late')));
  expect(await queue.get('a')).toMatchObject({ state: 'done', result: 'first' });
});

it.each([
  ['fail', 'failed', (task: Task) => task.fail('no', { retry: false })],
  ['giveBack', 'waiting', (task: Task) => task.giveBack()],
] as const)('the promise given to finish may await %s of its own task', async (_, state, end) => {
  const { queue, until } = worker();
  await queue.add({ key: 'a', input: 1 });
  const task = (await queue.take()) as Task;
  let isOver = false;
  void task.finish(Promise.resolve(task).then(end) as Promise<undefined>).then(() => {
    isOver = true;
  });
  await until(() => isOver);
  expect(await queue.get('a')).toMatchObject({ state });
});

it('a pending result is not replaced by a second finish, or by disposal', async () => {
  const { queue } = worker();
  await queue.add({ key: 'a', input: 1 });
  const task = (await queue.take()) as Task;
  const result = Promise.withResolvers<number>();
  const ends = [task.finish(result.promise), task.finish(1), task[Symbol.asyncDispose]()];
  result.resolve(2);
  await Promise.all(ends);
  expect(await queue.get('a')).toMatchObject({ state: 'done', result: 2 });
});

it.each([
  [{ status: 429 }, '{"status":429}'],
  [{ error: { message: 'no', token: 'secret' }, headers: { authorization: 'secret' } }, '{"error":{"message":"no"}}'],
  [new AggregateError([new Error('refused')]), 'refused'],
])('a failed task is told by what its worker threw: %#', async (thrown, error) => {
  const { queue } = worker();
  await queue.add({ key: 'a', input: 1, attempts: 1 });
  await (await queue.take())?.fail(thrown);
  expect(await queue.get('a')).toMatchObject({ state: 'failed', error });
});
