/** The batches that a validator has executed, and keeps in memory until the archive has them. Pure. */
import type { ValueReference } from '../../../base/encoding/value-reference.ts';
import type { Hash } from '../../../storage/chunk-store.ts';
import type { Batch, CheckpointProof } from '../../pbft/messages.ts';

/** Beyond these, the oldest batches are dropped. The archive then goes on from a later snapshot. */
const maxBytes = 64 << 20;
const maxValueBytes = 2 ** 30;
/** What keeping a batch costs besides its bytes. */
const overheadBytes = 256;

export interface Decided extends Pick<Batch, 'bytes' | 'digest' | 'time'> {
  readonly seq: number;
  /** When it was executed, on the monotonic clock. */
  readonly at: number;
  /** The large values that came into use with it. */
  readonly values: readonly ValueReference[];
  /** Set once it is a stable checkpoint. */
  proof?: CheckpointProof;
}

export class Backlog {
  /** The last sequence that was executed. */
  last = 0;
  /** Without gaps, up to `last`. */
  readonly #batches = new Map<number, Decided>();
  /** The values of batches that have yet to be added. */
  readonly #early = new Map<number, ValueReference[]>();
  /** The latest sequence that used each value. */
  readonly #usedAt = new Map<Hash, number>();
  #bytes = 0;
  #valueBytes = 0;

  get first(): number {
    return this.last - this.#batches.size + 1;
  }

  get(seq: number): Decided | undefined {
    return this.#batches.get(seq);
  }

  /** Returns true if a batch after `seq` has begun to use the value. */
  usesAfter(seq: number, { hash }: ValueReference): boolean {
    return (this.#usedAt.get(hash) ?? 0) > seq;
  }

  /** Returns true if the batches after `seq` have begun to use values of this size in all. */
  usesBytesAfter(seq: number, bytes: number): boolean {
    let sum = 0;
    for (let at = this.last; at > seq && at >= this.first && sum < bytes; at--)
      for (const value of this.get(at)?.values ?? []) sum += value.bytes;
    return sum >= bytes;
  }

  onUsed(seq: number, value: ValueReference): void {
    this.#early.getOrInsertComputed(seq, () => []).push(value);
  }

  add(seq: number, { bytes, digest, time }: Batch, at: number): void {
    if (seq !== this.last + 1) this.skipTo(seq - 1);
    const values = this.#early.get(seq) ?? [];
    this.#early.delete(seq);
    // A copy, because the bytes may be a small part of a buffer of the network.
    this.#batches.set(seq, { seq, bytes: new Uint8Array(bytes), digest, time, at, values });
    this.last = seq;
    this.#bytes += bytes.length + overheadBytes;
    for (const value of values) {
      this.#usedAt.set(value.hash, seq);
      this.#valueBytes += value.bytes;
    }
  }

  /** The replica has the state of `seq`, without having executed up to there. */
  skipTo(seq: number): void {
    while (this.#batches.size > 0) this.#dropFirst();
    for (const early of this.#early.keys()) if (early <= seq) this.#early.delete(early);
    this.last = seq;
  }

  /** Drops what is archived or exceeds the limits. Batches after the stable checkpoint stay: a snapshot needs them. */
  trim(archived: number, stable: number): void {
    while (this.first <= Math.min(stable, this.last)) {
      if (this.first > archived && this.#bytes <= maxBytes && this.#valueBytes <= maxValueBytes) return;
      this.#dropFirst();
    }
  }

  #dropFirst(): void {
    const { seq, bytes, values } = this.#batches.get(this.first) as Decided;
    this.#batches.delete(seq);
    this.#bytes -= bytes.length + overheadBytes;
    for (const value of values) {
      if (this.#usedAt.get(value.hash) === seq) this.#usedAt.delete(value.hash);
      this.#valueBytes -= value.bytes;
    }
  }
}
