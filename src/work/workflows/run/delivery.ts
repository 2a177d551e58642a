/**
 * Gives the code of a run its outcomes: one at a time, in journal order. The code reacts to each before it receives the
 * next. Each replay therefore makes the same calls under the same numbers, even with concurrent calls.
 */

import { isSameStored } from '../../../base/encoding/same-value.ts';
import { Alarm } from '../../../base/runtime/alarm.ts';
import type { Clock } from '../../../base/runtime/clock.ts';
import type { StuckReason } from '../failures.ts';
import { type Entry, isNote } from '../journal/commands.ts';
import type { AttemptParts } from './attempts.ts';
import type { CrashIsolation } from './crash-isolation.ts';
import { isOutcome, type OpenCalls } from './open-calls.ts';
import type { EarlyOutcome } from './optimism.ts';
import type { OwnJournal } from './own-journal.ts';
import type { Replay } from './replay.ts';
import type { Tenure } from './tenure.ts';
import type { WideAbort } from './wide-abort.ts';

export interface DeliveryParts extends Pick<AttemptParts, 'turns'> {
  readonly clock: Clock;
  /** Replaces `defaultStallMs`. The time begins anew if the code `isExcused` at its end. */
  readonly stall?: { readonly ms: number; isExcused(): boolean } | undefined;
  readonly journal: OwnJournal;
  readonly calls: OpenCalls;
  readonly replay: Replay;
  readonly isolation: CrashIsolation;
  readonly tenure: Tenure;
  readonly ending: WideAbort;
  readonly refuse: (why: StuckReason) => void;
  /** Called if the code does not make the call whose outcome is next in the journal. */
  readonly onStall: () => void;
  readonly onUndoing: (entry: Entry, value: Uint8Array | undefined) => void;
  /** Called when the code has reacted to all that it can receive now. */
  readonly onRest: (isAtEnd: boolean) => void;
}

/** Time for the code to reach the next call in the journal, in milliseconds. A guess: only steps should take time. */
export const defaultStallMs = 30_000;

export const isUndoing = ({ kind }: Entry): boolean => kind === 'cancel' || kind === 'failing';

export class Delivery {
  /** The number of journal entries that the code has received. */
  count = 0;
  /** The agreed time at which the latest call ended. It is 0 before the code runs. */
  now = 0;
  /** Sleeps count from this time: `now`, or the later time at which the run got an owner again. */
  resumedAt = 0;
  /** The index of the last outcome that the code has received. */
  lastOutcome = 0;
  isBusy = false;
  isFrozen = false;
  readonly #parts: DeliveryParts;
  readonly #stall: Alarm;
  /** Resolves when code that runs in a client has reacted to its last outcome. */
  #reaction: Promise<void> | undefined;
  /** An outcome that the code receives before it is stored. Its entry then finds no open call. */
  #early: EarlyOutcome | undefined;

  constructor(parts: DeliveryParts) {
    this.#parts = parts;
    this.#stall = new Alarm(parts.clock, () => (parts.stall?.isExcused() ? void this.deliver() : parts.onStall()));
  }

  /** The next entry, if it waits for a call that the code has not made. */
  get unclaimed(): Entry | undefined {
    return this.#next() === undefined ? this.#parts.journal.entries[this.count] : undefined;
  }

  begin(first: Entry): void {
    this.now = first.at;
    this.resumedAt = this.#parts.calls.heardAt(0, first);
  }

  /** From now on, the code receives no more outcomes. */
  freeze(): void {
    this.isFrozen = true;
  }

  stop(): void {
    this.#stall.cancel();
  }

  offerEarly(outcome: EarlyOutcome): void {
    this.#early = outcome;
    void this.deliver();
  }

  waitFor(reaction: Promise<void>): void {
    this.#reaction = reaction;
    this.#stall.cancel();
    void this.deliver();
  }

  /** Gives the code all outcomes that it can receive now. A value is not kept once the code has received it. */
  async deliver(): Promise<void> {
    const { clock, turns, journal, calls, replay, isolation, tenure, ending } = this.#parts;
    const { over } = tenure;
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
      this.isFrozen ||= isolation.crashes.isOnCode && ending.aborted && calls.ahead.size === 0;
      const isNeeded = next.kind === 'failing' || (isOutcome(next) && !this.isFrozen) || this.#isQuestionToCheck(next);
      const found = isNeeded ? journal.valueAt(this.count) : undefined;
      const value = found instanceof Promise ? await found : found;
      for (let turn = turns.wait(); turn !== undefined; turn = turns.wait()) await turn;
      if (over.aborted) break;
      journal.release(this.count);
      this.#deliverEntry(next, value, this.count++);
      if (replay.isRetracedBy(this.count) && !this.isFrozen) replay.finish();
      if (isOutcome(next) || isUndoing(next)) await settled();
    }
    this.isBusy = false;
    const isAtEnd = this.count === journal.entries.length;
    if (isAtEnd || over.aborted) this.#stall.cancel();
    else this.#stall.setBy(clock.now() + (this.#parts.stall?.ms ?? defaultStallMs));
    this.#parts.onRest(isAtEnd);
    tenure.lookahead?.onRest();
  }

  async #react(): Promise<void> {
    const reaction = this.#reaction;
    this.#reaction = undefined;
    await reaction;
    await settled();
  }

  /** Returns the next entry, unless it belongs to a call that the code has not made yet. */
  #next(): Entry | undefined {
    const { journal, calls, ending } = this.#parts;
    const entry = journal.entries[this.count];
    if (entry === undefined || this.isFrozen || (entry.call ?? -1) < calls.made) return entry;
    return isNote(entry) && ending.aborted ? entry : undefined;
  }

  #isQuestionToCheck({ kind, call = -1 }: Entry): boolean {
    const { calls, replay, ending } = this.#parts;
    const isReplay = replay.isOn || ending.aborted;
    return kind === 'waits' && isReplay && !this.isFrozen && calls.questionOf(call) !== undefined;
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

  #deliverEntry(entry: Entry, value: Uint8Array | undefined, index: number): void {
    const { calls, tenure, refuse, onUndoing } = this.#parts;
    tenure.lookahead?.onDelivered(entry);
    if (isUndoing(entry)) {
      this.isFrozen = true;
      onUndoing(entry, value);
    }
    const { call = -1, name: was = '' } = entry;
    if (this.#isQuestionToCheck(entry) && value && !isSameStored(value, calls.questionOf(call) as Uint8Array))
      refuse({ call: call + 1, was, is: was, asksOther: true });
    if (this.isFrozen || !isOutcome(entry) || !calls.has(call)) return;
    this.lastOutcome = index;
    this.now = entry.at;
    this.resumedAt = calls.heardAt(index, entry);
    calls.settle(entry, value, index);
  }
}

/** Resolves when the microtask queue has drained. Must be called from a microtask. */
const settled = (): Promise<void> => new Promise((resolve) => process.nextTick(resolve));
