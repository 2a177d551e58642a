/**
 * An *unlisted* agent is registered only at its host, so its wake costs other nodes nothing, and its metadata reaches no
 * feed. A sender gets the record with the answer to its wake, and keeps that in memory.
 */
import { decodeValue, encodeInOrder } from '../../base/encoding/codec.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import type { Clock } from '../../base/runtime/clock.ts';
import type { AgentId } from '../../base/value.ts';
import type { AgentRecord } from '../../crdt/registry/record.ts';
import { entryOfRecord, recordOfEntry } from '../../crdt/registry/record-fields.ts';

export interface Unlisted {
  readonly told: ToldRecords;
  /** Whether an agent of this node is unlisted. */
  has(id: AgentId): boolean;
  /** Writes the record of an agent of this node to the feed after all, if it is unlisted. */
  list(id: AgentId): void;
}

/** Nothing says when an agent falls asleep or its metadata changes, so a sender then asks again. Milliseconds. */
const keptMs = 30_000;
const maxKept = 65_536;

export const encodeEntry = (record: AgentRecord | undefined): Uint8Array | undefined =>
  record && encodeInOrder(entryOfRecord(record));

/** The sender's side. */
export class ToldRecords {
  /** Called for each record that is added or dropped. */
  onCount: ((record: AgentRecord, by: 1 | -1) => void) | undefined;
  readonly #clock: Pick<Clock, 'now'>;
  /** The oldest first. */
  readonly #kept = new Map<AgentId, { readonly record: AgentRecord; readonly until: number }>();

  constructor(clock: Pick<Clock, 'now'>) {
    this.#clock = clock;
  }

  get(id: AgentId): AgentRecord | undefined {
    const kept = this.#kept.get(id);
    return kept !== undefined && this.#clock.now() < kept.until ? kept.record : undefined;
  }

  /** An invalid entry counts as none, as it does in a feed. */
  add(host: NodeId, id: AgentId, encoded: Uint8Array): void {
    const entry = decodeValue(encoded);
    const read = entry.ok ? recordOfEntry(id, host, entry.value) : undefined;
    this.delete(id);
    if (!read?.ok || read.record.strong !== undefined) return;
    this.#kept.set(id, { record: read.record, until: this.#clock.now() + keptMs });
    this.onCount?.(read.record, 1);
    this.prune();
  }

  records(): AgentRecord[] {
    return [...this.#kept.values()].map(({ record }) => record);
  }

  delete(id: AgentId): void {
    const kept = this.#kept.get(id);
    if (kept === undefined) return;
    this.#kept.delete(id);
    this.onCount?.(kept.record, -1);
  }

  prune(): void {
    const now = this.#clock.now();
    for (const [id, { until }] of this.#kept) {
      if (now < until && this.#kept.size <= maxKept) return;
      this.delete(id);
    }
  }
}
