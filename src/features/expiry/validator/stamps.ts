/** An agent's *stamp* is the uptime of its kind (`uptime.ts`) at its last use. Only agents that can expire have one. */
import type { NodeId } from '../../../base/identity/node-id.ts';
import { type Payer, type RowReader, type Rows, table } from '../../../protocols/store/declare.ts';
import { kindAbove } from '../../../work/host-lists.ts';
import { type KindExpiry, maxUptimePerTick } from './uptime.ts';

/** The numbers of the newest and the oldest run of a range in which no run keeps the agent. */
export type CheckedRuns = readonly [newest: number, oldest: number];
/** With `wasKept`, the agent was not used at that uptime but found to be kept, for a reason that may have ended since. */
export type Stamp = readonly [uptime: number, wasKept?: boolean, checked?: CheckedRuns];

export const stamps = table<[id: string], Stamp>('expiry.stamp');
const byAge = table<[kind: string, uptime: number, id: string]>('expiry.age');

export const payerOfKind = (kind: string): Payer => ({ node: '' as NodeId, name: kind });

/** Replaces an agent's stamp, or deletes it if `stamp` is undefined. */
export function putStamp(rows: Rows, id: string, stamp: Stamp | undefined): void {
  const kind = kindAbove(id);
  const before = rows.get(stamps, [id]);
  if (before !== undefined) rows.delete(byAge, [kind, before[0], id]);
  if (stamp !== undefined) {
    rows.put(stamps, [id], stamp, payerOfKind(kind));
    rows.put(byAge, [kind, stamp[0], id], true, payerOfKind(kind));
  } else if (before !== undefined) rows.delete(stamps, [id]);
}

/** Yields the stamped agents of a kind, the longest idle first. */
export const longestIdle = (rows: RowReader, kind: string) =>
  rows.range(byAge, [kind]).map(([[, uptime, id]]) => ({ id, uptime }));

export const hasStamps = (rows: RowReader, kind: string): boolean => rows.first(byAge, [kind]) !== undefined;

/**
 * Returns the uptime that is left until an agent with this stamp is due. A margin of two ticks' worth ensures that
 * none goes early: the uptime in a stamp may be one tick old, and the first tick after an outage counts some of it.
 */
export const timeLeft = ({ uptime, countsFrom }: KindExpiry, afterMs: number, stamped: number): number =>
  Math.max(stamped, countsFrom) + afterMs + 2 * maxUptimePerTick(afterMs) - uptime;
