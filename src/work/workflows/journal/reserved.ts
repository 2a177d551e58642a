/**
 * Guards the `ReservedWorkflow` of a part. Only commands with the flag `bulk` start or serve it, and nobody reruns it.
 * The validators see to that, because a client's request may come through a node that does not check it.
 */

import type { Answer } from '../../../protocols/store/declare.ts';
import { refused } from './refusals.ts';
import type { Change } from './rows/change.ts';
import type { ReservedWorkflow } from './rows/part.ts';
import type { Served } from './rows/tables.ts';

export const reservedAs = ({ declared: { reserved }, context }: Change, name: string): ReservedWorkflow | undefined =>
  reserved?.name === name && context.follows(reserved.rule) ? reserved : undefined;

export const refuseReserved = (id: string): Answer => refused('INVALID_ARGUMENT', { id, reason: 'bulk' });

/** Returns what a worker serves: the reserved workflow only if its command has the flag, whatever it has listed. */
export function withReserved(change: Change, listed: readonly Served[], hasFlag = false): readonly Served[] {
  const { reserved } = change.declared;
  const own = listed.filter(([workflow]) => !reservedAs(change, workflow));
  return hasFlag && reserved ? [...own, [reserved.name, 1, 1]] : own;
}
