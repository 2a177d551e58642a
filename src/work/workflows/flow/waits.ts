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
import { firstOf } from '../../../base/runtime/waiting.ts';
import { reviveThrown } from '../../../base/thrown.ts';
import type { Value } from '../../../base/value.ts';
import {
  abortCode,
  encodeAbort,
  encodeFailure,
  tooManyUnread,
  waitedTooLong,
  waitsOverlap,
  withdrawn,
} from '../failures.ts';
import { maxUnread } from '../journal/commands.ts';
import type { Execution } from '../run/execution.ts';
import type { Call } from '../run/tenure.ts';
import { type Claim, sendClaim } from './claims.ts';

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

/** Stores a wait that needs its owner while it is open, as that of a round does. */
export interface Attendant {
  open(call: number): void;
  onNote(call: number, note: unknown): void;
}

export interface WaitSpec extends Pick<Call, 'errorOf'> {
  /** `event <name>` or `approval <name>`, unless there is a claim, a message or an attendant. */
  readonly label: string;
  readonly claim?: Claim;
  /** Stores the wait together with the message whose result ends it. */
  readonly send?: (call: number) => void;
  readonly attendant?: Attendant;
  readonly question?: Uint8Array;
  readonly checkQuestion?: boolean | undefined;
  /** The answer, if nobody needs to be asked. */
  readonly known?: Pick<Signal, 'value'> | undefined;
  readonly timeoutMs: number | undefined;
  readonly signal?: AbortSignal | undefined;
}

/** Fails a call in the journal if `signal` aborts before `ended` settles, so that a replay finds the same. */
export function failOnAbort(
  execution: Execution,
  place: { readonly call: number; readonly name: string },
  signal: AbortSignal,
  ended: Promise<unknown>,
): void {
  const fail = (): void => void execution.write({ kind: 'failed', ...place, value: encodeAbort(signal) });
  const over = new AbortController();
  if (signal.aborted) fail();
  else signal.addEventListener('abort', fail, { once: true, signal: firstOf(over.signal, execution.halted.share()) });
  execution.listeners += 1;
  const onEnded = (): void => {
    execution.listeners -= 1;
    over.abort();
  };
  ignorePromise(ended.finally(onEnded));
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
  readonly #isClaim: boolean;
  readonly #onLost: (wait: Wait) => void;
  /** Resolves once a claim is stored, or the first entry of another wait is queued. Unset if the journal has its end. */
  begun: Promise<number> | undefined;

  /** `unread` resolves with a signal that an earlier wait has left, if any. */
  constructor(
    execution: Execution,
    terms: WaitSpec,
    unread: Promise<Signal | undefined> | undefined,
    onLost: (wait: Wait) => void,
  ) {
    const { label, timeoutMs = 0 } = terms;
    const outcome = Promise.withResolvers<Value>();
    const signal = Promise.withResolvers<Signal | undefined>();
    this.label = label;
    this.call = execution.nextCall;
    this.deliveredAtBegin = execution.state.delivered;
    this.#isClaim = terms.claim !== undefined;
    this.outcome = outcome.promise;
    this.signal = signal.promise;
    this.#execution = execution;
    this.#onLost = onLost;
    execution.register(label, {
      question: terms.checkQuestion === false ? undefined : terms.question,
      begin: (call) => {
        this.begun = this.#begin(call, terms, unread).then(() => call);
      },
      hasCallee: terms.send !== undefined,
      onNote: terms.attendant?.onNote.bind(terms.attendant),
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
    return this.#execution.state.calls.waitingSince(this.call) !== undefined;
  }

  async #begin(call: number, terms: WaitSpec, unread: Promise<Signal | undefined> | undefined): Promise<void> {
    const execution = this.#execution;
    const { label: name, question, timeoutMs, signal, claim, send, attendant } = terms;
    let written: Promise<void> | undefined;
    if (claim !== undefined && !this.isStoredAsOpen) {
      await execution.send(() => sendClaim(execution, { call, name, timeoutMs }, claim));
    } else if (send !== undefined) {
      if (!this.isStoredAsOpen && !signal?.aborted) send(call);
    } else if (attendant !== undefined) {
      if (!this.isStoredAsOpen && !signal?.aborted) attendant.open(call);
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
    if (signal !== undefined) failOnAbort(execution, { call, name }, signal, this.signal);
    if (timeoutMs === undefined)
      return execution.run.store.services?.deadlocks.onStoredWait(execution, name, this.signal);
    void Promise.resolve(written).then(() => {
      const since = execution.state.calls.waitingSince(call);
      if (since !== undefined)
        execution.after(call, since, timeoutMs, () => execution.write({ kind: 'failed', call, name }));
    });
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

const isEvent = (label: string): boolean => label.startsWith('event ');

export class Waits {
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

  constructor(execution: Execution) {
    this.#execution = execution;
  }

  begin(terms: WaitSpec): Wait {
    const { label } = terms;
    this.#warnOfOverlap(label);
    const unread = this.#losers.has(label) ? this.#takeUnread(label) : undefined;
    const wait = new Wait(this.#execution, terms, unread, (loser) => this.#lose(loser));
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

type Callback = ((value: never) => unknown) | null | undefined;

interface RacePromise extends Promise<unknown> {
  /** The wait that the promise stems from, directly or through `then`. */
  entrant: Wait | undefined;
  /** The promise was made by `then`, and has no listener itself. So its first listener adds no interest. */
  isLast: boolean;
}

interface Race {
  readonly onRejected: Callback;
  /** `Promise.any` goes on after a rejection. */
  endsOnRejection: boolean;
  readonly contenders: RacePromise[];
}

/**
 * The function that resolves a race keeps it under this key. With a backlog of racing runs, one `WeakMap` of all races
 * would block the event loop for seconds.
 */
const raceKey = Symbol('race');
const { then } = Promise.prototype;

/**
 * The promises of `flow`. They are ordinary promises that notice when nobody listens to them any more, because they have
 * lost a `Promise.race`. Without this, a wait that lost would take the next signal, and no code would receive it.
 *
 * It rests on two rules of ECMAScript. `Promise.race` and `Promise.any` pass one and the same function to the `then` of
 * all their promises. And they, like `await`, first read the `constructor` of each.
 */
const prototype: object = Object.setPrototypeOf(
  {
    // Anything but `Promise` makes `await` call `then`.
    get constructor(): unknown {
      const { entrant } = this as unknown as RacePromise;
      if (entrant === undefined) return Promise;
      entrant.interest += 1;
      return entrant.withdrawal === undefined ? Promise : undefined;
    },
    // biome-ignore lint/suspicious/noThenProperty: these are promises
    then(this: RacePromise, onFulfilled: Callback, onRejected: Callback): Promise<unknown> {
      const { entrant } = this;
      if (entrant?.withdrawal !== undefined)
        return Promise.reject(entrant.withdrawal).then(undefined, onRejected as never);
      // The built-in method reads `constructor`, and so adds the interest of this listener.
      if (entrant !== undefined && this.isLast) entrant.interest -= 1;
      this.isLast = false;
      const callbacks = inRace(this, onFulfilled, onRejected) ?? [onFulfilled, onRejected];
      return racePromise(then.apply(this, callbacks as never), entrant, true);
    },
  },
  Promise.prototype,
);

/** Changes the promise in place. A wrapper would take more ticks, and so reorder the calls of earlier runs. */
export function racePromise<T>(promise: Promise<T>, entrant?: Wait, isLast = false): Promise<T> {
  const changed = promise as Promise<T> & RacePromise;
  changed.entrant = entrant;
  changed.isLast = isLast;
  return Object.setPrototypeOf(changed, prototype);
}

/** Returns the wait behind a promise of `flow`, if there is one. */
export const waitBehind = (promise: unknown): Wait | undefined =>
  promise instanceof Promise && Object.getPrototypeOf(promise) === prototype
    ? (promise as RacePromise).entrant
    : undefined;

/** Returns callbacks that also end the race, if these may be those of a race. */
function inRace(promise: RacePromise, onFulfilled: Callback, onRejected: Callback): Callback[] | undefined {
  // The functions that resolve a promise have no name.
  if (typeof onFulfilled !== 'function' || typeof onRejected !== 'function' || onFulfilled.name !== '')
    return undefined;
  const race: Race = Reflect.get(onFulfilled, raceKey) ?? { onRejected, endsOnRejection: true, contenders: [] };
  Reflect.defineProperty(onFulfilled, raceKey, { value: race });
  race.endsOnRejection &&= race.onRejected === onRejected;
  race.contenders.push(promise);
  const win = (): void => {
    for (const { entrant } of race.contenders.splice(0)) {
      if (entrant === undefined || entrant === promise.entrant) continue;
      entrant.interest -= 2; // The race has read `constructor`, and called `then`.
      entrant.onLostRace();
    }
  };
  return [
    (value) => {
      win();
      return onFulfilled(value);
    },
    (error) => {
      if (race.endsOnRejection) win();
      return onRejected(error);
    },
  ];
}
