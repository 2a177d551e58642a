/**
 * What a replica writes to its log, and what waits for that.
 *
 * Votes wait for all earlier records. Proposals, results and events follow from the replica's view and from what it has
 * executed. So they overtake its votes for later batches, and one batch does not wait for the syncs of the next.
 *
 * They cannot overtake its votes for executed batches. A replica counts its own vote at once, so what it has executed is
 * final only when those are on disk.
 */
import type { Effect, LogRecord } from './effects.ts';
import type { Slot } from './log.ts';

/** Counts of the records since the start. */
export interface Records {
  written: number;
  /** Those after this one are all votes for batches that are not executed yet. */
  needed: number;
}

interface Writing {
  readonly state: { readonly records: Records };
  readonly effects: Effect[];
}

/** Writes a record that everything later waits for. */
export function persist({ state: { records }, effects }: Writing, record: LogRecord): void {
  effects.push({ type: 'persist', record });
  records.needed = ++records.written;
}

/** Writes a record that can be overtaken until its slot is executed. */
export function persistVote({ state: { records }, effects }: Writing, record: LogRecord, slot: Slot): void {
  effects.push({ type: 'persist', record });
  slot.lastRecord = ++records.written;
}

export function needVotes(records: Records, executed: Slot): void {
  records.needed = Math.max(records.needed, executed.lastRecord);
}

/** Returns how many of the latest records a proposal, a result or an event need not wait for. */
export const overtakable = ({ written, needed }: Records): number => written - needed;
