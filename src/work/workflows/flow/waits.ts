/**
 * The waits of one run for events, approvals, the agents that it calls, and what it claims of other reducers.
 *
 * A wait that nobody wants any more is withdrawn: it fails in the journal. A signal may get there first. It is then
 * unread, and goes to the next wait for that event. All of this follows from the order of the journal, so each replay
 * finds the same.
 */

import * as v from 'valibot';
import { ignorePromise } from '../../../base/catching.ts';
import { SetMap } from '../../../base/collections/maps.ts';
import { encodeLarge } from '../../../base/encoding/codec.ts';
import { reviveThrown } from '../../../base/thrown.ts';
import type { Value } from '../../../base/value.ts';
import { abortCode, encodeFailure, tooManyUnread, waitedTooLong, waitsOverlap, withdrawn } from '../failures.ts';
import { maxUnread } from '../journal/commands.ts';
import { isOfKind, labelOf } from '../journal/rows/waits.ts';
import type { Execution } from '../run/execution.ts';
import type { Call } from '../run/tenure.ts';
import type { WaitKind } from '../wait-kind.ts';
import { eventWait } from '../waits/signals.ts';
import { type Claim, sendClaim } from './claims.ts';
import { OpenCall } from './open-call.ts';

export const longestMs = 10 * 365 * 24 * 3_600_000;
const timeText = 'must be a number of milliseconds, of at most ten years';
/** A time that the code computes from data may have passed, or have a fraction. */
export const timeFrom = (least: number) =>
  v.pipe(
    v.number(timeText),
    v.maxValue(longestMs, timeText),
    v.transform((ms) => Math.max(least, Math.ceil(ms))),
  );

/** A signal, and the index of its entry. */
interface Signal {
  readonly value: Value;
  readonly index: number;
}

/** Without `claim` or `open`, a wait is stored as a plain entry, and a signal to its run ends it. */
export interface WaitSpec extends Pick<Call, 'errorOf' | 'hasCallee'> {
  readonly kind: WaitKind;
  /** The journal names the wait by its kind and this. */
  readonly name: string;
  /** Stores the wait with a command to another reducer, which answers it later. */
  readonly claim?: Claim;
  /** Stores the wait with entries of the verb's own. It is not called if the journal has the wait. */
  readonly open?: (call: OpenCall) => void;
  /** Receives the notes that are added to the wait while it is open. */
  readonly onNote?: (call: OpenCall, note: unknown) => void;
  readonly question?: Uint8Array;
  readonly checkQuestion?: boolean | undefined;
  /** The answer, if nobody needs to be asked. */
  readonly known?: Pick<Signal, 'value'> | undefined;
  readonly timeoutMs?: number | undefined;
  readonly signal?: AbortSignal | undefined;
}

/** Numbers the calls of one execution. */
export interface Caller {
  readonly execution: Execution;
  readonly nextCall: number;
  register(name: string, call: Call): void;
  keyOf(call: number, name: string): string;
}

export class Wait {
  readonly label: string;
  readonly call: number;
  /** How many entries the code had received when the wait began. */
  readonly deliveredAtBegin: number;
  /** The interest is above 0 while some code may still use the outcome. */
  interest = 0;
  /** The error for code that begins to listen after the wait was withdrawn. */
  withdrawal: Error | undefined;
  /** The outcome for the code. It stays pending if the wait is withdrawn. */
  readonly outcome: Promise<Value>;
  /** Resolves with the outcome in the journal: the signal, if there was one. */
  readonly signal: Promise<Signal | undefined>;
  isOpen = true;
  readonly #execution: Execution;
  readonly #asCall: OpenCall;
  readonly #isClaim: boolean;
  readonly #onLost: (wait: Wait) => void;
  /** Resolves once a claim is stored, or the first entry of another wait is queued. Unset if the journal has its end. */
  begun: Promise<number> | undefined;

  /** `unread` resolves with a signal that an earlier wait has left, if any. */
  constructor(
    caller: Caller,
    terms: WaitSpec,
    unread: Promise<Signal | undefined> | undefined,
    onLost: (wait: Wait) => void,
  ) {
    const { execution } = caller;
    const { timeoutMs = 0, onNote } = terms;
    const label = labelOf(terms.kind, terms.name);
    const outcome = Promise.withResolvers<Value>();
    const signal = Promise.withResolvers<Signal | undefined>();
    this.label = label;
    this.call = caller.nextCall;
    this.#asCall = new OpenCall(execution, this.call, label);
    this.deliveredAtBegin = execution.state.delivered;
    this.#isClaim = terms.claim !== undefined;
    this.outcome = outcome.promise;
    this.signal = signal.promise;
    this.#execution = execution;
    this.#onLost = onLost;
    caller.register(label, {
      question: terms.checkQuestion === false ? undefined : terms.question,
      begin: (call) => {
        this.begun = this.#begin(call, terms, unread).then(() => call);
      },
      hasCallee: terms.hasCallee === true,
      onNote: onNote && ((_call, note) => onNote(this.#asCall, note)),
      errorOf:
        terms.errorOf ??
        ((failure) =>
          failure.code === abortCode || (this.#isClaim && failure.code !== undefined)
            ? reviveThrown(failure)
            : waitedTooLong(execution.id, label, timeoutMs)),
      resolve: (value, index) => {
        this.isOpen = false;
        if (this.withdrawal === undefined) outcome.resolve(value);
        signal.resolve({ value, index });
      },
      reject: (error) => {
        this.isOpen = false;
        if (this.withdrawal === undefined) outcome.reject(error);
        signal.resolve(undefined);
      },
    });
  }

  get isStoredAsOpen(): boolean {
    return this.#asCall.isWaiting;
  }

  async #begin(call: number, terms: WaitSpec, unread: Promise<Signal | undefined> | undefined): Promise<void> {
    const execution = this.#execution;
    const name = this.label;
    const { question, timeoutMs, signal, claim, open } = terms;
    let written: Promise<void> | undefined;
    if (claim !== undefined && !this.isStoredAsOpen) {
      await this.#asCall.attend(() => sendClaim(execution, { call, name, timeoutMs }, claim));
    } else if (open !== undefined) {
      if (!this.isStoredAsOpen && !signal?.aborted) open(this.#asCall);
    } else if (!this.isStoredAsOpen) {
      const left = terms.known ?? (unread && (await unread));
      written = execution.write(
        left === undefined
          ? {
              kind: 'waits',
              call,
              name,
              value: question,
              ...(timeoutMs !== undefined && { timeoutMs }),
            }
          : { kind: 'done', call, name, value: encodeLarge('A signal', left.value) },
      );
    }
    if (signal !== undefined) this.#asCall.failOnAbort(signal, this.signal);
    if (timeoutMs === undefined)
      return execution.run.store.services?.deadlocks.onStoredWait(execution, name, this.signal);
    void Promise.resolve(written).then(() => this.#asCall.timeOutAfter(timeoutMs));
  }

  onLostRace(): void {
    if (this.isOpen) this.#onLost(this);
  }

  withdraw(): void {
    if (this.withdrawal !== undefined) return;
    const error = withdrawn(this.#execution.id, this.label);
    this.withdrawal = error;
    const { call, label: name } = this;
    const failure = { kind: 'failed', call, name, value: encodeFailure(error) } as const;
    // A claim may have been granted just now, and nobody would know of it.
    if (this.#isClaim) void this.#execution.write({ ...failure, frees: call });
    else if (this.isOpen) void this.begun?.then(() => this.#execution.write(failure));
  }
}

const isEvent = (label: string): boolean => isOfKind(eventWait, label);

export class Waits {
  readonly #caller: Caller;
  readonly #execution: Execution;
  /** The waits that have no outcome yet, by label. */
  readonly #open = new SetMap<string, Wait>();
  /** The waits for events that have lost a race and may have taken a signal, by label. */
  readonly #losers = new SetMap<string, Wait>();
  #hasWarned = false;
  /** Receives the waits that begin, while `flow.race` calls one of its functions. */
  #collector: Wait[] | undefined;
  /** How many calls of `flow.map` and `flow.all` are under way. */
  maps = 0;

  constructor(caller: Caller) {
    this.#caller = caller;
    this.#execution = caller.execution;
  }

  begin(terms: WaitSpec): Wait {
    const label = labelOf(terms.kind, terms.name);
    this.#warnOfOverlap(label);
    const unread = this.#losers.has(label) ? this.#takeUnread(label) : undefined;
    const wait = new Wait(this.#caller, terms, unread, (loser) => this.#lose(loser));
    ignorePromise(wait.outcome);
    this.#open.add(label, wait);
    void wait.signal.then((signal) => {
      this.#open.remove(label, wait);
      if (signal === undefined) this.#losers.remove(label, wait);
    });
    this.#collector?.push(wait);
    return wait;
  }

  /** Calls `start`, and returns its result with the waits that it began at once. */
  collect<T>(start: () => T): { readonly result: T; readonly begun: Wait[] } {
    const outer = this.#collector;
    const found: Wait[] = [];
    this.#collector = found;
    try {
      return { result: start(), begun: found };
    } finally {
      this.#collector = outer;
      outer?.push(...found);
    }
  }

  /** Withdraws a wait. A signal that it has taken goes to the next wait for its event. */
  withdraw(wait: Wait): void {
    if (wait.withdrawal !== undefined) return;
    wait.withdraw();
    this.#lose(wait);
  }

  /** Withdraws all waits, and resolves with the entries of the signals that the code has not read, in order. */
  async withdrawAll(): Promise<number[]> {
    for (const wait of everyIn(this.#open)) this.withdraw(wait);
    const signals = await Promise.all(everyIn(this.#losers).flatMap((wait) => (isLost(wait) ? [wait.signal] : [])));
    const unread = signals.flatMap((signal) => signal?.index ?? []);
    if (unread.length > maxUnread) throw tooManyUnread(this.#execution.id);
    return unread.sort((a, b) => a - b);
  }

  #lose(wait: Wait): void {
    if (isEvent(wait.label)) this.#losers.add(wait.label, wait);
  }

  /** The loser of a plain race stays open until now, because the code may still await it or let it race again. */
  async #takeUnread(label: string): Promise<Signal | undefined> {
    await undefined; // The code may do so in the very expression that began the new wait.
    for (const loser of this.#losers.get(label) ?? []) {
      this.#losers.remove(label, loser);
      if (!isLost(loser)) continue;
      loser.withdraw();
      const signal = await loser.signal;
      if (signal !== undefined) return signal;
    }
    return undefined;
  }

  /** A race is not seen through an async function. All that shows is that the code waits again, without an outcome. */
  #warnOfOverlap(label: string): void {
    const [oldest] = this.#open.get(label) ?? [];
    if (oldest === undefined || this.#hasWarned || this.maps > 0 || !isEvent(label)) return;
    if (oldest.deliveredAtBegin === this.#execution.state.delivered || this.#losers.get(label)?.has(oldest)) return;
    if (oldest.withdrawal !== undefined) return;
    this.#hasWarned = true;
    this.#execution.warn(waitsOverlap(this.#execution.id, label));
  }
}

const isLost = ({ withdrawal, interest }: Wait): boolean => withdrawal !== undefined || interest <= 0;

const everyIn = (sets: SetMap<string, Wait>): Wait[] => [...sets.values()].flatMap((set) => [...set]);
