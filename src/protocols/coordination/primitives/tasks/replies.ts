/** Converts the validators' replies about tasks into public types and error messages. */
import { referenceIn } from '../../../../base/encoding/value-reference.ts';
import { thrownIn } from '../../../../base/thrown.ts';
import { decodeStored, type ErrorMessages } from '../../../store/store.ts';
import type { Cause, TaskRecord } from './commands.ts';
import type { TaskInfo } from './tasks.ts';

/** Polling interval of a waiting caller, in milliseconds. Polling only makes up for lost events. */
export const askAgainMs = 10_000;

export const errorMessages: ErrorMessages = {
  NOT_FOUND: ({ key }) =>
    `The dependency '${key}' does not exist, or was cancelled. Nothing was added. Add that task first, or remove it from 'after'.`,
  ALREADY_EXISTS: ({ key, reason }) =>
    reason === 'needed'
      ? `Task '${key}' cannot be replaced, because a task that may still run needs its result. Nothing was added. Wait for that task, or use another key.`
      : `Task '${key}' already exists with a different input or group. Nothing was added. Use another key, or pass replace: true.`,
  CONFLICT: ({ key, questionId, question }) =>
    `Task '${key}' now asks '${question}', and this answer may be meant for an earlier question. Nothing was answered. To answer this one, name its id, ${questionId}.`,
};

function worded(cause: Cause): string {
  switch (cause.code) {
    case 'abandoned':
      return 'Nothing was heard of it for 30 days.';
    case 'workers-lost':
      return `It has lost ${cause.losses} workers: their processes exited, or hung for longer than their lease.`;
    case 'dependency-failed':
      return `Its dependency '${cause.key}' has failed. Retry that task.`;
    case 'dependency-cancelled':
      return `Its dependency '${cause.key}' was cancelled or deleted.`;
  }
}

export const errorOf = ({ error }: Pick<TaskRecord, 'error'>): string | undefined =>
  typeof error === 'object' ? worded(error) : error;

/** Returns undefined for a value that must be fetched first. */
export const decodeIfSmall = <V>(stored: Uint8Array): V =>
  referenceIn(stored) === undefined ? decodeStored<V>(stored) : (undefined as V);

/** Leaves out a large input or result. */
export function infoOf<Input, Result>(record: TaskRecord): TaskInfo<Input, Result> {
  const { key, state, priority, after, notBefore, failures, question, holder, addedBy, addedAt, changedAt } = record;
  return {
    key,
    state,
    priority,
    after,
    failures,
    question,
    addedBy,
    addedAt,
    changedAt,
    error: errorOf(record),
    input: decodeIfSmall(record.input),
    notBefore: notBefore === 0 ? undefined : notBefore,
    for: record.for && decodeStored(record.for),
    note: record.note && decodeStored(record.note),
    result: record.result && decodeIfSmall(record.result),
    holder: holder && { node: holder.node, agent: holder.agent },
    ...(record.group && { group: record.group }),
    ...(record.replaced && { replaced: true }),
    ...(record.failure && { failure: thrownIn(decodeStored(record.failure)) }),
    ...(record.questionId !== undefined && { questionId: record.questionId }),
  };
}
