/**
 * A *dependent* is work in another home that has started a run with a key. It may send that key again after any absence,
 * so the run is kept until the dependent has ended, whatever its retention and however short the room.
 *
 * Once the run has ended, its home sends *inquiries* (`retention.ts`). The dependent's home answers one with a *waiver*
 * if the dependent has ended. That home remembers nothing, so a step costs it no commit before its call, and the next
 * inquiry makes up for whatever a restore has lost.
 */

import type { Dependent } from '../../../base/dependent.ts';
import type { NodeId } from '../../../base/identity/node-id.ts';
import type { Store } from '../../../protocols/store/store.ts';
import { keep, unschedule } from '../../../work/workflows/journal/retention.ts';
import type { Change } from '../../../work/workflows/journal/rows/change.ts';
import { isStale } from '../../../work/workflows/journal/rows/entries.ts';
import type { MessageOf } from '../../../work/workflows/journal/rows/message.ts';
import type { Run } from '../../../work/workflows/journal/rows/run.ts';

interface KeptFor {
  readonly dependent: Dependent;
  /** The name of the run's own home. */
  readonly home: string;
}

/** Returns the field of `journal.start` that names a dependent. Work in the run's own home needs none. */
export function dependentField({ home }: Store, dependent: Dependent): { readonly keptFor?: KeptFor } {
  return dependent.home === home ? {} : { keptFor: { dependent, home } };
}

/** A key belongs to one step, so a run has only the dependent that has sent it last. */
export function keepFor(change: Change, run: Run, { dependent, home }: KeptFor): void {
  run.home = home;
  setDependent(change, run, dependent);
}

export function receiveInquiry(change: Change, inquiry: MessageOf<'inquiry'>, node: NodeId): void {
  const { id, subject, dependent, from } = inquiry;
  if (isOpen(change, dependent)) return;
  const route = { from: dependent.home, to: from };
  change.letters.push({ message: { kind: 'waiver', id, subject, dependent }, route, node, name: 'waivers' });
}

/** Lets the usual retention apply to a run, unless a later dependent has taken the place of this one. */
export function waive(change: Change, { id, dependent }: MessageOf<'inquiry' | 'waiver'>): void {
  const run = change.runs.find(id);
  if (run?.dependent !== undefined && isSame(run.dependent, dependent)) setDependent(change, run, undefined);
}

function setDependent(change: Change, run: Run, dependent: Dependent | undefined): void {
  unschedule(change, run);
  run.dependent = dependent;
  if (run.ended !== undefined) keep(change, run);
}

function isOpen({ rows, runs }: Change, { run: id, token, call }: Dependent): boolean {
  const run = runs.find(id);
  // Numbers and tokens come from one counter, so a run with a higher number has begun since.
  if (run === undefined || run.number > token || run.ended !== undefined) return false;
  return call === undefined || !isStale(rows, run, { kind: 'done', call, name: '' });
}

const isSame = (a: Dependent, b: Dependent): boolean =>
  a.home === b.home && a.run === b.run && a.token === b.token && a.call === b.call;
