/** The verbs that change selected tasks. */

import * as v from 'valibot';
import { ignoring } from '../../../../base/catching.ts';
import { encodeMessage } from '../../../../base/encoding/codec.ts';
import { isQuorateError } from '../../../../base/errors.ts';
import { valuesOf } from '../../../../base/selection/conditions.ts';
import { ofTasks } from '../../../../base/selection/vocabularies.ts';
import type { Value } from '../../../../base/value.ts';
import { maxNoteBytes, taskRecord } from '../../../../protocols/coordination/primitives/tasks/commands.ts';
import type { Tasks } from '../../../../protocols/coordination/primitives/tasks/tasks.ts';
import { decodeStored, encodedWithin, parseReply, unwrap } from '../../../../protocols/store/store.ts';
import type { SelectedTask } from '../../../selections/api/tasks.ts';
import { done, failed, type Outcome, skipped } from '../outcomes.ts';
import { askedBefore, type BulkParts, type Source, type Verb } from './verb.ts';

const source: Source<SelectedTask> = {
  vocabulary: ofTasks,
  select: ({ selections, scope }, where) => selections.tasks({ scope }, where),
};

const queueOf = ({ home, queue }: SelectedTask, { homes }: BulkParts): Tasks =>
  homes.at(home).coordination.tasks(queue);

const changedMeanwhile = skipped('it has changed meanwhile');

const retry: Verb<SelectedTask> = {
  source,
  // A retry of other tasks interrupts a worker or takes back a cancellation, so the terms must ask for that.
  narrow(conditions) {
    if (valuesOf(conditions, 'state') !== undefined) return [];
    return [[['state'], valuesOf(conditions, 'change') === undefined ? ['failed'] : ['failed', 'cancelled'], 'in']];
  },
  plan({ state }) {
    if (state === 'failed') return done();
    if (state === 'cancelled') return done('it was cancelled, and is added again');
    return state === 'running' ? done('it is taken from its worker') : skipped(`it is ${state}`);
  },
  async apply(task, context) {
    if (task.state === 'cancelled') return addAgain(task, context);
    if (await queueOf(task, context).retry(task.key)) return undefined;
    const now = await queueOf(task, context).get(task.key);
    return now?.state === 'failed'
      ? skipped('its dependency has failed; it follows a retry of that')
      : changedMeanwhile;
  },
};

/** The key of a cancelled task is free, and its row still has all that it was added with. */
async function addAgain(task: SelectedTask, parts: BulkParts): Promise<Outcome | undefined> {
  const { queue, key, subject, home } = task;
  const { client } = parts.homes.at(home).store;
  const found = unwrap(await client.query({ kind: 'tasks.get', queue, key, full: true }));
  const record = parseReply(v.optional(taskRecord), found);
  if (record?.state !== 'cancelled') return changedMeanwhile;
  const { priority, after, attempts, backoffMs, maxLosses, notBefore, group } = record;
  try {
    await queueOf(task, parts).add({
      ...{ key, priority, after, attempts, backoffMs, maxLosses, subject },
      input: await client.loadValue<Value>(record.input),
      group: group || undefined,
      notBefore: new Date(notBefore),
      for: record.for && decodeStored(record.for),
    });
    return undefined;
  } catch (error) {
    if (!isQuorateError(error, 'NOT_FOUND') || error.data['key'] === undefined) throw error;
    return failed('its dependency is cancelled or gone; retry that first');
  }
}

const cancel: Verb<SelectedTask> = {
  source,
  plan({ state }) {
    if (state === 'done' || state === 'cancelled') return skipped(`it is ${state}`);
    return done({ running: 'its worker is told to stop', failed: 'it had failed' }[state as string]);
  },
  apply: async (task, context) => ((await queueOf(task, context).cancel(task.key)) ? undefined : changedMeanwhile),
};

const remove: Verb<SelectedTask> = {
  source,
  skipsItemLog: true,
  plan: ({ open }) => (open ? skipped('it has not ended') : done()),
  apply: async (task, context) =>
    (await queueOf(task, context).delete(task.key))
      ? undefined
      : skipped('an open task needs its result, or it is gone'),
};

const answer: Verb<SelectedTask> = {
  source,
  options: { answer: v.custom((given) => given !== undefined, 'must be given') },
  narrow: (conditions, now) => [[['state'], ['asking'], 'in'], ...askedBefore(conditions, now)],
  check: async ({ order }) => void encodedWithin(maxNoteBytes, 'An answer', order.answer, encodeMessage),
  plan: () => done(),
  async apply(task, context) {
    const answering = queueOf(task, context).answer(task.key, context.order.answer as Value, {
      question: task.questionId,
    });
    return (await answering.then(() => done(), ignoring('NOT_FOUND', 'CONFLICT'))) ?? skipped('it no longer asks that');
  },
};

export const taskVerbs = {
  'tasks retry': retry,
  'tasks cancel': cancel,
  'tasks delete': remove,
  'tasks answer': answer,
};
