/** Handles whose replies get lost, whose processes die, and whose handlers fail for reasons that are not theirs. */
import { describe, expect, it } from 'vitest';
import { encodePayload } from '../../../../../src/base/encoding/codec.ts';
import { QuorateError } from '../../../../../src/base/errors.ts';
import { OrderedTasks } from '../../../../../src/protocols/coordination/primitives/tasks/ordered-tasks.ts';
import { TasksReducer } from '../../../../../src/protocols/coordination/primitives/tasks/reducer.ts';
import type { Task } from '../../../../../src/protocols/coordination/primitives/tasks/tasks.ts';
import { graceMs } from '../../../../../src/protocols/store/client/suspects.ts';
import { SharedOrder, settle } from '../../../store/local-store.ts';

function mesh(shared = new SharedOrder([new TasksReducer()])) {
  const join = () => {
    const store = shared.node();
    const tasks = new OrderedTasks(store);
    return { store, tasks, queue: tasks.tasks('q') };
  };
  const first = join();
  const pass = async (ms: number): Promise<void> => {
    await shared.clock.advance(ms);
    shared.tick();
    await settle();
  };
  /** Reports the end of a node's process. */
  const kill = ({ store }: typeof first): void =>
    void shared.apply(encodePayload({ kind: 'lost', node: store.self, epoch: store.epoch }, 999), first.store.self);
  return { ...first, shared, join, pass, kill, take: async () => (await first.queue.take({ wait: false })) as Task };
}

describe('an add whose reply was lost', () => {
  it('does not revive a task that was cancelled meanwhile', async () => {
    const { shared, queue, join, pass } = mesh();
    const sender = join();
    shared.fail(sender.store.self, 'after');
    const added = sender.queue.add({ key: 'a', input: 1 });
    await settle();
    await queue.cancel('a');
    await queue.add({ key: 'a', input: 2 });
    expect([await queue.cancel('a'), await queue.delete('a')]).toEqual([true, true]);
    await pass(1_000);
    expect([await added, await queue.get('a')]).toEqual(['a', undefined]);
  });

  it('neither undoes a later replace, nor runs the work again', async () => {
    const { shared, queue, join, pass, take } = mesh();
    const sender = join();
    shared.fail(sender.store.self, 'after');
    const added = sender.queue.add({ key: 'a', input: 1, replace: true });
    await settle();
    await queue.add({ key: 'a', input: 2, replace: true });
    await (await take()).finish();
    await pass(1_000);
    await added;
    expect(await queue.get('a')).toMatchObject({ state: 'done', input: 2 });
  });
});

it('a limit outside of perGroup is refused', () => {
  const { tasks } = mesh();
  tasks.tasks('q', { keepDoneMs: 1, perGroup: {} });
  expect(() => tasks.tasks('q', { concurrency: 1 } as never)).toThrow(/no option 'concurrency'.*perGroup/);
});

it('tasks are added in the order of the calls, whatever each has to ask first', async () => {
  const { tasks, queue } = mesh();
  const limited = tasks.tasks('q', { perGroup: { concurrency: 9 } });
  await Promise.all([limited.add({ key: 'a', input: 0 }), queue.add({ key: 'b', input: 1 }), queue.add({ input: 2 })]);
  expect((await Array.fromAsync(queue.list())).map(({ input }) => input)).toEqual([0, 1, 2]);
});

it('the input that replaced a running task outlives the worker', async () => {
  const { queue, join, kill, take } = mesh();
  const worker = join();
  await queue.add({ key: 'a', input: 1, maxLosses: 1 });
  await worker.queue.take();
  await queue.add({ key: 'a', input: 'x'.repeat(40_000), replace: true });
  kill(worker);
  expect((await take()).input).toHaveLength(40_000);
});

describe('questions', () => {
  it('by key, an answer reaches a later question only from a handle that has read it', async () => {
    const { tasks, queue, take } = mesh();
    await queue.add({ key: 'a', input: 0 });
    const task = await take();
    const asked = task.askHuman('Read a file?').then(() => task.askHuman('Drop the table?'));
    await settle();
    const [ada, bob] = [tasks.tasks('q'), tasks.tasks('q')];
    for (const person of [ada, bob]) await person.get('a');
    await ada.answer('a', 'yes');
    await settle();
    for (const person of [ada, bob, queue]) await expect(person.answer('a', 'yes')).rejects.toThrow(/its id, q\d+/);
    await Array.fromAsync(bob.list());
    await bob.answer('a', 'no');
    expect(await asked).toBe('no');
  });

  it('the first question of a replaced task is not the first under its key', async () => {
    const { queue, take } = mesh();
    for (const input of [1, 2]) {
      await queue.add({ key: 'a', input, replace: true });
      const task = await take();
      task.askHuman('Pay?').catch(() => undefined);
      await settle();
      await task.giveBack();
    }
    await expect(queue.answer('a', 'yes')).rejects.toMatchObject({ code: 'CONFLICT' });
  });

  it('a loop asks a thousand times, and any number with notes', { tags: ['large'] }, async () => {
    const { queue, take } = mesh();
    await queue.add({ key: 'a', input: 0 });
    const task = await take();
    const round = async (n: number): Promise<void> => {
      const asked = task.askHuman('Next?');
      await settle();
      await queue.answer('a', n, { question: (await queue.get('a'))?.questionId });
      expect(await asked).toBe(n);
    };
    for (let n = 0; n < 1_000; n++) await round(n);
    await expect(task.askHuman('Next?')).rejects.toThrow('1000 answers of one task since its last progress note');
    await task.progress(1_000);
    await round(1_000);
  });

  it('a note that arrives after a later one is dropped', async () => {
    const { shared, store, queue, take, pass } = mesh();
    await queue.add({ key: 'a', input: 0 });
    const task = await take();
    shared.fail(store.self, 'later');
    const early = task.progress('before');
    const asked = task.askHuman('Next?');
    await settle();
    await queue.answer('a', 'yes');
    await asked;
    await task.progress('after');
    await pass(1_000);
    await early;
    expect((await queue.get('a'))?.note).toBe('after');
  });
});

describe('suspects', () => {
  /** Each has lost a worker, and may lose one more. So each runs alone. */
  async function suspects(...keys: string[]) {
    const all = mesh();
    await all.queue.add(keys.map((key) => ({ key, input: 0, maxLosses: 2 })));
    const first = all.join();
    for (const _ of keys) await first.queue.take();
    all.kill(first);
    const states = () => Promise.all(keys.map(async (key) => (await all.queue.get(key))?.state));
    return { ...all, states, worker: all.join() };
  }

  it('only the one that had begun is blamed', async () => {
    const { worker, kill, states } = await suspects('a', 'b');
    await worker.queue.take();
    worker.queue.take().catch(() => undefined);
    await settle();
    expect(await states()).toEqual(['running', 'running']);
    kill(worker);
    expect(await states()).toEqual(['failed', 'ready']);
  });

  it('one that must wait leaves its worker to other tasks', async () => {
    const { queue, worker, pass } = await suspects('a', 'b');
    await queue.add({ key: 'fresh', input: 0 });
    const [begun, first] = [[] as string[], Promise.withResolvers<void>()];
    const handler = ({ key }: Task) => (begun.push(key) === 1 ? first.promise.then(() => 1) : 1);
    void worker.queue.work(handler, { concurrency: 2 });
    await pass(500);
    expect(begun).toEqual(['a', 'fresh']);
    first.resolve();
    await pass(1_000);
    expect(begun).toEqual(['a', 'fresh', 'b']);
  });

  it('one that ends its process just after it has asked a human is blamed', async () => {
    const { worker, kill, states, pass } = await suspects('a');
    (await worker.queue.take())?.askHuman('Go?').catch(String);
    await settle();
    await pass(graceMs / 2);
    kill(worker);
    expect(await states()).toEqual(['failed']);
  });

  it('one that waits for a human lets another run, is not blamed for it, and goes on after it', async () => {
    for (const dies of [true, false]) {
      const { queue, worker, kill, states, pass } = await suspects('a', 'b');
      const answers: unknown[] = [];
      (await worker.queue.take())?.askHuman('Go?').then((answer) => answers.push(answer), String);
      await settle();
      await pass(graceMs);
      const other = await worker.queue.take();
      await queue.answer('a', 'yes');
      await settle();
      expect(answers).toEqual([]);
      if (dies) kill(worker);
      else await other?.finish().then(settle);
      expect([await states(), answers]).toEqual(dies ? [['ready', 'failed'], []] : [['running', 'done'], ['yes']]);
    }
  });
});

describe('an attempt', () => {
  const noQuorum = new QuorateError('NO_QUORUM', 'No quorum.');
  it.each([
    ['no quorum', noQuorum, 'waiting'],
    ['no quorum, wrapped', new Error('Cannot save.', { cause: noQuorum }), 'waiting'],
    ['a command without a reply', new QuorateError('UNKNOWN_OUTCOME', 'No reply.'), 'waiting'],
    ['a call without a reply', new QuorateError('UNKNOWN_OUTCOME', 'No reply.', { agent: 'a' }), 'failed'],
    ['a stored failure', new QuorateError('HANDLER_FAILED', 'It failed.', { key: 'b' }, { cause: noQuorum }), 'failed'],
    ['another mesh that has stopped', new QuorateError('STOPPED', 'Stopped.'), 'failed'],
  ])('that fails with %s', async (_, error, state) => {
    const { queue, take } = mesh();
    await queue.add({ key: 'a', input: 0, attempts: 1 });
    await (await take()).fail(error);
    expect(await queue.get('a')).toMatchObject({ state, failures: Number(state === 'failed') });
  });

  it('is not used up by the stop of its own mesh', async () => {
    const { tasks, queue, take } = mesh();
    await queue.add({ key: 'a', input: 0, attempts: 1 });
    const task = await take();
    void tasks.drain();
    await task.fail(await queue.take().catch((error) => error));
    expect(await queue.get('a')).toMatchObject({ state: 'waiting', failures: 0, failure: { code: 'STOPPED' } });
  });

  it('is not used up by a lease that ended while the process stood still', async () => {
    const { shared, queue, take, pass } = mesh();
    await queue.add({ key: 'a', input: 0, attempts: 1 });
    const task = await take();
    shared.clock.sleep(9_500);
    await expect(task.fail(task.signal.reason)).rejects.toMatchObject({ code: 'GRANT_LOST' });
    await pass(1_000);
    expect(await queue.get('a')).toMatchObject({ state: 'ready', failures: 0 });
  });
});

it('hastening ends only the pause after a failure', async () => {
  const { store, queue, take } = mesh();
  const hasten = (key: string) => store.client.submit({ kind: 'tasks.hasten', queue: 'q', key });
  await queue.add({ key: 'failing', input: 1, backoffMs: 3_600_000 });
  await queue.add({ key: 'delayed', input: 1, delayMs: 3_600_000 });
  await (await take()).fail(new Error('broken'));
  expect([await hasten('delayed'), await hasten('failing')]).toMatchObject([{ value: false }, { value: true }]);
  expect(await take()).toMatchObject({ key: 'failing', failures: 0 });
  expect([await hasten('failing'), await hasten('unknown')]).toMatchObject([{ value: false }, { value: false }]);
  expect(await queue.take({ wait: false })).toBeUndefined();
});
