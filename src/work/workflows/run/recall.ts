/**
 * Reads the calls of a journal as data, for code that cannot promise to make the same calls again. It counts as
 * retracing them. A call that had not ended stays vacant, until the code makes another in its place.
 */

import type { RecalledCall, RunControl } from '../../../base/forwarding.ts';
import { decoded, stepFailed } from '../failures.ts';
import type { OpenCalls } from './open-calls.ts';
import type { OwnJournal } from './own-journal.ts';
import type { StepKeys } from './step-keys.ts';

export function nextRecorded({ ahead, made }: OpenCalls): RunControl['nextRecorded'] {
  const number = ahead.has(made) ? made : ahead.keys().reduce((a, b) => Math.min(a, b), Infinity);
  const call = ahead.get(number);
  return call && { name: call.name, isAfterGap: number > made };
}

export function recall(
  { calls, keys, id }: { readonly calls: OpenCalls; readonly keys: StepKeys; readonly id: string },
  journal: OwnJournal,
  last: string | undefined,
): Promise<RecalledCall[]> {
  const notes = new Map<number | undefined, number>();
  for (const [index, { kind, call, value }] of journal.entries.entries())
    if (kind === 'began' && value !== undefined) notes.set(call, index);

  async function read(number: number): Promise<RecalledCall> {
    const { name, phase } = calls.ahead.get(number) ?? {};
    const { promise, resolve, reject } = Promise.withResolvers<unknown>();
    keys.count(name ?? '');
    if (phase !== 'settled') calls.skip();
    else calls.add({ begin() {}, resolve, reject, errorOf: (failure) => stepFailed(id, name ?? '', failure) });
    const [outcome] = await Promise.allSettled(phase === 'settled' ? [promise] : []);
    const note = notes.get(number);
    const shown = note === undefined ? undefined : decoded(await journal.valueAt(note));
    return { number, name, input: Object(shown).input, outcome };
  }

  const recalled: Promise<RecalledCall>[] = [];
  for (let isLast = false; calls.ahead.size > 0 && !isLast; ) {
    isLast = last !== undefined && calls.ahead.get(calls.made)?.name === last;
    recalled.push(read(calls.made));
  }
  return Promise.all(recalled);
}
