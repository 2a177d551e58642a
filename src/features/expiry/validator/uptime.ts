/**
 * The clock by which agents expire. A kind's *uptime* is the time for which its agents could have been called. One host
 * sends a *tick* at intervals, and each tick adds the time since the last, up to a limit. So an outage adds almost none.
 */
import { countOf } from '../../../agents/shared/states/saves.ts';
import { type RowReader, table } from '../../../protocols/store/declare.ts';
import { expiringKinds } from '../../../work/expiring-kinds.ts';

/** Returns the interval of a host's ticks: a hundredth of `deleteAfterIdleMs`, between 250 ms and 12 hours. */
export const tickMsOf = (afterMs: number): number => Math.min(Math.max(250, Math.ceil(afterMs / 100)), 43_200_000);

/** Returns the most uptime that one tick adds, however long after the last it comes. */
export const maxUptimePerTick = (afterMs: number): number => 2 * tickMsOf(afterMs);

/** What the validators store of a kind whose agents expire. */
export interface KindExpiry {
  /** The kind's `deleteAfterIdleMs`, or *period*. Undefined once the option is removed, until this row is deleted. */
  afterMs: number | undefined;
  /** For how long hosts have served the kind, in milliseconds. Idleness is measured by this. */
  uptime: number;
  /** The agreed time at which `uptime` last advanced. */
  tickedAt: number;
  /** No agent counts as idle before this uptime. */
  countsFrom: number;
  /** The agents after this id may lack a stamp (`stamps.ts`), because they were last used before the kind had a period. */
  unstampedAfter: string | undefined;
  /** How many agents have expired. */
  expired: number;
}

export const kindExpiries = table<[kind: string], KindExpiry>(expiringKinds.name);

/** Returns the field `expiry` of the answer to `states.backlog`, from which a host learns whether to send ticks. */
export function expiryInBacklog(rows: RowReader, kind: string) {
  const stored = rows.get(kindExpiries, [kind]);
  if (stored === undefined) return undefined;
  const { afterMs } = stored;
  return { expiry: { afterMs, needsTicks: afterMs === undefined || countOf(rows, kind) > 0 } };
}
