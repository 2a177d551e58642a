/** The promises that `flow` returns to the code. */
import { ignorePromise } from '../../../base/catching.ts';
import type { Wait } from './waits.ts';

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
function racePromise<T>(promise: Promise<T>, entrant?: Wait, isLast = false): Promise<T> {
  const changed = promise as Promise<T> & RacePromise;
  changed.entrant = entrant;
  changed.isLast = isLast;
  return Object.setPrototypeOf(changed, prototype);
}

/** Makes a promise one of `flow`. It may reject before the code awaits it, as when a failure is replayed. */
export function flowPromise<T>(promise: Promise<T>, entrant?: Wait): Promise<T> {
  ignorePromise(promise);
  return racePromise(promise, entrant);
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
