/**
 * Gives the code of a run its outcomes one at a time, in journal order. The code reacts to each before it receives the
 * next. Each replay therefore makes the same calls under the same numbers, even with concurrent calls. Nothing here keeps
 * a result once the code has received it.
 */
import { Alarm } from '../../base/runtime/alarm.ts';
import type { Clock } from '../../base/runtime/clock.ts';
import type { Turns } from '../../base/runtime/turns.ts';
import type { CrashCount } from './crash-count.ts';
import type { StuckReason } from './failures.ts';
import type { Entry } from './journal/commands.ts';
import { isOutcome, type OpenCalls } from './open-calls.ts';
import type { EarlyOutcome } from './optimism.ts';
import type { OwnJournal } from './own-journal.ts';
import type { Progress } from './progress.ts';
import { isUndoing } from './undoing.ts';
import type { WideAbort } from './wide-abort.ts';

interface DeliveryParts {
  readonly clock: Clock;
  readonly turns: Turns;
  readonly journal: OwnJournal;
  readonly calls: OpenCalls;
  readonly progress: Progress;
  readonly crashes: CrashCount;
  readonly over: WideAbort;
  readonly ending: WideAbort;
  readonly refuse: (why: StuckReason) => void;
  readonly undo: (entry: Entry, value: Uint8Array | undefined) => void;
  /** Called when the code has received all that it can. */
  readonly onRest: (isAtEnd: boolean) => void;
}

/** Time for the code to reach the next call in the journal, in milliseconds. A guess: only steps should take time. */
const stallMs = 30_000;

export class Delivery {
  /** The number of journal entries delivered to the code. */
  count = 0;
  isBusy = false;
  /** When set, the code receives no more outcomes. */
  isFrozen = false;
  /** The time at which the latest call ended; 0 before the code runs. */
  now = 0;
  /** The same, or the later time at which the run got an owner after that. */
  resumedAt = 0;
  readonly #parts: DeliveryParts;
  readonly #stall: Alarm;
  #reaction: Promise<void> | undefined;
  #early: EarlyOutcome | undefined;

  constructor(parts: DeliveryParts) {
    this.#parts = parts;
    this.#stall = new Alarm(parts.clock, () => this.refuseNext());
  }

  begin(first: Entry): void {
    this.now = first.at;
    this.resumedAt = this.#parts.progress.heardAt(0, first);
  }

  stop(): void {
    this.#stall.cancel();
  }

  waitFor(reaction: Promise<void>): void {
    this.#reaction = reaction;
    this.#stall.cancel();
    void this.proceed();
  }

  /** Delivers what will be the journal's next outcome. Its entry then finds no open call. */
  anticipate(outcome: EarlyOutcome): void {
    this.#early = outcome;
    void this.proceed();
  }

  async proceed(): Promise<void> {
    const { clock, turns, journal, calls, crashes, over, ending, onRest } = this.#parts;
    if (this.isBusy || this.now === 0 || over.aborted) return;
    this.isBusy = true;
    await settled();
    for (;;) {
      while (this.#reaction !== undefined) await this.#react();
      if (this.#deliverEarly()) {
        await settled();
        continue;
      }
      const next = this.#next();
      if (next === undefined || over.aborted) break;
      // The last outcome may be what makes the code end its process, and undoing does not need it.
      this.isFrozen ||= crashes.isOnCode && ending.aborted && calls.ahead.size === 0;
      const isNeeded = next.kind === 'failing' || (isOutcome(next) && !this.isFrozen);
      const found = isNeeded ? journal.valueAt(this.count) : undefined;
      const value = found instanceof Promise ? await found : found;
      for (let turn = turns.wait(); turn !== undefined; turn = turns.wait()) await turn;
      if (over.aborted) break;
      journal.release(this.count);
      this.#deliver(next, value, this.count++);
      if (isOutcome(next) || isUndoing(next)) await settled();
    }
    this.isBusy = false;
    const isAtEnd = this.count === journal.entries.length;
    if (isAtEnd || over.aborted) this.#stall.cancel();
    else this.#stall.setBy(clock.now() + stallMs);
    onRest(isAtEnd);
  }

  refuseNext(): void {
    const next = this.#parts.journal.entries[this.count];
    if (next !== undefined && this.#next() === undefined)
      this.#parts.refuse({ call: (next.call ?? 0) + 1, was: next.name ?? '' });
  }

  async #react(): Promise<void> {
    const reaction = this.#reaction;
    this.#reaction = undefined;
    await reaction;
    await settled();
  }

  /** Returns the next entry, unless it is the outcome of a call that the code has not made yet. */
  #next(): Entry | undefined {
    const { journal, calls } = this.#parts;
    const entry = journal.entries[this.count];
    const mustWait = entry !== undefined && isOutcome(entry) && !this.isFrozen && (entry.call ?? 0) >= calls.made;
    return mustWait ? undefined : entry;
  }

  #deliverEarly(): boolean {
    const { calls, ending } = this.#parts;
    const outcome = this.#early;
    this.#early = undefined;
    if (outcome === undefined || this.isFrozen || ending.aborted) return false;
    this.now = outcome.at;
    this.resumedAt = outcome.at;
    calls.settle(outcome, outcome.value, -1); // Only waits use the index.
    return true;
  }

  #deliver(entry: Entry, value: Uint8Array | undefined, index: number): void {
    const { calls, progress, undo } = this.#parts;
    if (isUndoing(entry)) {
      this.isFrozen = true;
      undo(entry, value);
    }
    if (this.isFrozen || !isOutcome(entry) || !calls.has(entry.call ?? -1)) return;
    this.now = entry.at;
    this.resumedAt = progress.heardAt(index, entry);
    calls.settle(entry, value, index);
  }
}

/** Resolves when the microtask queue has drained. Must be called from a microtask. */
const settled = (): Promise<void> => new Promise((resolve) => process.nextTick(resolve));
