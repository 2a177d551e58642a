/**
 * A *dependent* is work in another home that has started a run with a key. It may send that key again after any absence,
 * so the run is kept until the dependent has ended, whatever its retention and however short the room.
 *
 * Once the run has ended, its home sends *inquiries* (`journal/retention.ts`). The dependent's home answers one with a *waiver*
 * if the dependent has ended. That home remembers nothing, so a step costs it no commit before its call, and the next
 * inquiry makes up for whatever a restore has lost.
 */

import type { Dependent } from '../../../base/dependent.ts';
import type { NodeId } from '../../../base/identity/node-id.ts';
import { setDependent } from '../../../work/workflows/journal/retention.ts';
import type { Change } from '../../../work/workflows/journal/rows/change.ts';
import { isStale } from '../../../work/workflows/journal/rows/entries.ts';
import type { MessageOf } from '../../../work/workflows/journal/rows/message.ts';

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

function isOpen({ rows, runs }: Change, { run: id, token, call }: Dependent): boolean {
  const run = runs.find(id);
  // Numbers and tokens come from one counter, so a run with a higher number has begun since.
  if (run === undefined || run.number > token || run.ended !== undefined) return false;
  return call === undefined || !isStale(rows, run, { kind: 'done', call, name: '' });
}

const isSame = (a: Dependent, b: Dependent): boolean =>
  a.home === b.home && a.run === b.run && a.token === b.token && a.call === b.call;
