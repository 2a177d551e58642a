/** Conformance suite for task queues. */

import assert from 'node:assert/strict';
import { ignorePromise } from '../../../src/base/catching.ts';
import { QuorateError } from '../../../src/base/errors.ts';
import {
  type AgentNode,
  type Cases,
  eventually,
  failure,
  generousMs,
  type MeshSubject,
  numbers,
  suite,
  three,
  wrongFields,
} from '../../../src/conformance/suite.ts';
import type { Task, TaskInfo, TaskQueues, Tasks } from '../../../src/protocols/coordination/primitives/tasks/tasks.ts';
import { casesOfGroups, taken } from './coordination-tasks-groups.ts';

export interface TasksNode extends AgentNode {
  readonly coordination: TaskQueues;
}
type Subject = MeshSubject<TasksNode>;

const queues = <Result = unknown>(subject: Subject): Tasks<unknown, Result>[] =>
  three(subject).map(({ coordination }) => coordination.tasks<unknown, Result>('work'));

const keysOf = async (tasks: AsyncIterable<TaskInfo<unknown, unknown>>): Promise<string[]> =>
  (await Array.fromAsync(tasks)).map(({ key }) => key);

const takingCases: Cases<Subject> = {
  'each task runs once, and its result can be awaited': async (subject) => {
    const all = queues<number>(subject);
    const [first] = all as [Tasks<unknown, number>];
    const keys = await first.add(numbers(30).map((input) => ({ key: `n${input}`, input })));
    const stop = new AbortController();
    const done: unknown[] = [];
    const work = (task: Task<unknown, number>): number => {
      done.push(task.input);
      return 2 * (task.input as number);
    };
    const workers = all.map((tasks) => tasks.work(work, { concurrency: 3, signal: stop.signal }));
    assert.deepEqual(
      await Promise.all(keys.map((key) => first.result(key))),
      numbers(30).map((n) => 2 * n),
    );
    stop.abort();
    await Promise.all(workers);
    assert.deepEqual(
      (done as number[]).sort((a, b) => a - b),
      numbers(30),
    );
    assert.deepEqual((await keysOf(first.list({ state: 'done' }))).sort(), [...keys].sort());
  },

  'adding a key again has no effect, and is rejected with another input': async (subject) => {
    const [one, two] = queues(subject) as [Tasks<unknown>, Tasks<unknown>];
    assert.equal(await one.add({ key: 'a', input: 1 }), 'a');
    assert.deepEqual(await two.add([{ key: 'a', input: 1 }, { input: 3 }]).then(({ length }) => length), 2);
    assert.equal((await Array.fromAsync(one.list())).length, 2);
    await failure(
      'ALREADY_EXISTS',
      two.add([
        { key: 'b', input: 1 },
        { key: 'a', input: 2 },
      ]),
      { key: 'a' },
    );
    assert.deepEqual([(await one.get('a'))?.input, await one.get('b')], [1, undefined]);
    await one.add({ key: 'c', input: { x: 1, y: 2 } });
    assert.equal(await two.add({ key: 'c', input: { y: 2, x: 1 } }), 'c');
  },

  'tasks run after their dependencies, by priority and then in insertion order': async (subject) => {
    const [one, two] = queues(subject) as [Tasks<unknown>, Tasks<unknown>];
    await one.add([
      { key: 'a', input: 0 },
      { key: 'b', input: 0 },
      { key: 'last', input: 0, after: ['a', 'b'], priority: 9 },
      { key: 'urgent', input: 0, priority: 1 },
      { key: 'later', input: 0, notBefore: Date.now() + 3_600_000 },
    ]);
    for (const expected of ['urgent', 'a', 'b', 'last']) {
      const task = await taken(two);
      assert.equal(task.key, expected);
      assert.deepEqual((await one.get('last'))?.state, expected === 'last' ? 'running' : 'waiting');
      await task.finish();
    }
    assert.equal(await two.take({ wait: false }), undefined);
    await failure('NOT_FOUND', one.add({ input: 0, after: ['unheard of'] }), { key: 'unheard of' });
  },

  'a rate-limited task is retried later without using up an attempt': async (subject) => {
    const [one, two] = queues(subject) as [Tasks<unknown>, Tasks<unknown>];
    await one.add({ key: 'a', input: 0, attempts: 1, backoffMs: 0 });
    const refusals = [
      new QuorateError('RATE_LIMITED', 'The limit is used up.', { retryAfterMs: 20.5 }),
      new QuorateError('REJECTED', 'The limit is used up.', { reason: 'rate-limited', retryAfterMs: 20 }),
    ];
    for (const refusal of refusals) await (await taken(two)).finish(Promise.reject(refusal));
    const { error, failures } = (await one.get('a')) ?? {};
    assert.deepEqual([error, failures], ['The limit is used up.', 0]);
    await (await taken(two)).fail(refusals[0], { retry: false });
    assert.equal((await one.get('a'))?.state, 'failed');
  },

  'a worker waits until a task is available': async (subject) => {
    const [one, two, other] = queues(subject) as [Tasks<unknown>, Tasks<unknown>, Tasks<unknown>];
    // Long enough for the validators to reply on a busy machine.
    assert.equal(await one.take({ timeoutMs: 1_000 }), undefined);
    const waiting = [taken(two), taken(other)];
    await one.add([
      { key: 'a', input: 0 },
      { key: 'b', input: 0 },
    ]);
    const tasks = await Promise.all(waiting);
    assert.deepEqual(tasks.map(({ key }) => key).sort(), ['a', 'b']);
    const stop = new AbortController();
    const late = one.take({ signal: stop.signal, timeoutMs: generousMs });
    stop.abort(new Error('enough'));
    await assert.rejects(late, /enough/);
  },

  'only agents that meet the criteria take a task': async (subject) => {
    const [node, other] = three(subject);
    const tasks = node.coordination.tasks('work');
    await node.register('ada');
    await other.register('bo');
    const waiting = taken(other.coordination.tasks('work'), { as: 'bo' });
    await tasks.add([
      { key: 'for ada', input: 0, for: { id: 'ada' } },
      { key: 'for bo', input: 0, for: { id: 'bo' } },
    ]);
    assert.equal((await waiting).key, 'for bo');
    assert.equal(await tasks.take({ wait: false }), undefined);
    assert.equal((await taken(tasks, { as: 'ada' })).key, 'for ada');
    assert.equal((await tasks.get('for ada'))?.holder?.agent, 'ada');
    await failure('INVALID_CRITERIA', tasks.add({ input: 0, for: { nonsense: 1 } as never }));
  },
};

const holdingCases: Cases<Subject> = {
  'a failing task is retried until its attempts run out, and can be retried manually': async (subject) => {
    const [one, two] = queues(subject) as [Tasks<unknown>, Tasks<unknown>];
    await one.add({ key: 'a', input: 0, attempts: 2, backoffMs: 10 });
    const first = await taken(two);
    await first.fail(new Error('no such page'));
    const second = await taken(one);
    assert.deepEqual([second.key, second.failures, second.token > first.token], ['a', 1, true]);
    await failure('GRANT_LOST', first.progress(1));
    await second.fail(new Error('still none'));
    const { state, error, failures } = (await two.get('a')) ?? assert.fail('it is forgotten');
    assert.deepEqual([state, error, failures], ['failed', 'still none', 2]);
    assert.deepEqual(await keysOf(one.list({ state: 'failed' })), ['a']);
    await failure('HANDLER_FAILED', one.result('a'));
    assert.equal(await two.retry('a'), true);
    await failure('TIMED_OUT', one.result('a', { timeoutMs: 20 }));
    const third = await taken(one);
    await third.fail('useless', { retry: false });
    assert.equal((await two.get('a'))?.state, 'failed');
  },

  'retry takes a task away from a slow worker': async (subject) => {
    const [one, two] = queues(subject) as [Tasks<unknown>, Tasks<unknown>];
    await one.add({ key: 'a', input: 0 });
    const slow = await taken(one, { leaseMs: 3_600_000 });
    assert.equal(await two.retry('a'), true);
    const next = await taken(two);
    assert.deepEqual([next.key, next.token > slow.token], ['a', true]);
    await failure('GRANT_LOST', slow.finish());
    await next.finish();
    assert.equal(await two.retry('a'), false);
  },

  'the next worker receives the progress note': async (subject) => {
    const [one, two] = queues(subject) as [Tasks<unknown>, Tasks<unknown>];
    await one.add({ key: 'a', input: 0 });
    const first = await taken(one);
    await first.progress({ page: 7 });
    assert.deepEqual((await two.get('a'))?.note, { page: 7 });
    await first.giveBack();
    const second = await taken(two);
    assert.deepEqual([second.note, second.failures], [{ page: 7 }, 0]);
  },

  "a human's answer reaches the worker that asked, or its successor": async (subject) => {
    const [one, two] = queues(subject) as [Tasks<unknown>, Tasks<unknown>];
    await one.add({ key: 'a', input: 0 });
    const first = await taken(one);
    const asked = first.askHuman('Deploy?');
    await eventually('it asks', async () => (await two.get('a'))?.question === 'Deploy?');
    assert.deepEqual(await keysOf(two.list({ state: 'asking' })), ['a']);
    await two.answer('a', { yes: true });
    assert.deepEqual(await asked, { yes: true });
    await failure('NOT_FOUND', two.answer('a', 1));
    ignorePromise(first.askHuman('Now?')); // It ends when the task is given back.
    await eventually('it asks again', async () => (await two.get('a'))?.question === 'Now?');
    await first.giveBack();
    assert.equal(await two.take({ wait: false }), undefined);
    await two.answer('a', 'now');
    const second = await taken(two);
    assert.deepEqual([await second.askHuman('Deploy?'), await second.askHuman('Now?')], [{ yes: true }, 'now']);
  },

  'openQuestions lists a question even after its worker has stopped waiting': async (subject) => {
    const [{ coordination }] = three(subject);
    const others = coordination.tasks('other work');
    await others.add({ key: 'b', input: 0 });
    const task = await taken(others, { as: 'ada' });
    const cancelling = new AbortController();
    const asked = task.askHuman('Deploy?', { signal: cancelling.signal });
    const found = async () => (await coordination.openQuestions()).filter(({ queue }) => queue === others.name);
    await eventually('it asks', async () => (await found()).length === 1);
    cancelling.abort(new Error('too long'));
    await assert.rejects(asked, /too long/);
    const queued = (await coordination.queues()).find(({ queue }) => queue === others.name);
    assert.deepEqual([queued?.tasks.asking, queued?.tasks.ready], [1, 0]);
    const [question] = await found();
    assert.deepEqual([question?.key, question?.question, question?.holder?.agent], ['b', 'Deploy?', 'ada']);
    await others.answer('b', 'yes');
    assert.deepEqual(await found(), []);
    assert.equal(await task.askHuman('Deploy?'), 'yes');
  },

  'cancelling a task aborts its worker and cancels its dependents': async (subject) => {
    const [one, two] = queues(subject) as [Tasks<unknown>, Tasks<unknown>];
    await one.add([
      { key: 'a', input: 0 },
      { key: 'b', input: 0, after: ['a'] },
    ]);
    const task = await taken(one, { leaseMs: 400 });
    assert.equal(await two.cancel('a'), true);
    await eventually('its worker knows', () => task.signal.aborted);
    await failure('GRANT_LOST', task.finish());
    assert.equal((await two.get('b'))?.state, 'cancelled');
    assert.equal(await two.cancel('a'), false);
  },
};

const loopCases: Cases<Subject> = {
  'the end of the loop body finishes a task, and an error fails it': async (subject) => {
    const [tasks] = queues(subject) as [Tasks<unknown>];
    await tasks.add(['a', 'b', 'c'].map((key) => ({ key, input: 0, attempts: 1 })));
    const loop = async (): Promise<void> => {
      for await (const task of tasks.worker()) if (task.key === 'b') throw new Error('out');
    };
    await assert.rejects(loop(), /out/);
    const states = await Promise.all(['a', 'b', 'c'].map(async (key) => (await tasks.get(key))?.state));
    assert.deepEqual(states, ['done', 'failed', 'ready']);
  },

  'a loop processes several tasks at once if it does not await them': async (subject) => {
    const [tasks] = queues<string>(subject) as [Tasks<unknown, string>];
    const keys = await tasks.add(numbers(4).map((input) => ({ input })));
    const stop = new AbortController();
    const all = Promise.withResolvers<string>();
    let open = 0;
    const loop = async (): Promise<void> => {
      for await (const task of tasks.worker({ concurrency: 4, signal: stop.signal })) {
        if (++open === 4) all.resolve('together');
        void task.finish(all.promise);
      }
    };
    const ended = loop();
    assert.deepEqual(await Promise.all(keys.map((key) => tasks.result(key))), Array(4).fill('together'));
    stop.abort();
    await ended;
  },

  'a watch yields every task, and then each change': async (subject) => {
    const [one, two] = queues(subject) as [Tasks<unknown>, Tasks<unknown>];
    await one.add({ key: 'a', input: 0 });
    const stop = new AbortController();
    const watch = two.watch({ signal: stop.signal })[Symbol.asyncIterator]();
    const next = async (): Promise<unknown> => {
      const { value } = await watch.next();
      return value && [value.key, value.state];
    };
    assert.deepEqual(await next(), ['a', 'ready']);
    const task = await taken(one);
    assert.deepEqual(await next(), ['a', 'running']);
    await task.finish();
    assert.deepEqual(await next(), ['a', 'done']);
    const end = next();
    stop.abort();
    assert.equal(await end, undefined);
  },

  'errors name the invalid arguments, and nothing changes': async (subject) => {
    const [tasks] = queues(subject) as [Tasks<unknown>];
    const wrong = await failure('INVALID_ARGUMENT', tasks.add({ input: 0, key: '', attempts: 0 }));
    assert.deepEqual(wrongFields(wrong), ['attempts', 'key']);
    await failure('INVALID_ARGUMENT', tasks.add({ input: 0, prioriti: 1 } as never));
    await failure('INVALID_ARGUMENT', tasks.take({ leaseMs: 3_600_001 }));
    await failure('PAYLOAD_TOO_LARGE', tasks.add({ input: new Uint8Array(64 * 2 ** 20 + 1) }));
    assert.throws(() => three(subject)[0].coordination.tasks('work', { keepDoneMs: -1 }), { code: 'INVALID_ARGUMENT' });
    assert.deepEqual(await keysOf(tasks.list()), []);
  },
};

/** Text of this many characters that has no repeating part. */
const long = (length: number, seed: string): string =>
  Array.from({ length: length / 10 }, (_, n) => `${seed}${String(n).padStart(9, '0')}`).join('');

const keepingCases: Cases<Subject> = {
  'large inputs and results reach workers, dependents and readers': async (subject) => {
    const [one, two, third] = queues(subject) as [Tasks<unknown>, Tasks<unknown>, Tasks<unknown>];
    const [input, result] = [long(300_000, 'i'), long(200_000, 'r')];
    const added = [
      { key: 'a', input },
      { key: 'b', input: 'small', after: ['a'] },
    ];
    await one.add(added);
    await two.add(added);
    await failure('ALREADY_EXISTS', one.add({ key: 'a', input: result }));
    const first = await taken(two);
    assert.ok(first.input === input, 'the worker has another input');
    await first.finish(result);
    const second = await taken(third);
    assert.ok((await third.result('a')) === result, 'the dependent reads another result');
    await second.finish();
    const [listed] = await Array.fromAsync(one.list());
    const watch = one.watch()[Symbol.asyncIterator]();
    for (const info of [await one.get('a'), listed, (await watch.next()).value])
      assert.ok(info.input === input && info.result === result, 'a reader has another input or result');
    await watch.return?.();
    const brief = await Array.fromAsync(one.list({ largeValues: false }));
    assert.deepEqual(
      brief.map((task) => [task.input, task.omittedBytes]),
      [
        [undefined, 500_010],
        ['small', undefined],
      ],
    );
  },

  'a queue keeps its ended tasks for the time that it chose': async (subject) => {
    const [node] = three(subject);
    const tasks = node.coordination.tasks<unknown>('work', { keepDoneMs: 0, keepFailedMs: Number.POSITIVE_INFINITY });
    await tasks.add(['fails', 'ends', 'stays'].map((key) => ({ key, input: 0 })));
    const [, other] = queues(subject) as [Tasks<unknown>, Tasks<unknown>];
    await (await taken(other)).fail('no', { retry: false });
    await (await taken(other)).finish();
    await eventually('the done task is removed', async () => (await other.get('ends')) === undefined);
    assert.deepEqual(await keysOf(other.list()), ['stays', 'fails']);
  },

  'ended tasks can be deleted, unless an open task needs their result': async (subject) => {
    const [tasks, other] = queues(subject) as [Tasks<unknown>, Tasks<unknown>];
    await tasks.add(['needed', 'done', 'failed'].map((key) => ({ key, input: 0 })));
    await tasks.add({ key: 'open', input: 0, after: ['needed'] });
    for (const _ of numbers(2)) await (await taken(other)).finish();
    await (await taken(other)).fail('no', { retry: false });
    const deleted = await Promise.all(['needed', 'done', 'open', 'unknown'].map((key) => other.delete(key)));
    assert.deepEqual(deleted, [false, true, false, false]);
    await tasks.add(numbers(120).map((input) => ({ input, after: ['failed'] })));
    assert.equal(await other.deleteEnded({ state: 'cancelled' }), 0);
    assert.equal(await other.deleteEnded(), 121);
    assert.deepEqual(await keysOf(tasks.list()), ['needed', 'open']);
  },
};

export const tasksConformance = suite<Subject>({
  ...takingCases,
  ...holdingCases,
  ...loopCases,
  ...keepingCases,
  ...casesOfGroups,
});
