/**
 * Deletes an expired agent by the commands that `agents.delete` would send. If its streams or documents need several
 * pages, deadlines delete the rest, and the record is reserved until then. So the next agent with its id finds none.
 */

import type { AgentRows, PagedDeletion } from '../../../agents/shared/states/agent-rows.ts';
import { type Answer, never, type RowContext } from '../../../protocols/store/declare.ts';
import { reservations } from '../../../work/holds.ts';
import { kindAbove } from '../../../work/host-lists.ts';
import { expiryRules } from './rules.ts';
import { payerOfKind } from './stamps.ts';

/** The key of the deadline that goes on with a deletion, as JSON. */
type UnfinishedRemoval = readonly [id: string, commands: readonly PagedDeletion[]];

export function removeAgent(id: string, agentRows: readonly AgentRows[], context: RowContext): void {
  const paged = agentRows.flatMap(({ exist, deletion }) => (deletion && exist(context.rows, id) ? [deletion(id)] : []));
  const command = {
    kind: 'states.delete',
    id,
    ...(context.follows(expiryRules.freshAfterExpiry) && { hasExpired: true }),
  };
  forward(id, command, context);
  deletePages([id, paged], context);
}

/** Deletes the next pages. `key` is that of the deadline which `deletePages` has set. */
export function continueRemoval(key: string, context: RowContext): void {
  const [id, commands] = JSON.parse(key) as UnfinishedRemoval;
  // An import ends the reservation, and what it brings must stay.
  if (context.rows.get(reservations, [id]) !== never) return;
  context.rows.delete(reservations, [id]);
  deletePages([id, commands], context);
}

function deletePages([id, commands]: UnfinishedRemoval, context: RowContext): void {
  const left = commands.flatMap((command) => {
    const { next } = forward(id, command, context).value as { readonly next?: string };
    return next === undefined ? [] : [{ ...command, after: next }];
  });
  if (left.length === 0) return;
  const payer = payerOfKind(kindAbove(id));
  context.rows.put(reservations, [id], never, payer);
  context.schedule(
    { at: context.time, key: JSON.stringify([id, left] satisfies UnfinishedRemoval), kind: 'timer' },
    payer,
  );
}

function forward(id: string, command: { readonly kind: string }, context: RowContext): Answer & { ok: true } {
  const answer = context.forward(command, payerOfKind(kindAbove(id)).node);
  if (!answer.ok)
    throw new Error(`unreachable: '${command.kind}' was refused with ${answer.code} for an expired agent`);
  return answer;
}
