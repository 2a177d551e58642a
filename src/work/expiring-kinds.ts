/** What the core knows of `features/expiry`: the range of its option, and how a reducer reports the use of an agent. */
import type { NodeId } from '../base/identity/node-id.ts';
import { type RowContext, table, whole } from '../protocols/store/declare.ts';
import { kindAbove } from './host-lists.ts';
import { workRules } from './rules.ts';

/** The range of `deleteAfterIdleMs`: from a second to a hundred years. */
export const shortestExpiryMs = 1_000;
export const longestExpiryMs = 36_500 * 86_400_000;
export const expiryMs = whole(shortestExpiryMs, longestExpiryMs);

/** Has a row for each kind whose agents expire. Only the feature reads what is in it. */
export const expiringKinds = table<[kind: string], unknown>('expiry.rule');

/** Returns whether a name lies below a kind whose agents expire. */
export const mayExpire = (name: string, { rows, follows }: RowContext): boolean =>
  follows(workRules.reportedUse) && rows.has(expiringKinds, [kindAbove(name)]);

/** Starts an agent's idle time anew. Also call it when an agent begins or ceases to exist. */
export function resetIdleTime(id: string, context: RowContext): void {
  const command = { kind: 'expiry.reset', id };
  if (mayExpire(id, context)) context.forward(command, '' as NodeId);
}
