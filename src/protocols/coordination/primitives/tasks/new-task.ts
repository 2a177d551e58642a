/** Validates and encodes new tasks, and splits them into commands. */
import * as v from 'valibot';
import { checkCall, invalid, numberFrom, wholeFrom } from '../../../../base/checks/arguments.ts';
import { compileCriteria } from '../../../../crdt/registry/criteria.ts';
import {
  encodedWithin,
  encodeInput,
  givenName,
  newAscendingId,
  type Store,
  startFields,
  subjectOption,
} from '../../../store/store.ts';
import { maxAfter, maxAttempts, maxBackoffMs, maxCriteriaBytes, maxDelayMs, type NewTaskCommand } from './commands.ts';
import type { NewTask } from './tasks.ts';

const defaultAttempts = 5;
const defaultBackoffMs = 1_000;
/** Maximum size of the new tasks in one command, in bytes. It leaves room for the rest of the command. */
const maxAddedBytes = 48 * 1024;

const newTaskArguments = v.object({
  input: v.optional(v.unknown()),
  for: v.optional(v.unknown()),
  key: v.optional(givenName),
  priority: v.optional(wholeFrom(Number.MIN_SAFE_INTEGER, Number.MAX_SAFE_INTEGER)),
  after: v.optional(v.pipe(v.array(givenName), v.maxLength(maxAfter, `must name at most ${maxAfter} tasks`))),
  notBefore: v.optional(
    v.union([v.date(), v.pipe(v.number(), v.finite())], 'must be a date, or milliseconds since 1970'),
  ),
  delayMs: v.optional(numberFrom(0, maxDelayMs)),
  group: v.optional(givenName),
  ...subjectOption,
  replace: v.optional(v.boolean('must be true or false')),
  attempts: v.optional(wholeFrom(1, maxAttempts)),
  maxLosses: v.optional(wholeFrom(1, 1_000_000)),
  backoffMs: v.optional(wholeFrom(0, maxBackoffMs)),
});

/** Returns a random id for `addId`. */
export const newAddId = ({ rng }: Store): number => Buffer.from(rng.bytes(6)).readUIntBE(0, 6);

function checkCombination({ clock }: Store, { key, after, notBefore, delayMs, replace }: NewTask<unknown>): void {
  const refuse = (field: string, problem: string): never => {
    throw invalid('The task cannot be added', { [field]: problem });
  };
  if (notBefore !== undefined && delayMs !== undefined) refuse('delayMs', 'cannot be combined with notBefore');
  // A simulated clock may really be in 1970.
  if (typeof notBefore === 'number' && notBefore > 0 && notBefore <= maxDelayMs && clock.wallNow() > 10 * maxDelayMs)
    refuse(
      'notBefore',
      `is a time in milliseconds since 1970, and ${notBefore} is in that year. For a delay, use delayMs`,
    );
  if (replace && key === undefined) refuse('replace', 'needs the key of the task to replace');
  if (replace && after !== undefined && after.length > 0) refuse('replace', 'cannot be combined with after');
}

/** Encodes a task for the validators. Throws the same argument errors as `add`. */
export function newTaskCommand(store: Store, task: NewTask<unknown>): NewTaskCommand {
  checkCall('a task', newTaskArguments, task);
  checkCombination(store, task);
  const { input, key = newAscendingId(store), priority = 0, after = [], notBefore = 0 } = task;
  const { attempts = defaultAttempts, backoffMs = defaultBackoffMs } = task;
  compileCriteria(task.for);
  return {
    key,
    priority,
    after: [...after],
    attempts,
    backoffMs,
    ...(task.maxLosses !== undefined && { maxLosses: task.maxLosses }),
    ...(task.group !== undefined && { group: task.group }),
    ...startFields(task.subject),
    ...(task.delayMs !== undefined && { delayMs: Math.ceil(task.delayMs) }),
    ...(task.replace && { replace: true, addId: newAddId(store) }),
    input: encodeInput('The input of a task', input),
    notBefore: Math.max(0, Math.ceil(Number(notBefore))),
    // The encoding is canonical, so that tasks with equal criteria share one ready list.
    ...(task.for !== undefined && { for: encodedWithin(maxCriteriaBytes, 'Criteria of a task', task.for) }),
  };
}

/**
 * Returns as many tasks from index `from` as fit into one command, and at least one. A large input counts in full, so
 * that a command never waits for more than one upload.
 */
export function firstPart(tasks: readonly NewTaskCommand[], from: number): NewTaskCommand[] {
  let to = from;
  for (let bytes = 0; to < tasks.length; to++) {
    const { input, key, after, for: criteria, group, subject, cause = '', replace } = tasks[to] as NewTaskCommand;
    bytes += 160 + input.length + (criteria?.length ?? 0) + 3 * (key + after.join('')).length;
    // These write more rows, of which one command may touch only so many.
    if (group !== undefined || replace) bytes += 400 + 3 * (group?.length ?? 0);
    if (subject !== undefined) bytes += 400 + 3 * (subject + cause).length;
    if (to > from && bytes > maxAddedBytes) break;
  }
  return tasks.slice(from, to);
}
