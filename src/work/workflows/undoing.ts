/** Ends a run that has failed or was cancelled. */
import type { CrashIsolation } from './crash-isolation.ts';
import { encodeFailure, endsItsProcesses, lostTooMany } from './failures.ts';
import type { Jobs } from './jobs.ts';
import type { Entry } from './journal/commands.ts';
import type { OpenCalls } from './open-calls.ts';
import type { OwnJournal } from './own-journal.ts';
import type { Tenure } from './tenure.ts';

export interface UndoingParts {
  readonly tenure: Tenure;
  readonly journal: OwnJournal;
  readonly jobs: Jobs;
  readonly calls: OpenCalls;
}

export const isUndoing = ({ kind }: Entry): boolean => kind === 'cancel' || kind === 'failing';

export async function undo(
  { tenure, journal, jobs, calls }: UndoingParts,
  { kind }: Entry,
  value: Uint8Array | undefined,
  unreached?: Error,
): Promise<void> {
  if (!(await jobs.undoAll(calls.made, unreached))) return;
  tenure.hasSentEnd = true;
  await journal.write({ kind: 'ended', name: kind === 'cancel' ? 'cancelled' : 'failed', value });
}

/** Fails a run that ends its processes. Returns true if it was ended without its code, which only undos still need. */
export async function failIfPoison(
  parts: UndoingParts,
  { crashes }: CrashIsolation,
  isEnding: boolean,
): Promise<boolean> {
  const { tenure, journal } = parts;
  const { entries } = journal;
  if (crashes.isPoison && !isEnding) {
    const error = endsItsProcesses(tenure.run.id, crashes.losses, crashes.isOnCode ? undefined : crashes.step);
    await journal.write({ kind: 'failing', value: encodeFailure(error) });
  }
  const isNeedless = crashes.hasFailedAsPoison && !entries.some(({ kind }) => kind === 'done');
  if (!isNeedless && !(crashes.isPoison && crashes.isOnCode)) return false;
  const index = entries.findIndex(isUndoing);
  const entry = entries[index];
  if (entry !== undefined) await undo(parts, entry, await journal.valueAt(index), lostTooMany(crashes.losses));
  return true;
}
