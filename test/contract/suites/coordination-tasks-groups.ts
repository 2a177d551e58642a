/** The cases of the suite for task queues that are about groups, keys, pausing, questions and errors. */
import assert from 'node:assert/strict';
import { NonRetryableError } from '../../../src/base/thrown.ts';
import {
  type Cases,
  eventually,
  failure,
  generousMs,
  type MeshSubject,
  three,
  wrongFields,
} from '../../../src/conformance/suite.ts';
import type {
  QueueOptions,
  Task,
  TaskQueues,
  Tasks,
} from '../../../src/protocols/coordination/primitives/tasks/tasks.ts';

type Subject = MeshSubject<{ readonly coordination: TaskQueues }>;
type Queue = Tasks<unknown>;

/** Returns handles of one queue on two nodes. Only the first has the options. */
function queues(subject: Subject, options?: QueueOptions): [Queue, Queue] {
  const [one, two] = three(subject);
  return [one.coordination.tasks<unknown>('work', options), two.coordination.tasks<unknown>('work')];
}

export async function taken(tasks: Queue, options: Parameters<Tasks['take']>[0] = {}): Promise<Task<unknown>> {
  const task = await tasks.take({ timeoutMs: generousMs, ...options });
  return task ?? assert.fail('there was no task');
}

/** Takes every task that may begin now, and returns their keys. */
async function takeAll(tasks: Queue): Promise<string[]> {
  const task = await tasks.take({ wait: false });
  return task === undefined ? [] : [task.key, ...(await takeAll(tasks))];
}

/** The first letter of a key is its group, and `-` stands for none. */
const grouped = (...keys: readonly string[]) =>
  keys.map((key) => ({ key, input: 0, group: key.startsWith('-') ? undefined : key[0] }));

async function questionOf(tasks: Queue, key: string): Promise<string> {
  await eventually('it asks', async () => (await tasks.get(key))?.state === 'asking');
  return (await tasks.get(key))?.questionId ?? assert.fail('the question has no id');
}

const groupCases: Cases<Subject> = {
  'groups take turns, after tasks of a higher priority': async (subject) => {
    const [one, two] = queues(subject);
    await one.add(grouped('-1', '-2', '-3', 'a1', 'a2', 'a3', 'b1'));
    await one.add({ key: 'a4', input: 0, group: 'a', priority: 1 });
    assert.deepEqual(await takeAll(two), ['a4', '-1', 'b1', 'a1', '-2', 'a2', '-3', 'a3']);
    assert.equal((await two.get('b1'))?.group, 'b');
  },

  'a group runs only so many tasks at once, and a free slot wakes a worker': async (subject) => {
    const [one, two] = queues(subject, { perGroup: { concurrency: 2 } });
    await two.add(grouped('-1', '-2', '-3'));
    await one.add(grouped('a1', 'a2', 'a3', 'b1', 'b2', 'b3', 'b4'));
    await one.setLimits({ concurrency: 3 }, { group: 'b' });
    const first = await taken(two);
    assert.deepEqual([first.key, ...(await takeAll(two))].sort(), ['-1', '-2', 'a1', 'a2', 'b1', 'b2', 'b3']);
    const full = { waiting: 0, ready: 1, running: 2, limits: { concurrency: 2 }, heldBack: 'concurrency' };
    assert.deepEqual(await Array.fromAsync(two.groups()), [
      { ...full, group: undefined },
      { ...full, group: 'a' },
      { ...full, group: 'b', running: 3, limits: { concurrency: 3 } },
    ]);
    const next = taken(one);
    await first.finish();
    assert.equal((await next).key, '-3');
    await two.setLimits({});
    assert.deepEqual(await takeAll(two), ['a3']);
  },

  'with concurrency 1, a task that has begun is not overtaken': async (subject) => {
    const [one, two] = queues(subject, { perGroup: { concurrency: 1 } });
    await one.add([{ key: 'a1', input: 0, group: 'a', backoffMs: 200 }, ...grouped('a2')]);
    const first = await taken(two);
    await one.add({ key: 'urgent', input: 0, group: 'a', priority: 1 });
    await first.fail('not yet');
    for (const expected of ['a1', 'urgent', 'a2']) {
      const task = await taken(two);
      assert.deepEqual([task.key, task.group], [expected, 'a']);
      await task.finish();
    }
  },

  'a group begins tasks at its rate, also if it is empty in between': async (subject) => {
    const [one, two] = queues(subject, { perGroup: { requestsPerSecond: 1 / 3_600, burst: 2 } });
    for (const key of ['a1', 'a2']) {
      await one.add(grouped(key));
      await (await taken(two)).finish();
    }
    await one.add(grouped('a3', 'a4', 'b1'));
    assert.deepEqual(await takeAll(two), ['b1']);
    assert.equal((await Array.fromAsync(two.groups()))[0]?.heldBack, 'rate');
    await two.setLimits({ requestsPerSecond: 10, burst: 1 }, { group: 'a' });
    assert.deepEqual([(await taken(two)).key, (await taken(two)).key], ['a3', 'a4']);
  },

  'a cancelled task keeps its slot until its worker has stopped': async (subject) => {
    const [one, two] = queues(subject, { perGroup: { concurrency: 1 } });
    await one.add(grouped('a1', 'a2'));
    const task = await taken(two, { leaseMs: 3_600_000 });
    await one.cancel('a1');
    assert.deepEqual(await takeAll(one), []);
    await failure('GRANT_LOST', task.finish());
    assert.equal((await taken(one)).key, 'a2');
  },

  'a paused queue hands out nothing, also if it was empty': async (subject) => {
    const [one, two] = queues(subject);
    const status = async () => (await three(subject)[0].coordination.queues()).find(({ queue }) => queue === 'work');
    await one.pause();
    assert.equal((await status())?.paused, true);
    const waiting = taken(two);
    await one.add(grouped('-1', 'a1'));
    assert.deepEqual([await takeAll(one), (await status())?.tasks.ready], [[], 2]);
    await two.resume();
    const task = await waiting;
    assert.equal((await status())?.paused, undefined);
    await one.pause();
    await task.finish('done');
    assert.deepEqual([await one.result('-1'), await takeAll(one)], ['done', []]);
  },
};

const keyCases: Cases<Subject> = {
  'a task waits for its delay, and a delay is not mistaken for a time': async (subject) => {
    const [one, two] = queues(subject);
    await one.add([
      { key: 'late', input: 0, delayMs: 600_000 },
      { key: 'soon', input: 0, delayMs: 50 },
    ]);
    const { state, notBefore, addedAt = 0 } = (await two.get('late')) ?? {};
    assert.deepEqual([state, notBefore], ['waiting', addedAt + 600_000]);
    assert.equal((await taken(two)).key, 'soon');
    const wrong = await failure('INVALID_ARGUMENT', one.add({ input: 0, notBefore: 600_000 }));
    assert.match(wrong.message, /use delayMs/);
    await one.add([0, new Date(1), Date.now() - 1_000].map((time) => ({ input: 0, notBefore: time })));
    assert.equal((await takeAll(two)).length, 3);
  },

  'the key of a cancelled task starts a new task, which the old worker cannot end': async (subject) => {
    const [one, two] = queues(subject);
    await one.add({ key: 'a', input: 1 });
    const stale = await taken(two);
    await one.cancel('a');
    await one.add({ key: 'a', input: 2 });
    const task = await taken(two);
    await failure('GRANT_LOST', stale.finish('stale'));
    await task.finish(task.input as number);
    await one.add({ key: 'a', input: 2 });
    assert.deepEqual([await one.result('a'), await takeAll(two)], [2, []]);
    await failure('ALREADY_EXISTS', one.add({ key: 'a', input: 2, group: 'other' }));
  },

  'a replaced task runs with the newest input, never twice at once, and again after it has ended': async (subject) => {
    const [one, two] = queues(subject);
    const replace = (input: number, delayMs = 0) => one.add({ key: 'a', input, delayMs, replace: true });
    await replace(1, 600_000);
    await one.add({ key: 'b', input: 0, after: ['a'] });
    await replace(2);
    const first = await taken(two);
    for (const input of [3, 4]) await replace(input);
    assert.deepEqual([first.input, (await two.get('a'))?.replaced, await takeAll(two)], [2, true, []]);
    await first.finish('outdated');
    const second = await taken(two);
    assert.deepEqual([second.input, await takeAll(two)], [4, []]);
    await second.finish('new');
    assert.equal(await one.result('a'), 'new');
    await failure('ALREADY_EXISTS', replace(5), { reason: 'needed' });
    await (await taken(two)).finish();
    await replace(5);
    assert.equal((await taken(two)).input, 5);
  },

  'limits and options that make no sense are refused': async (subject) => {
    const [one] = queues(subject);
    assert.throws(() => queues(subject, { perGroup: { concurency: 1 } as never }), /Did you mean 'concurrency'/);
    const wrong = async (action: Promise<unknown>) => wrongFields(await failure('INVALID_ARGUMENT', action));
    assert.deepEqual(await wrong(one.setLimits({ concurrency: 0, burst: 0 })), ['burst', 'concurrency']);
    assert.deepEqual(await wrong(one.add({ input: 0, replace: true })), ['replace']);
    assert.deepEqual(await wrong(one.add({ key: 'a', input: 0, replace: true, after: ['b'] })), ['replace']);
    assert.deepEqual(await wrong(one.add({ input: 0, delayMs: 1, notBefore: 0 })), ['delayMs']);
    assert.deepEqual(await wrong(one.answer('a', 1, { question: 'Deploy?' })), ['question']);
  },
};

const askingCases: Cases<Subject> = {
  'a repeated question is a new one, and a second yes does not reach it': async (subject) => {
    const [one, two] = queues(subject);
    await one.add({ key: 'a', input: 0 });
    const task = await taken(one);
    const asked = task.askHuman('Run the tool?');
    const first = await questionOf(two, 'a');
    await queues(subject)[0].answer('a', 'yes');
    assert.equal(await asked, 'yes');
    const askedAgain = task.askHuman('Run the tool?');
    const second = await questionOf(two, 'a');
    assert.notEqual(second, first);
    assert.equal((await three(subject)[0].coordination.openQuestions())[0]?.id, second);
    for (const late of [
      () => one.answer('a', 'yes'),
      () => two.answer('a', 'yes'),
      () => two.answer('a', 'yes', { question: first }),
    ])
      await failure('CONFLICT', late, { questionId: second, question: 'Run the tool?' });
    await one.answer('a', 'no', { question: second });
    assert.equal(await askedAgain, 'no');
  },

  'a successor gets the answers since the last note in order, and a new attempt gets none': async (subject) => {
    const [one, two] = queues(subject);
    await one.add({ key: 'a', input: 0, backoffMs: 0 });
    const answered = async (task: Task<unknown>, answer: number): Promise<void> => {
      const asked = task.askHuman('Next?');
      await two.answer('a', answer, { question: await questionOf(two, 'a') });
      assert.equal(await asked, answer);
    };
    const first = await taken(one);
    await answered(first, 1);
    await first.progress('one is done');
    for (const answer of [2, 3]) await answered(first, answer);
    await first.giveBack();
    const second = await taken(two);
    assert.deepEqual([await second.askHuman('Next?'), await second.askHuman('Next?')], [2, 3]);
    await answered(second, 4);
    await second.fail('no luck');
    await answered(await taken(one), 5);
  },

  'a failure keeps its name, code, fields and causes, and a NonRetryableError is the last': async (subject) => {
    const [one, two] = queues(subject);
    await one.add({ key: 'a', input: 0 });
    const cause = Object.assign(new TypeError('certificate has expired'), { code: 'CERT', host: 'example.org' });
    await (await taken(two)).fail(new NonRetryableError('fetch failed', { cause }));
    const info = await one.get('a');
    assert.deepEqual([info?.state, info?.error, info?.failure?.cause?.code], ['failed', 'fetch failed', 'CERT']);
    const { cause: thrown } = await failure('HANDLER_FAILED', one.result('a'));
    assert.ok(thrown instanceof NonRetryableError && thrown.cause instanceof TypeError);
    assert.deepEqual({ ...thrown.cause }, { code: 'CERT', host: 'example.org' });
  },
};

export const casesOfGroups: Cases<Subject> = { ...groupCases, ...keyCases, ...askingCases };
