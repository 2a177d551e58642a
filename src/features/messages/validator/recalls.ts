/**
 * A *recall* cancels a call whose time is up, and keeps its wait open for the answer. That tells the caller whether the
 * action had begun, which a plain timeout does not.
 *
 * Invariant: a call is reported as unbegun only by the command that keeps it from ever beginning.
 */

import { encodeValue } from '../../../base/encoding/codec.ts';
import { isSameStored } from '../../../base/encoding/same-value.ts';
import type { RowDeadline } from '../../../protocols/store/declare.ts';
import type { Change } from '../../../work/workflows/journal/rows/change.ts';
import { type MessageOf, maxReleased } from '../../../work/workflows/journal/rows/message.ts';
import type { Run } from '../../../work/workflows/journal/rows/run.ts';
import { messageRules } from '../channels/rules.ts';
import { type Callee, callees } from './rows.ts';

export const recallPrefix = 'recall ';

/** Calls that the code has made together may be stored by several commands, up to about this far apart. */
const togetherMs = 1_000;

/** The value of the result `cancelled`, if no host has seen the call. */
export const unbegun: Uint8Array = encodeValue('unbegun');

export const recallTimer = ({ number }: Run, call: number, at: number): RowDeadline => ({
  at,
  key: `${recallPrefix}${number} ${call}`,
  kind: 'timer',
});

/** A host sees a final call only as its owner, and never in a preview. */
export const hasEndedUnbegun = ({ context }: Change, { sender, ended, token, continued }: Run): boolean =>
  context.follows(messageRules.recalls) &&
  sender?.isFinal === true &&
  ended === 'cancelled' &&
  token === 0 &&
  continued === 0;

export const saysUnbegun = ({ value }: MessageOf<'result'>): boolean =>
  value !== undefined && isSameStored(value, unbegun);

/**
 * Returns a call that is due, and those that went to its agent with it, the last first. In any other order, each
 * cancellation would let the next call begin.
 */
export function recalledWith({ rows, time }: Change, run: Run, first: number): [call: number, callee: Callee][] {
  const agent = rows.get(callees, [run.number, first])?.agent;
  const due: [number, Callee][] = [];
  for (let call = first; call < first + maxReleased; call++) {
    const callee = rows.get(callees, [run.number, call]);
    if (typeof callee?.recall !== 'number' || callee.agent !== agent || callee.recall > time + togetherMs) break;
    due.unshift([call, callee]);
  }
  return due;
}
