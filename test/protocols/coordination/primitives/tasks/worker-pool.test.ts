/** The commands that `work` sends, and the slots that it keeps to. */
import { AsyncLocalStorage } from 'node:async_hooks';
import { expect, it, vi } from 'vitest';
import { OrderedTasks } from '../../../../../src/protocols/coordination/primitives/tasks/ordered-tasks.ts';
import { TasksReducer } from '../../../../../src/protocols/coordination/primitives/tasks/reducer.ts';
import type { Task } from '../../../../../src/protocols/coordination/primitives/tasks/tasks.ts';
import type { Sent } from '../../../../../src/protocols/store/client/client.ts';
import { SharedOrder, settle } from '../../../store/local-store.ts';

async function rig(count: number, shared = new SharedOrder([new TasksReducer()])) {
  const node = shared.node();
  const queue = new OrderedTasks(node).tasks('q');
  const add = (more: number, prefix = 't') =>
    queue.add(Array.from({ length: more }, (_, n) => ({ key: `${prefix}${n}`, input: n })));
  await add(count);
  const submit = vi.spyOn(node.client, 'submit');
  const commits = vi.spyOn(node.ordering, 'submit');
  const states = async (): Promise<Record<string, number>> => {
    const { tasks = {} } = (await new OrderedTasks(node).queues())[0] ?? {};
    return Object.fromEntries(Object.entries<number>(tasks).filter(([, some]) => some > 0));
  };
  const sent = (): Sent[] => submit.mock.calls.map(([command]) => command);
  return { shared, node, queue, add, submit, commits, states, sent, over: new AbortController() };
}

/** A handler whose tasks end when the test says so. */
function gate() {
  const open = new Map<string, () => void>();
  const handler = ({ key }: Task): Promise<undefined> =>
    new Promise((resolve) => open.set(key, () => resolve(void open.delete(key))));
  const endAll = (): Promise<void> => {
    for (const end of [...open.values()]) end();
    return settle();
  };
  return { open, handler, endAll };
}

it.each([
  [1, 100, 100],
  [64, 640, 20],
])('%i at a time, %i tasks take %i commands, and no timer each', async (concurrency, count, commands) => {
  const { queue, commits, states, shared, over } = await rig(count);
  const timers = vi.spyOn(shared.clock, 'after');
  const working = queue.work(() => 'done', { concurrency, signal: over.signal });
  await settle();
  expect(await states()).toEqual({ done: count });
  // Each half begins by only taking. The last exchange also joins the wait list.
  expect(commits.mock.calls.length).toBe(commands + Math.min(concurrency, 2));
  expect(timers.mock.calls.length).toBeLessThan(5);
  over.abort();
  await working;
});

it('has one slot in the wait list, and uses all when there is enough to do', async () => {
  const { queue, add, sent, states, over } = await rig(0);
  const { open, handler, endAll } = gate();
  const working = queue.work(handler, { concurrency: 8, signal: over.signal });
  await settle();
  expect(new Set(sent().flatMap(({ waitMs, id }) => (waitMs ? [id] : []))).size).toBe(1);
  await add(20);
  await settle();
  expect([open.size, await states()]).toEqual([8, { running: 8, ready: 12 }]);
  await endAll();
  expect(await states()).toEqual({ done: 8, running: 8, ready: 4 });
  over.abort();
  await endAll();
  await working;
  expect(await states()).toEqual({ done: 16, ready: 4 });
});

it('shares a burst between idle workers', async () => {
  const one = await rig(0);
  const other = await rig(0, one.shared);
  const gates = [gate(), gate()] as const;
  void one.queue.work(gates[0].handler, { concurrency: 64 });
  void other.queue.work(gates[1].handler, { concurrency: 64 });
  await settle();
  await one.add(20);
  await settle();
  expect(gates[0].open.size + gates[1].open.size).toBe(20);
  for (const { open } of gates) expect(open.size).toBeGreaterThanOrEqual(6);
});

it.each(['before', 'after'] as const)('runs each task once if an exchange fails %s it has run', async (fault) => {
  const { queue, shared, node, states } = await rig(12);
  const { handler, endAll } = gate();
  const begun: string[] = [];
  void queue.work((task) => handler(task).then(() => void begun.push(task.key)), { concurrency: 4 });
  await settle();
  shared.fail(node.self, fault, fault, fault);
  await endAll();
  await shared.clock.advance(1_000);
  expect(await states()).toEqual({ done: 4, running: 4, ready: 4 });
  await endAll();
  await endAll();
  expect([await states(), begun.length]).toEqual([{ done: 12 }, 12]);
});

it('finishes the other tasks of an exchange that is refused', async () => {
  const { queue, submit, states } = await rig(8);
  const { handler, endAll } = gate();
  void queue.work(handler, { concurrency: 4 });
  await settle();
  submit.mockResolvedValueOnce({ ok: false, code: 'LIMIT_EXCEEDED', data: { what: 'storage' } });
  await endAll();
  expect(await states()).toEqual({ done: 4, running: 4 });
});

it('a cancelled task frees its place in its group, and leaves the tasks that came with it alone', async () => {
  const { queue, states } = await rig(0);
  await queue.setLimits({ concurrency: 2 });
  await queue.add(['a', 'b', 'c'].map((key) => ({ key, input: 1 })));
  const { open, handler } = gate();
  void queue.work(handler, { concurrency: 8 });
  await settle();
  await queue.cancel('a');
  const before = await queue.get('b');
  open.get('a')?.();
  await settle();
  expect([[...open.keys()], await states()]).toEqual([['b', 'c'], { running: 2, cancelled: 1 }]);
  expect(await queue.get('b')).toEqual(before);
});

it('a handler that finishes its own task keeps its slot, and its context, to itself', async () => {
  const { queue, states } = await rig(3);
  const { open, handler, endAll } = gate();
  const context = new AsyncLocalStorage<string>();
  const seen: unknown[] = [];
  const work = async (task: Task): Promise<undefined> => {
    seen.push(context.getStore());
    await context.run('handler', () => task.finish());
    return handler(task);
  };
  void context.run('worker', () => queue.work(work));
  await settle();
  expect([open.size, await states()]).toEqual([1, { done: 1, ready: 2 }]);
  await endAll();
  expect(seen).toEqual(['worker', 'worker']);
});

it('renews the tasks that run long', async () => {
  const { queue, shared, states } = await rig(4);
  const { open, handler, endAll } = gate();
  const begun = vi.fn(handler);
  void queue.work(begun, { concurrency: 4 });
  for (let second = 0; second < 30; second++) {
    await shared.clock.advance(1_000);
    shared.tick();
    if (second === 1) open.get('t0')?.();
  }
  expect(begun.mock.calls.map(([task]) => task.signal.aborted)).toEqual([false, false, false, false]);
  await endAll();
  expect(await states()).toEqual({ done: 4 });
});

it('what ends the taking ends the work, once the running tasks have ended', async () => {
  const { queue, submit, states } = await rig(4);
  const { open, handler, endAll } = gate();
  const reason = new Error('no way');
  let isOver = false;
  const working = queue.work(handler, { concurrency: 2 }).finally(() => (isOver = true));
  const ended = expect(working).rejects.toBe(reason);
  await settle();
  submit.mockRejectedValueOnce(reason);
  open.get('t0')?.();
  await settle();
  expect(isOver).toBe(false);
  await endAll();
  await ended;
  expect(await states()).toEqual({ done: 2, ready: 2 });
});

it('a stop waits until the tasks that were on their way are free again', async () => {
  const { shared, node, states, over } = await rig(8);
  const tasks = new OrderedTasks(node);
  shared.fail(node.self, 'after', 'after', 'before', 'before');
  const working = tasks.tasks('q').work(() => expect.unreachable(), { concurrency: 8, signal: over.signal });
  await settle();
  over.abort();
  await working;
  const stopped = tasks.stop().then(states);
  await shared.clock.advance(900);
  expect(await stopped).toEqual({ ready: 8 });
});

it('frees the tasks of a take that was given up, however long the validators are away', async () => {
  const { shared, node, queue, states, over } = await rig(4);
  shared.fail(node.self, 'later', ...Array<'before'>(1_000).fill('before'));
  const working = queue.work(() => expect.unreachable(), { concurrency: 2, signal: over.signal });
  await settle();
  over.abort();
  await working;
  await shared.clock.advance(60_000);
  shared.runLate();
  shared.heal(node.self);
  expect(await states()).toEqual({ running: 1, ready: 3 });
  await shared.clock.advance(2_000);
  expect(await states()).toEqual({ ready: 4 });
});

it('gives thousands of results with one subscription, a few reads at a time, and a few reads each', async () => {
  const { shared, node, queue, over } = await rig(2_000);
  const subscribe = vi.spyOn(node.ordering, 'subscribe');
  const { query } = node.ordering;
  const reads = { open: 0, most: 0, all: 0 };
  vi.spyOn(node.ordering, 'query').mockImplementation((...given) => {
    reads.all += 1;
    reads.most = Math.max(reads.most, ++reads.open);
    return query(...given).finally(() => reads.open--);
  });
  const numbers = Array.from({ length: 2_000 }, (_, n) => n);
  const results = Promise.all([...numbers, 0].map((n) => new OrderedTasks(node).tasks('q').result(`t${n}`)));
  await settle();
  shared.undeafen(node.self, { gap: true });
  expect(subscribe).toHaveBeenCalledTimes(1);
  const working = queue.work(({ input }) => input, { concurrency: 8, signal: over.signal });
  expect(await results).toEqual([...numbers, 0]);
  expect(reads.most).toBe(64);
  expect(reads.all).toBeLessThan(5 * 2_000);
  over.abort();
  await working;
});
