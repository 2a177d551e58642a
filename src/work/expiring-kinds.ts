/** The kinds whose idle agents expire, and how any reducer reports the use of an agent (`agents/durable/expiry`). */

import type { NodeId } from '../base/identity/node-id.ts';
import { type RowContext, table, whole } from '../protocols/store/declare.ts';
import { kindAbove } from './host-lists.ts';
import { workRules } from './rules.ts';

/** The range of `deleteAfterIdleMs`: from a second to a hundred years. */
export const shortestExpiryMs = 1_000;
export const longestExpiryMs = 36_500 * 86_400_000;
export const expiryMs = whole(shortestExpiryMs, longestExpiryMs);

/** Returns the interval of a host's ticks: a hundredth of the period, between 250 ms and 12 hours. */
export const tickMsOf = (afterMs: number): number => Math.min(Math.max(250, Math.ceil(afterMs / 100)), 43_200_000);

/** Returns the most uptime that one tick adds, however long after the last it comes. */
export const maxCreditOf = (afterMs: number): number => 2 * tickMsOf(afterMs);

export interface ExpiryRule {
  /** The kind's `deleteAfterIdleMs`. Undefined once the option is removed, until the kind's stamps are gone too. */
  afterMs: number | undefined;
  /** For how long hosts have served the kind, in milliseconds. Idleness is measured by this. */
  uptime: number;
  /** The agreed time at which `uptime` last advanced. */
  tickedAt: number;
  /** No agent counts as idle before this uptime. */
  countsFrom: number;
  /** The agents after this id may lack a stamp, because they are older than the rule. */
  unstampedAfter: string | undefined;
  /** How many agents have expired. */
  expired: number;
}

export const expiryRules = table<[kind: string], ExpiryRule>('expiry.rule');

/** Returns whether a name lies below a kind whose agents expire. */
export const mayExpire = (name: string, { rows, follows }: RowContext): boolean =>
  follows(workRules.idleExpiry) && rows.has(expiryRules, [kindAbove(name)]);

/** Starts an agent's idle time anew. Also call it when an agent begins or ceases to exist. */
export function resetIdleTime(id: string, context: RowContext): void {
  const command = { kind: 'expiry.reset', id };
  if (mayExpire(id, context)) context.forward(command, '' as NodeId);
}
