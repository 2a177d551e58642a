/**
 * The owner's copy of a run's journal, and the entries that wait to be appended. Other nodes also add entries: signals,
 * approvals and cancellations.
 */

import { isQuorateError } from '../../base/errors.ts';
import { pause } from '../../base/runtime/clock.ts';
import { understood } from '../../protocols/coordination/client/answers.ts';
import type { OrderingOptions } from '../../protocols/coordination/client/ordering.ts';
import type { CoordinationTools } from '../../protocols/coordination/client/tools.ts';
import { appendedSchema, type Entry, entriesSchema, maxBatchBytes, type Written } from './journal/commands.ts';
import { accepted } from './journal/refusals.ts';

export interface OwnJournalParts {
  readonly tools: Pick<CoordinationTools, 'client' | 'clock' | 'self' | 'onError'>;
  readonly id: string;
  readonly token: number;
  /** Aborts all pending reads and writes. */
  readonly over: AbortSignal;
  /** Called for each new entry, in order. */
  readonly onEntry: (entry: Entry) => void;
  /** Called after each batch of new entries. */
  readonly onNews: () => void;
  /** Returns whether a rejected entry should be written again. */
  readonly isWanted: (entry: Written) => boolean;
  /** Called when writing has become impossible: another node owns the run, or the run has ended. */
  readonly onLost: (error: unknown) => void;
}

/**
 * Delay before a rejected read or write is retried, in milliseconds. Space may be free by then, or a validator healthy.
 */
const refusedMs = 5_000;
const losses: ReadonlySet<string> = new Set(['STALE_TOKEN', 'NOT_FOUND', 'STOPPED']);
const isLoss = (error: unknown): boolean => isQuorateError(error) && losses.has(error.code);

export class OwnJournal {
  readonly entries: Entry[] = [];
  readonly #parts: OwnJournalParts;
  readonly #queue: Written[] = [];
  #writing: Promise<void> | undefined;
  #reading: Promise<void> | undefined;

  constructor(parts: OwnJournalParts) {
    this.#parts = parts;
  }

  /** Resolves when this entry and all earlier ones are in the journal, or `over` has aborted. */
  write(entry: Written): Promise<void> {
    this.#queue.push(entry);
    this.#writing ??= this.#flush();
    return this.#writing;
  }

  async written(): Promise<void> {
    await this.#writing;
  }

  /** Resolves when the local copy has `length` entries, or `over` has aborted. */
  async read(length: number): Promise<void> {
    while (this.entries.length < length && !this.#parts.over.aborted) {
      this.#reading ??= this.#read().finally(() => {
        this.#reading = undefined;
      });
      await this.#reading;
    }
  }

  async #read(): Promise<void> {
    const { tools, id, over: signal, onLost } = this.#parts;
    const { client, clock, onError } = tools;
    const readOn = async (within: OrderingOptions): Promise<void> => {
      let from = this.entries.length;
      const query = { kind: 'journal.read', id, after: from };
      for await (const { entries } of client.pages(query, entriesSchema, ({ next }) => next, within)) {
        this.#learn(from, entries);
        from += entries.length;
      }
    };
    for (let isTold = false; !signal.aborted; isTold = true) {
      try {
        await client.retry(readOn, { signal, withinMs: Number.POSITIVE_INFINITY, isPatient: true });
        return;
      } catch (error) {
        if (signal.aborted) return;
        if (isLoss(error)) {
          onLost(error);
          return;
        }
        if (!isTold) onError(error, `workflow run '${id}'`);
        await pause(clock, refusedMs, signal).catch(() => undefined);
      }
    }
  }

  async #flush(): Promise<void> {
    const { tools, id, over, isWanted, onLost } = this.#parts;
    await undefined; // Batches the entries that are written in the same tick.
    let wasRefused = false;
    while (this.#queue.length > 0 && !over.aborted) {
      const batch = this.#nextBatch();
      try {
        await this.#append(batch);
        wasRefused = false;
      } catch (error) {
        if (over.aborted) break;
        if (isLoss(error)) {
          onLost(error);
          break;
        }
        if (!wasRefused) tools.onError(error, `workflow run '${id}'`);
        wasRefused = true;
        this.#queue.unshift(...batch.filter(isWanted));
        await pause(tools.clock, refusedMs, over).catch(() => undefined);
      }
    }
    this.#writing = undefined;
  }

  #nextBatch(): Written[] {
    let bytes = 0;
    const after = this.#queue.findIndex(({ value }, index) => {
      bytes += (value?.length ?? 0) + 1_024;
      return bytes > maxBatchBytes && index > 0;
    });
    return this.#queue.splice(0, after < 0 ? this.#queue.length : after);
  }

  async #append(entries: readonly Written[]): Promise<void> {
    const { tools, id, token, over: signal } = this.#parts;
    const command = { kind: 'journal.append', id, token, entries };
    const patience = { signal, withinMs: Number.POSITIVE_INFINITY, isPatient: true };
    const answer = accepted(await tools.client.repeat(command, patience), {
      STALE_TOKEN: () => `Another node has taken over run '${id}'.`,
      LIMIT_EXCEEDED: () => 'The journals of workflows are full. This run waits until others have ended.',
    });
    const [from, length, at] = understood(appendedSchema, answer);
    const asStored = entries.map((entry) => ({ at, node: tools.self, ...entry }));
    // Skip the read only if exactly these entries were stored. The validators drop duplicates, and may answer a wait
    // immediately.
    const isCertain = entries.length === 1 || entries.every(({ kind }) => kind !== 'waits');
    if (isCertain && length === from + entries.length) this.#learn(from, asStored);
    await this.read(length);
  }

  #learn(from: number, entries: readonly Entry[]): void {
    if (from > this.entries.length) return; // Earlier entries are missing; a read will fetch them.
    for (const entry of entries.slice(this.entries.length - from)) {
      this.entries.push(entry);
      this.#parts.onEntry(entry);
    }
    this.#parts.onNews();
  }
}
