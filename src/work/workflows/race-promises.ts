/**
 * The promises of `flow`. They are ordinary promises that notice when nobody listens to them any more, because they have
 * lost a `Promise.race`. Without this, a wait that lost would take the next signal, and no code would receive it.
 *
 * It rests on two rules of ECMAScript. `Promise.race` and `Promise.any` pass one and the same function to the `then` of
 * all their promises. And they, like `await`, first read the `constructor` of each.
 */

/** The wait that a promise stems from, directly or through `then`. */
export interface RaceEntrant {
  /** Above 0 while some code may still use the outcome. */
  interest: number;
  /** The error for code that begins to listen now, if the wait was withdrawn. */
  readonly withdrawal: Error | undefined;
  onLostRace(): void;
}

type Callback = ((value: never) => unknown) | null | undefined;

interface RacePromise extends Promise<unknown> {
  entrant: RaceEntrant | undefined;
  /** It was made by `then`, and has no listener itself. So its first listener adds no interest. */
  isLast: boolean;
}

interface Race {
  readonly onRejected: Callback;
  /** `Promise.any` goes on after a rejection. */
  endsOnRejection: boolean;
  readonly contenders: RacePromise[];
}

/** By the function that resolves the race. */
const races = new WeakMap<object, Race>();
const { then } = Promise.prototype;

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
export function racePromise<T>(promise: Promise<T>, entrant?: RaceEntrant, isLast = false): Promise<T> {
  const changed = promise as Promise<T> & RacePromise;
  changed.entrant = entrant;
  changed.isLast = isLast;
  return Object.setPrototypeOf(changed, prototype);
}

/** Returns the wait behind a promise of `flow`, if there is one. */
export const entrantOf = (promise: unknown): RaceEntrant | undefined =>
  promise instanceof Promise && Object.getPrototypeOf(promise) === prototype
    ? (promise as RacePromise).entrant
    : undefined;

/** Returns callbacks that also end the race, if these may be those of a race. */
function inRace(promise: RacePromise, onFulfilled: Callback, onRejected: Callback): Callback[] | undefined {
  // The functions that resolve a promise have no name.
  if (typeof onFulfilled !== 'function' || typeof onRejected !== 'function' || onFulfilled.name !== '')
    return undefined;
  const race = races.get(onFulfilled) ?? { onRejected, endsOnRejection: true, contenders: [] };
  races.set(onFulfilled, race);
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
