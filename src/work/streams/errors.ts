/** The errors of streams. Each has the name of the stream and a `reason` in its data. */
import { type ErrorCode, QuorateError } from '../../base/errors.ts';
import { byteSize, duration } from '../../base/reporting/figures.ts';
import { reviveThrown, type Thrown, thrownIn } from '../../base/thrown.ts';
import { decodeStored } from '../../protocols/store/store.ts';
import { type Mark, maxStreamReaders, type Problem } from './commands.ts';

const problems: Readonly<Record<Problem, readonly [ErrorCode, string]>> = {
  stale: ['STALE_TOKEN', 'belongs to a later run of this agent, step or task. Stop this one.'],
  replaced: ['GRANT_LOST', 'was opened by another writer. Stop writing.'],
  interrupted: [
    'GRANT_LOST',
    'was interrupted, because the validators did not hear from this process, or were restored from a backup. Open it again, and write it from its start.',
  ],
  deleted: ['GRANT_LOST', 'was deleted. Stop writing.'],
  'is-topic': ['CONFLICT', "is a topic, so it cannot be opened. Use 'append', or another name."],
  'has-writer': ['CONFLICT', "was opened by a writer, so it is not a topic. Use 'open', or another name."],
  readers: [
    'LIMIT_EXCEEDED',
    `has ${maxStreamReaders} stored positions, and can have no more. Remove one with 'deleteReader', or read without 'as'.`,
  ],
};

export function refusal(stream: string, reason: Problem): QuorateError {
  const [code, text] = problems[reason];
  return new QuorateError(code, `The stream '${stream}' ${text}`, { stream, reason });
}

export const errorIn = (stored: Uint8Array | undefined): Thrown | undefined => stored && thrownIn(decodeStored(stored));

/** Returns the error for the mark `fail` or `abandoned`. */
export function failure(stream: string, [how, stored]: Mark): QuorateError {
  const thrown = errorIn(stored);
  const options = { cause: thrown && reviveThrown(thrown) };
  const why = thrown === undefined ? '.' : `: ${thrown.message}`;
  if (how === 'fail')
    return new QuorateError(
      'HANDLER_FAILED',
      `The stream '${stream}' failed${why}`,
      { stream, reason: 'failed' },
      options,
    );
  const text = `The stream '${stream}' is incomplete. Its writer died or left without calling 'end', and no other opened it in time (graceMs)${why}`;
  return new QuorateError('TIMED_OUT', text, { stream, reason: 'abandoned' }, options);
}

export const gone = (stream: string): QuorateError =>
  new QuorateError(
    'NOT_FOUND',
    `The stream '${stream}' that this offset belongs to was deleted, or its retention has ended. Read without 'after' to get the one that has this name now.`,
    { stream, reason: 'deleted' },
  );

export const removed = (stream: string, firstOffset: string | undefined): QuorateError =>
  new QuorateError(
    'OUT_OF_RANGE',
    `Retention has removed items of the stream '${stream}' that this reader has not read. To go on without them, read after its 'firstOffset'. To keep items longer, raise 'keepMs' or 'keepBytes'.`,
    { stream, reason: 'removed', firstOffset },
  );

/** `ahead`: the stream is shorter than the offset says. `restored`: it has another entry there. */
export const rolledBack = (stream: string, reason: 'ahead' | 'restored'): QuorateError =>
  new QuorateError(
    'OUT_OF_RANGE',
    `The stream '${stream}' does not have the entry of this offset: the mesh was restored from an older backup, or the offset was altered. Read after an earlier offset, or without 'after'.`,
    { stream, reason },
  );

export const silent = (stream: string, afterMs: number): QuorateError =>
  new QuorateError(
    'TIMED_OUT',
    `Nothing has arrived from the stream '${stream}' for ${duration(afterMs)}. Check its name and its writer, or resume after the last offset.`,
    { stream, reason: 'silent', afterMs },
  );

export const restarted = (stream: string, offset: string): QuorateError =>
  new QuorateError(
    'CONFLICT',
    `The writer of the stream '${stream}' began again, so the items so far are void. Use 'read', which yields a 'restart'.`,
    { stream, reason: 'restart', offset },
  );

export const backlog = (stream: string, bytes: number): QuorateError =>
  new QuorateError(
    'LIMIT_EXCEEDED',
    `This item was not added to the stream '${stream}': ${byteSize(bytes)} are waiting to be stored. Await a write now and then, as 'pipeFrom' does.`,
    { stream, reason: 'backlog', bytes },
  );

export const closed = (stream: string): QuorateError =>
  new QuorateError('CONFLICT', `This writer has closed the stream '${stream}'. Open it again to start over.`, {
    stream,
    reason: 'closed',
  });
