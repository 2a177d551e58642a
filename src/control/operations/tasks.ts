/** Operations on task queues. */

import * as v from 'valibot';
import { isQuorateError, QuorateError } from '../../base/errors.ts';
import { printable } from '../../base/reporting/printable.ts';
import { explainThrown } from '../../base/thrown.ts';
import type { Value } from '../../base/value.ts';
import type { Mesh } from '../../node/mesh.ts';
import { addingTask, onTasks } from '../access/owned-work.ts';
import {
  argument,
  flag,
  json,
  type Kind,
  names,
  oneOf,
  option,
  text,
  timeout,
  wholeFrom,
  wordsOrLines,
} from '../field.ts';
import { plainValue, preview } from '../json.ts';
import { needs, type Operation, operation, type Reader } from '../operation.ts';
import { answerTo } from '../overview/actions.ts';
import { errorLines } from '../overview/excerpts.ts';
import { limitsInWords } from '../overview/words.ts';
import * as replies from '../replies.ts';
import { ago, paint, plural, table } from '../text.ts';
import { HeldByClients } from './held.ts';
import { collect, limit, maxListed, omitted, tooLong } from './listing.ts';
import { queue, queues } from './queues.ts';
import { labelled } from './runs.ts';
import { sameScope } from './scope.ts';

type Info = NonNullable<Awaited<ReturnType<ReturnType<Mesh['coordination']['tasks']>['get']>>>;
type Queue = Awaited<ReturnType<Mesh['coordination']['queues']>>[number];
type Listed = readonly Info[] | readonly Queue[];
type Task = NonNullable<Awaited<ReturnType<ReturnType<Mesh['coordination']['tasks']>['take']>>>;

const key = argument('<key>', 'the key of the task', text);
const timeoutMs = timeout();

/** How a new task is handled. */
const handling = {
  priority: option('--priority <n>', 'tasks with a higher priority are taken first (default 0)', wholeFrom()),
  after: option('--after <keys>', 'tasks that must finish first: a,b,c', names),
  group: option(
    '--group <name>',
    "the task's group, such as a tenant; groups take turns, and each has its own limits",
    text,
  ),
  delayMs: option('--delay <ms>', 'how long it waits before a worker may take it', wholeFrom(0)),
  attempts: option('--attempts <n>', 'maximum number of attempts, including the first (default 5)', wholeFrom(1)),
  backoffMs: option(
    '--backoff <ms>',
    'the delay before the first retry, which doubles each time (default 1000)',
    wholeFrom(0),
  ),
};

const keyedInputs: Kind<readonly { readonly key: string; readonly input: Exclude<Value, undefined> }[]> = {
  schema: v.array(v.strictObject({ key: text.schema, input: json.schema })),
  parse: json.parse,
};

/** Giving back a task that has already ended has no effect. */
const heldTasks = new HeldByClients<Task>((task) => task.giveBack());

export const tasks: readonly Operation[] = [
  operation({
    name: 'tasks take',
    access: 'local',
    summary: 'hold the next task of a queue; no answer when there is none in time',
    input: {
      queue,
      as: option('--as <agent>', 'who works on it', text),
      timeoutMs,
      wait: option('--no-wait', 'only if there is one now', flag),
    },
    async *run(mesh, { queue: name, ...options }, { signal }) {
      const task = await mesh.coordination.tasks(name).take({ ...options, signal });
      if (task === undefined) return;
      const { key: taken, token, input, group, note, failures } = task;
      yield* heldTasks.hold(mesh, taken, task, { key: taken, token, input, group, note, failures }, signal);
    },
  }),
  operation({
    name: 'tasks update',
    access: 'local',
    summary: 'what the client that holds a task says of it; a question is answered',
    input: {
      key,
      token: argument('<token>', 'that the task was taken with', wholeFrom(1)),
      action: argument('<action>', '', oneOf('progress', 'finish', 'fail', 'giveBack', 'askHuman')),
      said: argument('[said]', 'the note, result, error or question', json),
    },
    async run(mesh, { key: wanted, token, action, said }, { signal }) {
      const task = heldTasks.get(mesh, wanted, token);
      if (action === 'progress') return task.progress(said);
      if (action === 'askHuman') return task.askHuman(plainValue(said), { signal });
      // Save the note first. If it is rejected, the client keeps the task and can retry with a shorter one.
      if (action === 'giveBack' && said !== undefined) await task.progress(said);
      return heldTasks.takeOut(mesh, wanted, token)[action](said);
    },
  }),
  operation({
    name: 'tasks questions',
    access: needs('manage', 'tasks'),
    reply: replies.list(replies.taskQuestion),
    isReading: true,
    summary: 'list the open questions of tasks in all queues',
    input: { timeoutMs },
    run: (mesh, options, { signal }) => mesh.coordination.openQuestions({ ...options, signal }),
    text(found, { nameOf }, asked) {
      if (found.length === 0) return `${paint.dim('No task has an open question.')}\n`;
      const blocks = found.map(({ queue: name, key: of, id, holder, changedAt, question }) => {
        const by = holder === undefined ? '' : `, held by ${holder.agent ?? nameOf(holder.node)}`;
        const command = answerTo(name, of, id).command + sameScope(asked);
        return `${paint.bold(of)} of ${name}${by}, asks for ${ago(changedAt, Date.now())}: ${question}\n  ${paint.dim(command)}\n`;
      });
      return blocks.join('');
    },
  }),
  operation({
    name: 'tasks list',
    help: `
Values above 32 KiB are shown only by their size. Use 'tasks get' to read one.

You can leave out the word 'list', unless the queue is named like a command.`,
    access: needs('manage', 'tasks', 'queue'),
    reply: replies.queuesOrTasks,
    isReading: true,
    summary: 'list the queues, or the tasks of one queue with their workers (most recently changed last)',
    isDefault: true,
    input: {
      queue: argument('[queue]', 'the name of the queue', text),
      state: option(
        '--state <state>',
        'only waiting, ready, running, asking (a human), done, failed or cancelled',
        oneOf('waiting', 'ready', 'running', 'asking', 'done', 'failed', 'cancelled'),
      ),
      limit,
      timeoutMs,
    },
    async run({ coordination }, { queue: name, state, limit: most, timeoutMs: within }, { signal }): Promise<Listed> {
      const waitOptions = { timeoutMs: within, signal };
      if (name === undefined) return coordination.queues(waitOptions);
      const listed = coordination.tasks(name);
      if (most === undefined) {
        const found = (await coordination.queues(waitOptions)).find((one) => one.queue === listed.name);
        const counts = Object.entries(found?.tasks ?? {}).filter(([of]) => of === (state ?? of));
        if (counts.reduce((sum, [, count]) => sum + count, 0) > maxListed) throw tooLong('--state');
      }
      const all = listed.list({ state, largeValues: false, ...waitOptions });
      return collect(all, { limit: most, values: ['input', 'result', 'note'], narrowing: '--state' });
    },
    text: describe,
    outcome: (found, { queue: name }) => (name !== undefined && found.length === 0 ? 'noMatch' : undefined),
  }),
  operation({
    name: 'tasks get',
    access: { ...onTasks('read', 'key'), hidden: ['holder', 'error', 'failure'] },
    reply: replies.task,
    isReading: true,
    summary: 'print a task with its whole input and result; exit code 4 if it does not exist',
    input: { queue, key, timeoutMs },
    run: async (mesh, { queue: name, key: wanted, ...options }, { signal }) =>
      (await mesh.coordination.tasks(name).get(wanted, { ...options, signal })) ?? missing(name, wanted),
    text({ key: of, state, group, input, note, question, questionId, error, failure, result }, _, asked) {
      const answer = question && answerTo(asked.queue, of, questionId).command + sameScope(asked);
      const whole = failure === undefined ? error : errorLines(failure).join(`\n${' '.repeat(9)}`);
      return labelled({ state, group, input, note, question, answer, error: whole, result });
    },
  }),
  operation({
    name: 'tasks add',
    // For the outbox of a member that has become a site.
    acrossLinks: ['queue', 'input', 'key', 'replace', ...Object.keys(handling)],
    access: {
      ...addingTask,
      help: '`add` on `tasks` for `queue`, or `manage` if `group`, `priority`, `attempts` or `backoffMs` is given',
    },
    reply: replies.text,
    repeatable: (task, id) => (task.replace ? undefined : { key: id, ...task }),
    summary: 'add a task, and print its key',
    largeField: 'input',
    input: {
      queue,
      input: argument('<input>', 'the input for the worker: JSON, or plain text', json),
      key: option(
        '--key <key>',
        'the key of the task (default: random); an existing key is not added again, and is an error if the input differs',
        text,
      ),
      ...handling,
      replace: option('--replace', 'replace the task with this key; with --delay, this debounces', flag),
      timeoutMs,
    },
    run: (mesh, { queue: name, timeoutMs: within, ...task }, { signal, client }) =>
      mesh.coordination.tasks(name).add({ ...task, subject: client?.subject }, { timeoutMs: within, signal }),
    text: (added) => `${added}\n`,
  }),
  operation({
    name: 'tasks add-all',
    access: 'local',
    summary: 'add tasks in order, each under its key',
    input: { queue, tasks: argument('<tasks>', 'the key and input of each', keyedInputs), ...handling, timeoutMs },
    async run(mesh, { queue: name, tasks: given, timeoutMs: within, ...shared }, { signal, client }) {
      const all = given.map((task) => ({ ...shared, ...task, subject: client?.subject }));
      await mesh.coordination.tasks(name).add(all, { timeoutMs: within, signal });
    },
  }),
  operation({
    name: 'tasks retry',
    access: needs('manage', 'tasks', 'queue'),
    reply: replies.nothing,
    summary: 'retry a task that failed all its attempts, or take a task away from its worker',
    input: { queue, key, timeoutMs },
    async run(mesh, { queue: name, key: wanted, ...options }, { signal }) {
      if (await mesh.coordination.tasks(name).retry(wanted, { ...options, signal })) return;
      throw new QuorateError('NOT_FOUND', `No task '${wanted}' in '${name}' has failed or is being worked on.`, {
        key: wanted,
      });
    },
    text: () => 'The next worker takes it.\n',
  }),
  operation({
    name: 'tasks cancel',
    access: onTasks('cancel', 'keys'),
    reply: replies.nothing,
    summary: 'cancel tasks, and the tasks that depend on them',
    input: { queue, keys: argument('<keys...>', 'the keys of the tasks', wordsOrLines), timeoutMs },
    async run(mesh, { queue: name, keys, ...options }, { signal }) {
      const tasks = mesh.coordination.tasks(name);
      await changeEach(name, keys, (one) => tasks.cancel(one, { ...options, signal }), ['Cancelled', 'is open']);
    },
    text: () => 'cancelled\n',
  }),
  operation({
    name: 'tasks delete',
    access: needs('manage', 'tasks', 'queue'),
    reply: replies.deleted,
    summary: 'delete tasks that have ended, and free their space and their keys',
    help: `
A task that is added again under a freed key runs again. Deleting a failed task
cancels those that depend on it. A result that an open task needs is kept.`,
    input: {
      queue,
      keys: argument('[keys...]', 'the keys of the tasks', wordsOrLines),
      ended: option('--ended', 'all done, failed and cancelled tasks', flag),
      state: option(
        '--state <state>',
        'all done, all failed or all cancelled tasks',
        oneOf('done', 'failed', 'cancelled'),
      ),
      timeoutMs,
    },
    check({ keys = [], ended = false, state }) {
      if (keys.length > 0 !== (ended || state !== undefined)) return;
      throw new QuorateError('INVALID_ARGUMENT', 'Give either the keys of tasks, or --ended or --state.');
    },
    async run(mesh, { queue: name, keys = [], state, timeoutMs: within }, { signal }) {
      const [tasks, waitOptions] = [mesh.coordination.tasks(name), { timeoutMs: within, signal }];
      if (keys.length === 0) return { deleted: await tasks.deleteEnded({ state, ...waitOptions }) };
      const wanted = 'has ended and is needed by no open task';
      await changeEach(name, keys, (one) => tasks.delete(one, waitOptions), ['Deleted', wanted]);
      return { deleted: keys.length };
    },
    text: ({ deleted }) => `${plural(deleted, 'task')} deleted\n`,
  }),
  operation({
    name: 'tasks answer',
    help: `
'quorate tasks questions' prints this command for each open question. It
includes the id, so a late answer never reaches the next question.`,
    access: onTasks('approve', 'key'),
    reply: replies.nothing,
    summary: 'answer the question of a task that waits for a human',
    input: {
      queue,
      key,
      answer: argument('<answer>', 'JSON, or plain text', json),
      question: option(
        '--question <id>',
        "the id of the question; required unless it is the task's first question",
        text,
      ),
      timeoutMs,
    },
    async run(mesh, { queue: name, key: wanted, answer, question, ...options }, { signal, scope }) {
      try {
        await mesh.coordination.tasks(name).answer(wanted, answer, { question, ...options, signal });
      } catch (error) {
        if (!isQuorateError(error, 'CONFLICT')) throw error;
        throw withCommand(error, name, wanted, sameScope({ scope }));
      }
    },
    text: () => 'answered\n',
  }),
  ...queues,
];

/** Rewords the refusal of an answer, with the question that is open now and the command that answers it. */
function withCommand(refusal: QuorateError, name: string, wanted: string, scope: string): QuorateError {
  const { question, questionId } = refusal.data;
  const { command } = answerTo(name, wanted, String(questionId));
  const message = `Nothing was answered: task '${wanted}' has asked again, and you may have meant an earlier question. Now it asks: ${printable(String(question))}\nTo answer that: ${command}${scope}`;
  return new QuorateError(refusal.code, message, refusal.data);
}

/** Says what a command has done, although it fails for some of its keys. */
function missing(name: string, key: string): never {
  throw notFound(name, [key], 'exists');
}

const notFound = (name: string, keys: readonly string[], state: string): QuorateError =>
  new QuorateError('NOT_FOUND', `No task '${keys.join("', '")}' in '${name}' ${state}.`, { keys });

/** Tries every key, also after a failure. `change` resolves with false for a task that is not in the `wanted` state. */
async function changeEach(
  name: string,
  keys: readonly string[],
  change: (key: string) => Promise<boolean>,
  [done, wanted]: readonly [done: string, wanted: string],
): Promise<void> {
  const results = await Promise.allSettled(keys.map(change));
  const unchanged = keys.filter((_, at) => Reflect.get(results[at] as object, 'value') !== true);
  if (unchanged.length === 0) return;
  const errors: unknown[] = results.flatMap((result) => (result.status === 'rejected' ? [result.reason] : []));
  const error =
    errors.find((one) => isQuorateError(one, 'UNKNOWN_OUTCOME')) ?? errors[0] ?? notFound(name, unchanged, wanted);
  const changed = keys.length - unchanged.length;
  if (changed === 0 || !isQuorateError(error)) throw error;
  throw new QuorateError(error.code, `${error.message} ${done} ${plural(changed, 'other task')}.`, {
    ...error.data,
    changed,
  });
}

function describe(all: Listed, { nameOf }: Reader, { queue: name }: { readonly queue?: string }): string {
  if (all.length === 0) {
    const none = name === undefined ? 'No queue has tasks.' : `There is no such task in '${name}'.`;
    return `${paint.dim(name === undefined ? none : `${none} The queues: quorate tasks`)}\n`;
  }
  if (name === undefined) {
    const states = ['ready', 'running', 'asking', 'waiting', 'failed', 'done', 'cancelled'] as const;
    const rows = (all as readonly Queue[]).map(({ queue: of, tasks: counts, paused, perGroup }) => {
      const limits = limitsInWords(perGroup);
      const notes = [paused ? paint.yellow('paused') : '', limits && `each group: ${limits}`];
      return [paint.bold(of), ...states.map((state) => String(counts[state])), notes.filter(Boolean).join('; ')];
    });
    return table(['QUEUE', ...states.map((state) => state.toUpperCase()), ''], rows);
  }
  const now = Date.now();
  const hasGroups = (all as readonly Info[]).some(({ group }) => group !== undefined);
  const rows = (all as readonly Info[]).map((task) => {
    const { holder, group = '', question, questionId, error, failure, note, result, omittedBytes } = task;
    const by = holder === undefined ? '' : (holder.agent ?? nameOf(holder.node));
    const asked = questionId === undefined ? question : `(${questionId}) ${question}`;
    const failed = failure?.cause === undefined ? error : explainThrown(failure);
    const said = asked ?? (task.state === 'failed' ? failed : undefined) ?? result ?? note;
    return [
      task.key,
      ...(hasGroups ? [group] : []),
      task.state,
      by,
      ago(task.changedAt, now),
      said !== undefined ? preview(said, 80) : omittedBytes ? omitted(omittedBytes) : '',
    ];
  });
  return table(['TASK', ...(hasGroups ? ['GROUP'] : []), 'STATE', 'WORKER', 'SINCE', 'DETAILS'], rows);
}
