/**
 * Executes one run on the node that owns it. The workflow code always runs from the start, and its calls are numbered.
 * A call whose outcome is in the journal receives that outcome. Any other call is performed, and its outcome is written
 * to the journal before the code receives it.
 *
 * The code receives outcomes one at a time, in journal order. Each replay therefore makes the same calls under the same
 * numbers, even with concurrent calls. If the name of a call differs from the journal's entry for that number, the code
 * has changed. Nothing here keeps a result once the code has received it.
 */

import { encodeLarge, encodeValue } from '../../base/encoding/codec.ts';
import { QuorateError } from '../../base/errors.ts';
import { Alarm } from '../../base/runtime/alarm.ts';
import { pause } from '../../base/runtime/clock.ts';
import { ignorePromise } from '../../base/runtime/emitter.ts';
import type { OwnContext } from '../../base/runtime/own-context.ts';
import type { Value } from '../../base/value.ts';
import type { CoordinationTools } from '../../protocols/coordination/client/tools.ts';
import { type AttemptParts, Attempts, type Tries } from './attempts.ts';
import type { StepContext } from './calls.ts';
import {
  calledInStep,
  causeIn,
  codeHasChanged,
  decoded,
  encodeFailure,
  type Failure,
  failureIn,
  isUnstorable,
  lostTooMany,
  type Obstacle,
  tooManyCalls,
} from './failures.ts';
import { type Entry, maxCalls, type Written } from './journal/commands.ts';
import { OwnJournal } from './own-journal.ts';
import type { Outcomes } from './unwritten-outcomes.ts';
import { WideAbort } from './wide-abort.ts';

export interface ExecutionParts extends AttemptParts {
  readonly tools: Pick<CoordinationTools, 'client' | 'clock' | 'rng' | 'self' | 'telemetry' | 'onError'>;
  readonly code: (execution: Execution, input: Value) => unknown;
  /** The asynchronous context in which the code and the undos start. */
  readonly context: OwnContext;
  /** Returns this run's outcomes that are not in the journal yet. `startedAt` distinguishes runs that reuse an id. */
  readonly outcomesOf: (startedAt: number) => Outcomes;
  /** Returns this node's estimate of agreed time. */
  readonly agreedNow: () => number;
}

/** A call whose outcome the code has not received yet. */
interface Call {
  readonly resolve: (value: Value) => void;
  readonly reject: (error: Error) => void;
  readonly errorOf: CallTerms['errorOf'];
}

export interface CallTerms {
  /** Performs the call and writes its outcome. `isKnown` is true if the journal already records the wait. */
  readonly begin: (number: number, isKnown: boolean) => void;
  readonly errorOf: (failure: Failure) => Error;
  readonly undo?: ((result: Value, context: StepContext) => unknown) | undefined;
  readonly options?: Tries | undefined;
}

/** A step or undo that has lost this many nodes in a row is assumed to crash them. Tasks use the same limit. */
const maxLosses = 16;
/** Entries that show progress, and so reset the count of lost nodes. */
const steps: ReadonlySet<string> = new Set(['done', 'failed', 'undone', 'notUndone', 'failing', 'cancel', 'resume']);
/**
 * Time allowed for the code to reach the next call in the journal, in milliseconds. A guess: only steps should take
 * time.
 */
const stallMs = 30_000;
/**
 * A replay, and a whole run in one process, may never wait for I/O. So timers, such as the lease's, get their turn after
 * this many entries. A value counts as one more for each `bytesPerEntry`.
 */
const entriesPerTurn = 1_024;
const bytesPerEntry = 8 * 1_024;

export class Execution {
  readonly id: string;
  /** The ids of the child runs that this run waits for. */
  readonly awaited = new Set<string>();
  readonly #parts: ExecutionParts;
  /** Aborts when this node stops executing the run. */
  readonly #over = new AbortController();
  /** Aborts together with `#over`, or earlier when the run starts to be undone. No more steps start then. */
  readonly #ending = new WideAbort();
  /** How many calls the code has made. */
  #made = 0;
  readonly #calls = new Map<number, Call>();
  readonly #undos = new Map<number, Pick<CallTerms, 'undo' | 'options'>>();
  readonly #journal: OwnJournal;
  readonly #attempts: Attempts;
  /** Replaced by `outcomesOf` when the first entry is read. */
  #outcomes: Outcomes = new Map<string, Written>();
  /** Nodes that lost the run since its last progress. The next step may be what crashed them. */
  #losses = 0;
  /** For each call that is in the journal and that the code has not made yet, its last entry. */
  readonly #ahead = new Map<number, { readonly name: string; readonly isSettled: boolean }>();
  readonly #undone = new Set<number>();
  /** The number of journal entries delivered to the code. */
  #delivered = 0;
  #isDelivering = false;
  #sinceTurn = 0;
  /** When set, the code receives no more outcomes. */
  #isFrozen = false;
  /** The entry for the result or error of the code, until it is written. */
  #end: Written | undefined;
  readonly #stall: Alarm;
  /** The time at which the latest call ended; 0 before the code runs. */
  now = 0;

  constructor(parts: ExecutionParts) {
    this.id = parts.id;
    this.#parts = parts;
    this.#stall = new Alarm(parts.tools.clock, () => this.#refuseNext());
    this.#journal = new OwnJournal({
      ...parts,
      over: this.#over.signal,
      onEntry: (entry) => this.#onEntry(entry),
      onNews: () => void this.#deliver(),
      isUndoing: () => this.#ending.aborted,
      onNoRoom: (entry, error) => {
        const [call, was] = 'call' in entry ? [(entry.call ?? -1) + 1, entry.name ?? ''] : [0, ''];
        this.#refuse({ call, was, cause: causeIn(error) });
      },
      onLost: (error) => this.stop(error),
    });
    this.#attempts = new Attempts(parts, this.#journal, this.#over.signal);
  }

  get token(): number {
    return this.#parts.token;
  }

  /** Reads the journal, unless `entries` are all of it, and runs the code. */
  async start(entries: readonly Entry[] | undefined): Promise<void> {
    if (entries !== undefined) this.#journal.learn(0, entries);
    await this.#journal.read(1);
    // Write the outcomes left from an earlier ownership first. Otherwise a step that blocks the event loop for longer
    // than the lease would be repeated forever.
    for (const outcome of this.#outcomes.values()) void this.write(outcome);
    await this.#journal.written();
    const [first] = this.#journal.entries;
    const input = first && (await this.#journal.valueAt(0));
    if (first === undefined || this.#over.signal.aborted) return;
    this.now = first.at;
    void this.#parts.context.run(this.#run, this, input);
    void this.#deliver();
  }

  /** Reads new entries until the local journal has `length` entries. */
  readUpTo(length: number): void {
    void this.#journal.read(length);
  }

  /** Starts no more steps, and resolves when the running ones have ended and their outcomes are written. */
  async drain(): Promise<void> {
    await this.#attempts.drain();
    await this.#journal.written();
  }

  /** Stops executing the run. Its code stays suspended forever, as if the process had exited. */
  stop(reason: unknown): void {
    this.#over.abort(reason);
    this.#ending.abort(reason);
    this.#stall.cancel();
  }

  /** Registers the next call, and resolves with its outcome once that is in the journal. */
  call(name: string, { begin, errorOf, undo, options }: CallTerms): Promise<Value> {
    if (this.#attempts.isInStep) throw calledInStep(this.id, name);
    const { promise, resolve, reject } = Promise.withResolvers<Value>();
    // The code may never await this promise.
    ignorePromise(promise);
    const number = this.#made;
    const written = this.#ahead.get(number);
    if (this.#isFrozen || this.#over.signal.aborted) return promise;
    if (number >= maxCalls) throw tooManyCalls(this.id);
    if (written !== undefined && written.name !== name) {
      this.#refuse({ call: number + 1, was: written.name, is: name });
      return promise;
    }
    this.#made += 1;
    this.#ahead.delete(number);
    this.#calls.set(number, { resolve, reject, errorOf });
    if (undo !== undefined) this.#undos.set(number, { undo, options });
    if (written?.isSettled) void this.#deliver();
    else if (!this.#ending.aborted) begin(number, written !== undefined);
    return promise;
  }

  /** Runs a step until it succeeds or has no attempts left, and writes its outcome. */
  perform(number: number, name: string, run: (context: StepContext) => unknown, options: Tries, isChild = false): void {
    if (!isChild && this.#losses >= maxLosses) {
      this.#refuse({ call: number + 1, was: name, losses: this.#losses });
      return;
    }
    const job = { ...options, key: options.key ?? this.#keyOf(number), name, run, isChild };
    const performing = this.#attempts.try(job, this.#ending.share()).then(({ kind, value, tries, error }) => {
      // A child that cannot start or go on for lack of room has not failed.
      if (isChild && isUnstorable(error)) this.#refuse({ call: number + 1, was: name, cause: causeIn(error) });
      else void this.#writeOutcome({ kind, value, tries, call: number, name });
    });
    // If it rejects, the step was abandoned. It failed or never started, so there is nothing to undo.
    this.#attempts.track(performing, isChild);
  }

  /** Calls `act` at the given agreed time, unless the run is ending by then. */
  at(time: number, act: () => void): void {
    const waitMs = Math.max(0, time - this.#parts.agreedNow());
    pause(this.#parts.tools.clock, waitMs, this.#ending.share()).then(act, () => undefined);
  }

  /** Resolves when this entry and all earlier ones are in the journal. */
  write(entry: Written): Promise<void> {
    return this.#journal.write(entry);
  }

  #writeOutcome(outcome: Written): Promise<void> {
    this.#outcomes.set(placeOf(outcome), outcome);
    return this.write(outcome);
  }

  async #run(input: Uint8Array | undefined): Promise<void> {
    try {
      const result = await this.#parts.code(this, decoded(input));
      this.#end = { kind: 'ended', name: 'done', value: encodeLarge('The result of a workflow', result) };
    } catch (error) {
      this.#end = { kind: 'failing', value: encodeFailure(error) };
    }
    void this.#deliver();
  }

  #keyOf(number: number): string {
    return `${this.id}/${number}`;
  }

  /** Delivers journal entries to the code one by one. The code reacts to each before it receives the next. */
  async #deliver(): Promise<void> {
    if (this.#isDelivering || this.now === 0) return;
    this.#isDelivering = true;
    const { clock } = this.#parts.tools;
    const { signal } = this.#over;
    await settled();
    for (let next = this.#next(); next !== undefined && !signal.aborted; next = this.#next()) {
      if (this.#sinceTurn >= entriesPerTurn) {
        this.#sinceTurn = 0;
        await pause(clock, 0, signal).catch(() => undefined);
      }
      const isNeeded = next.kind === 'failing' || (isOutcome(next) && !this.#isFrozen);
      const found = isNeeded ? this.#journal.valueAt(this.#delivered) : undefined;
      const value = found instanceof Promise ? await found : found;
      if (signal.aborted) break;
      this.#journal.release(this.#delivered);
      this.#delivered += 1;
      this.#sinceTurn += 1 + (value?.length ?? 0) / bytesPerEntry;
      this.#deliverOne(next, value);
      await settled();
    }
    this.#isDelivering = false;
    const isAtEnd = this.#delivered === this.#journal.entries.length;
    if (isAtEnd || signal.aborted) this.#stall.cancel();
    else this.#stall.setBy(clock.now() + stallMs);
    if (this.#end === undefined || this.#isFrozen || signal.aborted) return;
    if (!isAtEnd) this.#refuseNext();
    else if (!this.#ending.aborted) {
      void this.write(this.#end);
      this.#end = undefined;
    }
  }

  /** Returns the next entry, unless it is the outcome of a call that the code has not made yet. */
  #next(): Entry | undefined {
    const entry = this.#journal.entries[this.#delivered];
    const isEarly = entry !== undefined && isOutcome(entry) && !this.#isFrozen && (entry.call ?? 0) >= this.#made;
    return isEarly ? undefined : entry;
  }

  #deliverOne(entry: Entry, value: Uint8Array | undefined): void {
    const { kind, call: number = -1, at } = entry;
    if (kind === 'cancel' || kind === 'failing') {
      this.#isFrozen = true;
      void this.#parts.context.run(this.#undo, this, { kind, value });
    }
    const call = this.#calls.get(number);
    if (this.#isFrozen || call === undefined || !isOutcome(entry)) return;
    this.#calls.delete(number);
    this.now = at;
    try {
      if (kind === 'done') call.resolve(decoded(value));
      else call.reject(call.errorOf(failureIn(value)));
    } catch (error) {
      // The validators never read a large value, so any member may have stored one that cannot be decoded.
      call.reject(error as Error);
    }
  }

  async #undo({ kind, value }: { readonly kind: string; readonly value: Uint8Array | undefined }): Promise<void> {
    await this.#attempts.idle();
    await this.#journal.written();
    const { entries } = this.#journal;
    const waits = new Set(entries.filter((entry) => entry.kind === 'waits').map(({ call }) => call));
    // The results that found no room are the latest.
    const unstored = [...this.#outcomes.values()].flatMap((one) => (one.kind === 'done' ? [one] : []));
    const stored = entries.length;
    for (let index = stored + unstored.length - 1; index >= 0; index--) {
      const held = unstored[index - stored];
      const { kind: how, call = -1, name = '' } = held ?? (entries[index] as Entry);
      if (how !== 'done' || this.#undone.has(call)) continue;
      if (call >= this.#made && !waits.has(call)) {
        await this.write({ kind: 'notUndone', call, name, value: encodeFailure(codeHasChanged()) });
      }
      if (!this.#undos.has(call)) continue;
      const result = held === undefined ? await this.#journal.valueAt(index) : held.value;
      const undoing = this.#undoStep(call, name, result);
      this.#attempts.track(undoing);
      try {
        await undoing;
      } catch {
        return; // Another node continues the undo.
      }
    }
    await this.write({ kind: 'ended', name: kind === 'cancel' ? 'cancelled' : 'failed', value });
  }

  async #undoStep(call: number, name: string, result: Uint8Array | undefined): Promise<void> {
    const { undo, options = {} } = this.#undos.get(call) ?? {};
    const run = async (context: StepContext): Promise<void> => void (await undo?.(decoded(result), context));
    const key = `${options.key ?? this.#keyOf(call)}/undo`;
    const { kind, value } =
      this.#losses >= maxLosses
        ? { kind: 'failed', value: encodeFailure(lostTooMany(this.#losses)) }
        : await this.#attempts.try({ ...options, key, name, run, isChild: false }, this.#over.signal);
    await this.#writeOutcome({ kind: kind === 'done' ? 'undone' : 'notUndone', call, name, value });
    // Undos, too, may never wait for I/O.
    if (this.#undone.size % entriesPerTurn === 0) await pause(this.#parts.tools.clock, 0, this.#over.signal);
  }

  #refuseNext(): void {
    const next = this.#journal.entries[this.#delivered];
    if (next !== undefined && this.#next() === undefined)
      this.#refuse({ call: (next.call ?? 0) + 1, was: next.name ?? '' });
  }

  /** Marks the run as stuck until it is resumed. */
  #refuse(why: Obstacle): void {
    if (this.#isFrozen) return;
    this.#isFrozen = true;
    // A run that is being undone does not get stuck: its steps are undone as far as the code matches.
    if (this.#ending.aborted) void this.#deliver();
    else {
      // Only format 6 refuses for lack of `storage`, and only it knows `holds`.
      const holds = why.cause?.what === 'storage' && { holds: true as const };
      const refusal = { kind: 'refused', value: encodeValue(why), ...holds } as const;
      void this.write(refusal).then(() => this.stop(new Error('This run is stuck.')));
    }
  }

  /** Applies the immediate effects of an entry, regardless of how far delivery to the code has come. */
  #onEntry(entry: Entry): void {
    const { kind, at, call = -1, name = '' } = entry;
    if (kind === 'started') this.#outcomes = this.#parts.outcomesOf(at);
    this.#outcomes.delete(placeOf({ kind, call }));
    if (kind === 'lost') this.#losses += 1;
    else if (steps.has(kind)) this.#losses = 0;
    if (isOutcome(entry) || kind === 'waits') {
      if (call >= this.#made) this.#ahead.set(call, { name, isSettled: kind !== 'waits' });
    } else if (kind === 'undone' || kind === 'notUndone') this.#undone.add(call);
    else if (kind === 'pause') this.#attempts.hold();
    else if (kind === 'resume') this.#attempts.resume();
    else if (kind === 'cancel' || kind === 'failing') {
      this.#ending.abort(new QuorateError('WORKFLOW_FAILED', `Run '${this.id}' is being undone.`, { id: this.id }));
      if (kind === 'cancel') this.#attempts.resume();
    } else if (kind === 'ended') {
      for (const outcome of this.#outcomes.values()) this.#outcomes.delete(placeOf(outcome));
      this.stop(hasEnded);
    }
  }
}

/** One error for all runs, because creating its stack would take a good part of a short run's time. */
const hasEnded = new Error('This run has ended here.');

const isOutcome = ({ kind }: Entry): boolean => kind === 'done' || kind === 'failed';

/** Resolves when the microtask queue has drained. Must be called from a microtask. */
const settled = (): Promise<void> => new Promise((resolve) => process.nextTick(resolve));

/** Returns the key in `outcomes`. A step and its undo have separate keys. */
const placeOf = ({ kind, call }: { readonly kind: string; readonly call?: number | undefined }): string =>
  `${kind === 'undone' || kind === 'notUndone' ? 'undo ' : ''}${call}`;
