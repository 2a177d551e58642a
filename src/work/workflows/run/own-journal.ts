/**
 * Reads a run's journal for its owner, and holds what waits to be appended. Other nodes also add entries: signals,
 * approvals and cancellations. The core gets every entry, but only some values: the others are read when needed.
 */

import { reportUnless } from '../../../base/catching.ts';
import { maxLargeValueBytes } from '../../../base/encoding/value-reference.ts';
import { isQuorateError, messageOf } from '../../../base/errors.ts';
import { outsideOfRuns } from '../../../base/run-scope.ts';
import { delay } from '../../../base/runtime/clock.ts';
import { maxValueBytes } from '../../../protocols/store/declare.ts';
import type { OrderingOptions } from '../../../protocols/store/options.ts';
import { type ErrorMessages, isRetryable, parseReply } from '../../../protocols/store/store.ts';
import { causeIn, isUnstorable, notOwner } from '../failures.ts';
import {
  alwaysFits,
  asSent,
  bytesOfEntry,
  type Entry,
  entryOf,
  forPartIn,
  involvesOthers,
  isJournaled,
  isLargeValue,
  isNote,
  maxBatchBytes,
  type Written,
} from '../journal/commands.ts';
import { accepted } from '../journal/refusals.ts';
import { appendedSchema, entriesSchema } from '../journal/replies.ts';
import type { Outcomes, Tenure } from './tenure.ts';

/**
 * Delay before a rejected read or write is retried, in milliseconds. Space may be free by then, or a validator healthy.
 */
const refusedMs = 5_000;
/** How often a write is retried for lack of room. Other runs may be about to end, and free theirs. */
const maxRoomRetries = 2;
/** A read takes only the outline of entries while this many bytes of values wait for the code. */
const maxHeldBytes = 1 << 20;
/** No step starts while this many bytes wait to be written. */
const maxQueuedBytes = 16 << 20;

/** A dry run has no token. This one is never stale, and opens the values of a sealed run. */
const anyToken = Number.MAX_SAFE_INTEGER;

const notOwnerCodes: ReadonlySet<string> = new Set(['STALE_TOKEN', 'NOT_FOUND', 'STOPPED']);
const isNotOwner = (error: unknown): boolean => isQuorateError(error) && notOwnerCodes.has(error.code);
const isSmall = (entry: Written): boolean => bytesOfEntry(entry) <= maxValueBytes;
/** Only a result that the code has received already brings its own date. */
const isEarly = (entry: Written): boolean => 'at' in entry;
/** The validators may answer a refusal by assigning the run anew. */
const mayAddOthers = (entry: Written): boolean => entry.kind === 'refused' || forPartIn(entry)?.mayAddEntries === true;
const endsWell = (entry: Written): boolean =>
  entry.kind === 'continued' || (entry.kind === 'ended' && entry.name === 'done');

const retryForever = { withinMs: Number.POSITIVE_INFINITY, retryUnsent: true, need: 'open' } as const;
const refusalsOf = (id: string): ErrorMessages => ({
  STALE_TOKEN: () => `Another node has taken over run '${id}'.`,
});

/** Returns the field with which a command tells the release of a run's code. */
export const releaseField = ({ release }: Tenure): { readonly release: string } | undefined =>
  release === undefined ? undefined : { release };

export class OwnJournal {
  /** The run's last entry is on its way to the validators. */
  hasSentEnd = false;
  readonly #tenure: Tenure;
  readonly #entries: readonly Entry[];
  #outcomes: Outcomes | undefined;
  #queue: Written[] = [];
  #queuedBytes = 0;
  /** The last page that was read for its values. */
  #page: { readonly from: number; readonly entries: readonly Entry[] } | undefined;
  #writing: PromiseWithResolvers<void> | undefined;
  #reading: Promise<void> | undefined;

  constructor(tenure: Tenure) {
    this.#tenure = tenure;
    this.#entries = tenure.state.entries;
  }

  /** The outcomes that this node keeps for the run until they are stored, also from earlier executions. */
  get kept(): Iterable<Written> {
    return this.#needOutcomes().values();
  }

  keep(outcome: Written): void {
    this.#needOutcomes().set(outcomeKeyOf(outcome), outcome);
  }

  /** Makes the next execution on this node wait for steps that are still running. */
  expectOutcomes(ended: Promise<void>): void {
    this.#needOutcomes().expect(ended);
  }

  /** Stores the outcomes of earlier executions on this node, so that a step which outlasted a lease is not repeated. */
  async writeKept(): Promise<void> {
    const expected = this.#needOutcomes().expected();
    if (expected !== undefined) await expected;
    for (const outcome of this.kept) void this.write(outcome);
    await this.written();
  }

  #needOutcomes(): Outcomes {
    const { outcomesOf, mark } = this.#tenure.run;
    this.#outcomes ??= outcomesOf(this.#entries[0]?.at ?? 0, mark);
    return this.#outcomes;
  }

  /** Resolves when this entry and all earlier ones are in the journal or dropped, or `over` has aborted. */
  write(entry: Written): Promise<void> {
    this.hasSentEnd ||= entry.kind === 'ended';
    this.#queue.push(entry);
    this.#queuedBytes += bytesOfEntry(entry);
    if (this.#writing === undefined) {
      this.#writing = Promise.withResolvers();
      const { resolve } = this.#writing;
      // In the scope of the run, the command with a result would wait for that very result.
      void (this.#tenure.run.lead === 'one' ? outsideOfRuns(() => this.#flush(resolve)) : this.#flush(resolve));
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
    while (this.#entries.length < length && !this.#tenure.over.aborted) {
      this.#reading ??= this.#persist((within) => this.#readOn(within)).finally(() => {
        this.#reading = undefined;
      });
      await this.#reading;
    }
  }

  /** Returns the encoded value of an entry, as a promise if it must be fetched. That gives undefined if `over` aborts. */
  valueAt(index: number): Uint8Array | undefined | Promise<Uint8Array | undefined> {
    const { value } = this.#entries[index] as Entry;
    if (typeof value !== 'number' && !isLargeValue(value)) return value;
    return this.#persist(async (within) => {
      const stored = typeof value === 'number' ? await this.#reread(index, within) : (value as Uint8Array);
      const { store, questions = store.client } = this.#tenure.run;
      return (index === 0 ? questions : store.client).load(stored, within).catch((error: unknown) => {
        // No retry can mend this value. Its bytes cannot be decoded, so they fail the call.
        if (isQuorateError(error, 'UNSUPPORTED_VALUE')) return stored;
        throw error;
      });
    });
  }

  /**
   * Calls back with the run's last entry, if this execution has sent that and it is stored. An execution can stop
   * before the answer arrives, and then asks once.
   */
  withOwnEnd(use: (end: Entry) => void): void {
    if (!this.hasSentEnd) return;
    const { store } = this.#tenure.run;
    const check = (entries: readonly Entry[]): void => {
      const end = entries.at(-1);
      const hasMoved = entries.some(({ kind }) => kind === 'taken');
      if (end?.kind === 'ended' && end.node === store.self && !hasMoved) use(end);
    };
    if (this.#tenure.endedAs !== undefined) check(this.#entries.slice(-1));
    else {
      outsideOfRuns(() => this.#readPage('journal.read', this.#entries.length, {}))
        .then(({ entries }) => check(entries))
        .catch(reportUnless(store.onError, 'reading the end of a run', isQuorateError));
    }
  }

  async #readOn(within: OrderingOptions): Promise<void> {
    for (let from: number | undefined = this.#entries.length; from !== undefined;) {
      const isOutline = this.#tenure.state.heldBytes > maxHeldBytes;
      const page = await this.#readPage(isOutline ? 'journal.outline' : 'journal.read', from, within);
      this.learn(from, page.entries);
      from = page.next;
    }
  }

  async #reread(index: number, within: OrderingOptions): Promise<Uint8Array> {
    if (this.#page?.entries[index - this.#page.from] === undefined) {
      this.#page = { from: index, entries: (await this.#readPage('journal.read', index, within)).entries };
    }
    const { at, value } = this.#page.entries[index - this.#page.from] ?? {};
    // The run has ended, and its results are dropped. By now, its id may even belong to another run.
    if (typeof value !== 'object' || at !== this.#entries[index]?.at) throw notOwner();
    return value;
  }

  async #readPage(
    kind: string,
    after: number,
    within: OrderingOptions,
  ): Promise<{ readonly entries: readonly Entry[]; readonly next?: number | undefined }> {
    const { store, id, token } = this.#tenure.run;
    const query = { kind, id, after, details: true, token: token || anyToken };
    return parseReply(entriesSchema, accepted(await store.client.query(query, within)));
  }

  /** Repeats a read until it succeeds. Returns undefined if `over` has aborted, as it does when the run is lost. */
  async #persist<T>(attempt: (within: OrderingOptions) => Promise<T>): Promise<T | undefined> {
    const { store } = this.#tenure.run;
    const signal = this.#tenure.over.share();
    for (let isTold = false; !signal.aborted; isTold = true) {
      try {
        return await store.client.retry(attempt, { signal, withinMs: Number.POSITIVE_INFINITY, retryUnsent: true });
      } catch (error) {
        if (signal.aborted) break;
        if (isNotOwner(error)) this.#tenure.tell({ type: 'stop', reason: error });
        else if (!isTold) this.#tenure.warn(error);
        await delay(store.clock, refusedMs, signal);
      }
    }
    return undefined;
  }

  async #flush(done: () => void): Promise<void> {
    const { run, over } = this.#tenure;
    await undefined; // Batches the entries that are written in the same tick.
    let refusals = 0;
    let mayShare = true;
    while (this.#queue.length > 0 && !over.aborted) {
      const passing = this.#tenure.pass('send');
      if (passing !== undefined) await passing;
      if (over.aborted) break;
      const batch = this.#nextBatch();
      const upToResult = (run.lead === 'one' && batch.findIndex(isEarly) + 1) || batch.length;
      if (!mayShare) batch.length = upToResult;
      try {
        await this.#append(batch);
        for (const entry of this.#queue.splice(0, batch.length)) this.#queuedBytes -= bytesOfEntry(entry);
        if (refusals > 0) run.store.services?.holdUps.end(this);
        refusals = 0;
      } catch (error) {
        if (over.aborted) break;
        if (isNotOwner(error)) {
          this.#tenure.tell({ type: 'stop', reason: error });
          break;
        }
        // The result of a step may fit without what has followed from it.
        mayShare = false;
        if (upToResult < batch.length) continue;
        if (refusals === 0) this.#tenure.warn(error);
        refusals += 1;
        if (this.#givesUp(error, refusals)) continue;
        run.store.services?.holdUps.note(this, `the validators refuse a write of run '${run.id}'`, messageOf(error));
        await delay(run.store.clock, refusedMs, over.share());
      }
    }
    if (refusals > 0) run.store.services?.holdUps.end(this);
    this.#writing = undefined;
    done();
  }

  /** Drops refused entries, if the run can end without them or has waited enough for room. Returns whether it did. */
  #givesUp(error: unknown, refusals: number): boolean {
    // A stuck sender would need a person. So messages wait for room or an upgrade, until their run is cancelled.
    if (this.#queue.some(involvesOthers)) {
      const { aborted } = this.#tenure.halted;
      if (aborted) this.#replaceQueue(this.#queue.filter((entry) => !involvesOthers(entry)));
      return aborted;
    }
    // The run of a message has no caller at hand who could resume it, so it waits as well.
    if (this.#tenure.run.terms !== undefined && !this.#tenure.halted.aborted) return false;
    if (!isUnstorable(error)) return false;
    // The end of a durable call carries its agent's state, and that of an optimistic run builds on the results before it.
    const hasLoad = this.#tenure.isOfAgent || this.#queue.some(isEarly);
    const needsRoom = (entry: Written): boolean =>
      !alwaysFits(entry) || !isSmall(entry) || (hasLoad && endsWell(entry));
    const first = this.#queue.find(needsRoom);
    const rest = this.#queue.filter((entry) => !needsRoom(entry));
    const isEnding = rest.some((entry) => !isNote(entry)) || this.#tenure.halted.aborted;
    if (first === undefined || (!isEnding && refusals <= maxRoomRetries)) return false;
    this.#replaceQueue(rest);
    const { call = -1, name: was = '' } = 'call' in first ? first : {};
    if (!isEnding) this.#tenure.tell({ type: 'refuse', why: { call: call + 1, was, cause: causeIn(error) } });
    return true;
  }

  #replaceQueue(entries: Written[]): void {
    this.#queue = entries;
    this.#queuedBytes = entries.reduce((sum, entry) => sum + bytesOfEntry(entry), 0);
  }

  #nextBatch(): Written[] {
    let bytes = 0;
    const after = this.#queue.findIndex((entry, index) => {
      bytes += bytesOfEntry(entry) + 1_024;
      return bytes > maxBatchBytes && index > 0;
    });
    return this.#queue.slice(0, after < 0 ? this.#queue.length : after);
  }

  async #append(entries: readonly Written[]): Promise<void> {
    const { run, over, clock } = this.#tenure;
    const { store, id, token, sendEnd, onNext, preview, terms } = run;
    const claim = onNext !== undefined && entries.some(({ kind }) => kind === 'ended');
    const command = {
      kind: 'journal.append',
      id,
      token,
      entries: entries.map(asSent),
      ...(claim && { claim }),
      ...(claim && preview !== undefined && { preview }),
      ...(terms && { terms }),
      ...(run.limits && { limits: run.limits }),
      ...releaseField(this.#tenure),
    };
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
    const [from, length, at, next, waiting] = parseReply(
      appendedSchema,
      answer.ok ? answer.value : accepted(answer, refusalsOf(id)),
    );
    clock.hear(at, sentAt);
    // Skip the read only if exactly these entries were stored. The validators drop duplicates, may answer a wait
    // immediately, and may add entries of their own.
    if (entries.at(-1)?.kind === 'left') return;
    const added = entries.filter(isJournaled);
    const isCertain = entries.every((entry) => !mayAddOthers(entry) && (entry.kind !== 'waits' || added.length === 1));
    if (isCertain && length === from + added.length) {
      const stored = added.map((entry) => entryOf(entry, at, store.self));
      this.learn(from, stored, true);
    }
    if (next !== undefined) onNext?.(next, at, sentAt, waiting);
    if (this.#entries.length < length) await this.read(length);
  }

  /** Adds the entries from this index on, except those that the copy has. */
  learn(from: number, entries: readonly Entry[], areOwn = false): void {
    if (from > this.#entries.length) return; // Earlier entries are missing; a read will fetch them.
    for (const entry of entries.slice(this.#entries.length - from)) {
      if (!areOwn) this.#tenure.clock.hear(entry.at);
      if (outcomeKinds.has(entry.kind)) this.#needOutcomes().delete(outcomeKeyOf(entry));
      else if (entry.kind === 'ended' || entry.kind === 'continued')
        for (const outcome of this.#outcomes?.values() ?? []) this.#outcomes?.delete(outcomeKeyOf(outcome));
      this.#tenure.onEntry(entry);
    }
  }
}

const outcomeKinds: ReadonlySet<string> = new Set(['done', 'failed', 'undone', 'notUndone']);

/** A step and its undo have separate keys. */
const outcomeKeyOf = ({ kind, call }: Pick<Entry, 'call'> & { readonly kind: string }): string =>
  `${kind === 'undone' || kind === 'notUndone' ? 'undo ' : ''}${call}`;

/** The limit has room for the largest result and many small ones. Above it, the oldest outcomes are dropped. */
const maxUnwrittenBytes = maxLargeValueBytes + (16 << 20);
const costOf = ({ value }: Written): number => 1_024 + (value?.length ?? 0);

/**
 * The outcomes of steps that ran on this node and are not in a journal yet. They outlive the execution of their run,
 * because this node may lose the run and get it back.
 */
export class UnwrittenOutcomes {
  /** The outcomes by run, the oldest run first. Runs without outcomes are left out. */
  readonly #runs = new Map<string, Map<string, Written>>();
  readonly #expected = new Map<string, Promise<void>>();
  #bytes = 0;

  of(run: string): Outcomes {
    return {
      values: () => this.#runs.get(run)?.values() ?? [],
      set: (key, outcome) => this.#set(run, key, outcome),
      delete: (key) => this.#delete(run, key),
      expect: (ended) => {
        this.#expected.set(run, ended);
        void ended.then(() => this.#expected.delete(run));
      },
      expected: () => this.#expected.get(run),
    };
  }

  #set(run: string, key: string, outcome: Written): void {
    this.#delete(run, key);
    this.#runs.set(run, (this.#runs.get(run) ?? new Map<string, Written>()).set(key, outcome));
    this.#bytes += costOf(outcome);
    if (this.#bytes <= maxUnwrittenBytes) return;
    for (const [oldest, outcomes] of this.#runs) {
      for (const first of outcomes.keys()) {
        if (this.#bytes <= maxUnwrittenBytes) return;
        this.#delete(oldest, first);
      }
    }
  }

  #delete(run: string, key: string): void {
    const outcomes = this.#runs.get(run);
    const outcome = outcomes?.get(key);
    if (outcomes === undefined || outcome === undefined) return;
    this.#bytes -= costOf(outcome);
    outcomes.delete(key);
    if (outcomes.size === 0) this.#runs.delete(run);
  }
}
