/**
 * The owner's copy of a run's journal, and the entries that wait to be appended. Other nodes also add entries: signals,
 * approvals and cancellations. The copy has every entry, but only some values: the others are read when needed.
 */

import { isQuorateError, type QuorateError } from '../../../base/errors.ts';
import { outsideOfRuns } from '../../../base/run-scope.ts';
import { delay } from '../../../base/runtime/clock.ts';
import { type Answer, maxValueBytes } from '../../../protocols/store/declare.ts';
import type { OrderingOptions } from '../../../protocols/store/options.ts';
import { type ErrorMessages, isRetryable, parseReply, type Sent, type Store } from '../../../protocols/store/store.ts';
import { isUnstorable, notOwner } from '../failures.ts';
import {
  alwaysFits,
  appendedSchema,
  type Entry,
  entriesSchema,
  entryOf,
  isLargeValue,
  isNote,
  maxBatchBytes,
  type NextCall,
  type Written,
} from '../journal/commands.ts';
import { accepted } from '../journal/refusals.ts';
import type { Lookahead } from './lookahead.ts';
import type { RunClock } from './run-clock.ts';
import type { WideAbort } from './wide-abort.ts';

export interface OwnJournalParts {
  readonly store: Store;
  readonly id: string;
  /** It is 0 for a reader that does not own the run. */
  readonly token: () => number;
  /** Aborts all pending reads and writes. */
  readonly over: WideAbort;
  /** Called for each new entry, in order. */
  readonly onEntry: (entry: Entry, index: number) => void;
  readonly clock: Pick<RunClock, 'hear'>;
  /** Called after each batch of new entries. */
  readonly onNews: () => void;
  /** May send the command that ends the run well, as part of another. Without an answer, it is sent as usual. */
  readonly sendEnd?: ((command: Sent) => Promise<Answer | undefined> | undefined) | undefined;
  /** If set, the end of the run claims the next call of its agent. The command was sent at `sentAt`, and ran at `date`. */
  readonly onNext?: ((next: NextCall, date: number, sentAt: number) => void) | undefined;
  readonly lookahead?: Pick<Lookahead, 'outcome' | 'reacted'> | undefined;
  readonly isUndoing: () => boolean;
  /** Called when this entry has found no room for some time. It is dropped, with all that wait behind it. */
  readonly onNoRoom: (entry: Written, error: QuorateError) => void;
  /** Called when writing has become impossible: another node owns the run, or the run has ended. */
  readonly onLost: (error: unknown) => void;
}

/**
 * Delay before a rejected read or write is retried, in milliseconds. Space may be free by then, or a validator healthy.
 */
const refusedMs = 5_000;
/** How often a write is retried for lack of room. Other runs may be about to end, and free theirs. */
const maxRoomRetries = 2;
/** A read takes only the outline of entries while this many bytes of values wait for the code. */
const maxHeldBytes = 1 << 20;
/** Values up to this size stay in memory after the code has received them. They are smaller than their entry. */
const maxKeptBytes = 128;
/** No step starts while this many bytes wait to be written. */
const maxQueuedBytes = 16 << 20;

const notOwnerCodes: ReadonlySet<string> = new Set(['STALE_TOKEN', 'NOT_FOUND', 'STOPPED']);
const isNotOwner = (error: unknown): boolean => isQuorateError(error) && notOwnerCodes.has(error.code);
const bytesOf = ({ value }: { readonly value?: Entry['value'] }): number =>
  typeof value === 'object' ? value.length : 0;
const isSmall = (entry: Written): boolean => bytesOf(entry) <= maxValueBytes;
const endsWell = (entry: Written): boolean =>
  entry.kind === 'continued' || (entry.kind === 'ended' && entry.name === 'done');

const retryForever = { withinMs: Number.POSITIVE_INFINITY, retryUnsent: true, need: 'open' } as const;
const refusalsOf = (id: string): ErrorMessages => ({
  STALE_TOKEN: () => `Another node has taken over run '${id}'.`,
});

export class OwnJournal {
  readonly entries: Entry[] = [];
  readonly #parts: OwnJournalParts;
  #queue: Written[] = [];
  #queuedBytes = 0;
  /** The size of the values in `entries` that `release` would drop. */
  #heldBytes = 0;
  /** The last page that was read for its values. */
  #page: { readonly from: number; readonly entries: readonly Entry[] } = { from: 0, entries: [] };
  #writing: PromiseWithResolvers<void> | undefined;
  #reading: Promise<void> | undefined;

  constructor(parts: OwnJournalParts) {
    this.#parts = parts;
  }

  /** Resolves when this entry and all earlier ones are in the journal or dropped, or `over` has aborted. */
  write(entry: Written): Promise<void> {
    this.#queue.push(entry);
    this.#queuedBytes += bytesOf(entry);
    if (this.#writing === undefined) {
      this.#writing = Promise.withResolvers();
      const { resolve } = this.#writing;
      // In the scope of the run, the command with a result would wait for that very result.
      void (this.#parts.lookahead ? outsideOfRuns(() => this.#flush(resolve)) : this.#flush(resolve));
    }
    return this.#writing.promise;
  }

  /** Returns a promise like that of `write`, if entries wait to be written. */
  written(): Promise<void> | undefined {
    return this.#writing?.promise;
  }

  /** Releases those who wait for a write, once `over` has aborted. */
  close(): void {
    this.#writing?.resolve();
  }

  get isBehind(): boolean {
    return this.#queuedBytes > maxQueuedBytes;
  }

  /** Resolves when the local copy has `length` entries, or `over` has aborted. */
  async read(length: number): Promise<void> {
    while (this.entries.length < length && !this.#parts.over.aborted) {
      this.#reading ??= this.#persist((within) => this.#readOn(within)).finally(() => {
        this.#reading = undefined;
      });
      await this.#reading;
    }
  }

  /** Returns the encoded value of an entry, as a promise if it must be fetched. That gives undefined if `over` aborts. */
  valueAt(index: number): Uint8Array | undefined | Promise<Uint8Array | undefined> {
    const { value } = this.entries[index] as Entry;
    if (typeof value !== 'number' && !isLargeValue(value)) return value;
    return this.#persist(async (within) => {
      const stored = typeof value === 'number' ? await this.#reread(index, within) : (value as Uint8Array);
      return this.#parts.store.client.load(stored, within).catch((error: unknown) => {
        // No retry can mend this value. Its bytes cannot be decoded, so they fail the call.
        if (isQuorateError(error, 'UNSUPPORTED_VALUE')) return stored;
        throw error;
      });
    });
  }

  /** Drops the value of an entry from memory. */
  release(index: number): void {
    const entry = this.entries[index] as Entry;
    const bytes = bytesOf(entry);
    if (bytes <= maxKeptBytes) return;
    this.entries[index] = { ...entry, value: bytes };
    this.#heldBytes -= bytes;
  }

  async #readOn(within: OrderingOptions): Promise<void> {
    for (let from: number | undefined = this.entries.length; from !== undefined; ) {
      const isOutline = this.#heldBytes > maxHeldBytes;
      const page = await this.#readPage(isOutline ? 'journal.outline' : 'journal.read', from, within);
      this.learn(from, page.entries);
      from = page.next;
    }
  }

  async #reread(index: number, within: OrderingOptions): Promise<Uint8Array> {
    if (this.#page.entries[index - this.#page.from] === undefined) {
      this.#page = { from: index, entries: (await this.#readPage('journal.read', index, within)).entries };
    }
    const { at, value } = this.#page.entries[index - this.#page.from] ?? {};
    // The run has ended, and its results are dropped. By now, its id may even belong to another run.
    if (typeof value !== 'object' || at !== this.entries[index]?.at) throw notOwner();
    return value;
  }

  async #readPage(
    kind: string,
    after: number,
    within: OrderingOptions,
  ): Promise<{ readonly entries: readonly Entry[]; readonly next?: number | undefined }> {
    const { store, id, token } = this.#parts;
    const query = { kind, id, after, details: true, ...(token() > 0 && { token: token() }) };
    return parseReply(entriesSchema, accepted(await store.client.query(query, within)));
  }

  /** Repeats a read until it succeeds. Returns undefined if `over` has aborted, as it does when the run is lost. */
  async #persist<T>(attempt: (within: OrderingOptions) => Promise<T>): Promise<T | undefined> {
    const { store, id, over, onLost } = this.#parts;
    const signal = over.share();
    for (let isTold = false; !signal.aborted; isTold = true) {
      try {
        return await store.client.retry(attempt, { signal, withinMs: Number.POSITIVE_INFINITY, retryUnsent: true });
      } catch (error) {
        if (signal.aborted) break;
        if (isNotOwner(error)) onLost(error);
        else if (!isTold) store.onError(error, `workflow run '${id}'`);
        await delay(store.clock, refusedMs, signal);
      }
    }
    return undefined;
  }

  async #flush(done: () => void): Promise<void> {
    const { store, id, over, onLost, lookahead } = this.#parts;
    await undefined; // Batches the entries that are written in the same tick.
    let refusals = 0;
    let mayShare = true;
    while (this.#queue.length > 0 && !over.aborted) {
      if (lookahead?.reacted !== undefined) await lookahead.reacted;
      if (over.aborted) break;
      const batch = this.#nextBatch();
      const upToResult = batch.indexOf(lookahead?.outcome as Written) + 1 || batch.length;
      if (!mayShare) batch.length = upToResult;
      try {
        await this.#append(batch);
        for (const entry of this.#queue.splice(0, batch.length)) this.#queuedBytes -= bytesOf(entry);
        refusals = 0;
      } catch (error) {
        if (over.aborted) break;
        if (isNotOwner(error)) {
          onLost(error);
          break;
        }
        // The result of a step may fit without what has followed from it.
        mayShare = false;
        if (upToResult < batch.length) continue;
        if (refusals === 0) store.onError(error, `workflow run '${id}'`);
        refusals += 1;
        if (isUnstorable(error) && this.#givesUp(error, refusals)) continue;
        await delay(store.clock, refusedMs, over.share());
      }
    }
    this.#writing = undefined;
    done();
  }

  /** Drops the entries that need room, if the run can end without them or has waited enough. Returns whether it did. */
  #givesUp(error: QuorateError, refusals: number): boolean {
    // The end of a durable call carries its agent's state, and that of an optimistic run builds on the results before it.
    const hasLoad = this.#parts.sendEnd !== undefined || this.#queue.some((entry) => 'at' in entry);
    const needsRoom = (entry: Written): boolean =>
      !alwaysFits(entry) || !isSmall(entry) || (hasLoad && endsWell(entry));
    const first = this.#queue.find(needsRoom);
    const rest = this.#queue.filter((entry) => !needsRoom(entry));
    const isEnding = rest.some((entry) => !isNote(entry)) || this.#parts.isUndoing();
    if (first === undefined || (!isEnding && refusals <= maxRoomRetries)) return false;
    this.#queue = rest;
    this.#queuedBytes = rest.reduce((sum, entry) => sum + bytesOf(entry), 0);
    if (!isEnding) this.#parts.onNoRoom(first, error);
    return true;
  }

  #nextBatch(): Written[] {
    let bytes = 0;
    const after = this.#queue.findIndex((entry, index) => {
      bytes += bytesOf(entry) + 1_024;
      return bytes > maxBatchBytes && index > 0;
    });
    return this.#queue.slice(0, after < 0 ? this.#queue.length : after);
  }

  async #append(entries: readonly Written[]): Promise<void> {
    const { store, id, token, over } = this.#parts;
    const { sendEnd, onNext, clock } = this.#parts;
    const claim = onNext !== undefined && entries.some(({ kind }) => kind === 'ended');
    const command = { kind: 'journal.append', id, token: token(), entries, ...(claim && { claim }) };
    const sentAt = store.clock.now();
    let answer = sendEnd && entries.some(endsWell) ? await sendEnd(command) : undefined;
    try {
      // Only uploads and retries need a signal. One command ends by itself, and its token fences it.
      if (entries.every(isSmall)) answer ??= await store.client.submit(command);
    } catch (error) {
      if (!isRetryable(error)) throw error;
    }
    answer ??= await store.client.repeat(command, { ...retryForever, signal: over.share() });
    over.throwIfAborted();
    const [from, length, at, next] = parseReply(
      appendedSchema,
      answer.ok ? answer.value : accepted(answer, refusalsOf(id)),
    );
    clock.hear(at, sentAt);
    // Skip the read only if exactly these entries were stored. The validators drop duplicates, may answer a wait
    // immediately, and may answer a refusal by assigning the run anew.
    if (entries.at(-1)?.kind === 'left') return;
    const isCertain = entries.every(({ kind }) => kind !== 'refused' && (kind !== 'waits' || entries.length === 1));
    if (isCertain && length === from + entries.length) {
      const stored = entries.map((entry) => entryOf(entry, at, store.self));
      this.learn(from, stored, true);
    }
    if (next !== undefined) onNext?.(next, at, sentAt);
    if (this.entries.length < length) await this.read(length);
  }

  /** Adds the entries from this index on, except those that the copy has. */
  learn(from: number, entries: readonly Entry[], areOwn = false): void {
    if (from > this.entries.length) return; // Earlier entries are missing; a read will fetch them.
    for (const entry of entries.slice(this.entries.length - from)) {
      this.entries.push(entry);
      if (!areOwn) this.#parts.clock.hear(entry.at);
      if (bytesOf(entry) > maxKeptBytes) this.#heldBytes += bytesOf(entry);
      this.#parts.onEntry(entry, this.entries.length - 1);
    }
    this.#parts.onNews();
  }
}
