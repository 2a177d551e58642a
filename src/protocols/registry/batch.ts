/** Applies several registry operations in order, with one of three ways to handle a failure. */

import { defensiveCopy } from '../../base/encoding/payload-copy.ts';
import { asError, QuorateError } from '../../base/errors.ts';
import type { BatchOperation, BatchResult } from './registry.ts';
import type { Applied, Step, Writes } from './writes.ts';

export type OnError = 'continue' | 'stop' | 'rollback';
type Row<Custom> = BatchResult<Custom>['results'][number];

/**
 * Runs a batch. Throws `INVALID_ARGUMENT` if the arguments are not a valid batch. All other errors are reported in the
 * result.
 */
export async function runBatch<Custom>(
  writes: Writes<Custom>,
  operations: readonly BatchOperation<Custom>[],
  onError: OnError,
): Promise<BatchResult<Custom>> {
  if (!Array.isArray(operations)) {
    throw new QuorateError('INVALID_ARGUMENT', 'A batch must be a list of operations.');
  }
  if (onError !== 'continue' && onError !== 'stop' && onError !== 'rollback') {
    throw new QuorateError('INVALID_ARGUMENT', "A batch's `onError` must be 'continue', 'stop' or 'rollback'.");
  }
  const copies = Array.from(operations, copyOf<Custom>);
  return onError === 'rollback' ? allOrNothing(writes, copies) : oneByOne(writes, copies, onError === 'stop');
}

/** Copies an operation, because the caller may change it before its turn. A handler keeps its identity. */
function copyOf<Custom>(operation: BatchOperation<Custom>): BatchOperation<Custom> {
  if (operation?.op === 'update') return { ...operation, changes: defensiveCopy(operation.changes) };
  if (operation?.op !== 'register' || operation.metadata === undefined) return { ...operation };
  return { ...operation, metadata: defensiveCopy(operation.metadata) };
}

async function oneByOne<Custom>(
  writes: Writes<Custom>,
  operations: readonly BatchOperation<Custom>[],
  stop: boolean,
): Promise<BatchResult<Custom>> {
  const results: Row<Custom>[] = [];
  const commits: (Promise<void> | undefined)[] = [];
  for (const [at, operation] of operations.entries()) {
    try {
      const step = await writes.accept(operation);
      const applied = step();
      commits.push(applied.commit());
      results.push(resultOf(applied));
    } catch (cause) {
      const error = asError(cause);
      results.push({ ok: false, error, skipped: false });
      if (!stop) continue;
      for (let rest = at + 1; rest < operations.length; rest++) results.push(notDone(rest, 'was skipped', at, error));
      break;
    }
  }
  await Promise.all(commits);
  return { status: results.every(({ ok }) => ok) ? 'complete' : 'partial', results };
}

/** Validates all operations first. Then applies them synchronously, so that no other change can interleave. */
async function allOrNothing<Custom>(
  writes: Writes<Custom>,
  operations: readonly BatchOperation<Custom>[],
): Promise<BatchResult<Custom>> {
  const steps: Step<Custom>[] = [];
  const failures = new Map<number, Error>();
  for (const [at, operation] of operations.entries()) {
    try {
      steps.push(await writes.accept(operation));
    } catch (error) {
      failures.set(at, asError(error));
    }
  }
  const done: Applied<Custom>[] = [];
  if (failures.size === 0) {
    try {
      for (const step of steps) done.push(step());
    } catch (error) {
      failures.set(done.length, asError(error));
      for (const applied of done.reverse()) applied.undo();
    }
  }
  const [first] = failures;
  if (first === undefined) {
    await Promise.all(done.map((applied) => applied.commit()));
    return { status: 'complete', results: done.map(resultOf) };
  }
  const results = operations.map((_, at): Row<Custom> => {
    const error = failures.get(at);
    return error === undefined ? notDone(at, 'was undone', ...first) : { ok: false, error, skipped: false };
  });
  return { status: 'rolledBack', results };
}

function resultOf<Custom>({ registration }: Applied<Custom>): Row<Custom> {
  return registration === undefined ? { ok: true } : { ok: true, registration };
}

function notDone<Custom>(at: number, what: string, failedAt: number, cause: Error): Row<Custom> {
  const code = cause instanceof QuorateError ? cause.code : 'INVALID_ARGUMENT';
  const message = `Operation ${at} ${what} because operation ${failedAt} failed: ${cause.message}`;
  return { ok: false, error: new QuorateError(code, message, { failedOperation: failedAt }, { cause }), skipped: true };
}
