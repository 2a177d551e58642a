/**
 * The promises of `flow`. They are ordinary promises that notice when nobody listens to them any more, because they have
 * lost a `Promise.race`. Without this, a wait that lost would take the next signal, and no code would receive it.
 *
 * It rests on two rules of ECMAScript. `Promise.race` and `Promise.any` pass one and the same function to the `then` of
 * all their promises. And they, like `await`, first read the `constructor` of each.
 */

/** The wait that a promise stems from, directly or through `then`. */
export interface Stake {
  /** Above 0 while some code may still use the outcome. */
  interest: number;
  /** The error for code that begins to listen now, if the wait was withdrawn. */
  readonly withdrawal: Error | undefined;
  onLostRace(): void;
}

type Callback = ((value: never) => unknown) | null | undefined;

interface Contender extends Promise<unknown> {
  stake: Stake | undefined;
  /** It was made by `then`, and has no listener itself. So its first listener adds no interest. */
  isLast: boolean;
}

interface Race {
  readonly onRejected: Callback;
  /** `Promise.any` goes on after a rejection. */
  endsOnRejection: boolean;
  readonly contenders: Contender[];
}

/** By the function that resolves the race. */
const races = new WeakMap<object, Race>();
const { then } = Promise.prototype;

const prototype: object = Object.setPrototypeOf(
  {
    // Anything but `Promise` makes `await` call `then`.
    get constructor(): unknown {
      const { stake } = this as unknown as Contender;
      if (stake === undefined) return Promise;
      stake.interest += 1;
      return stake.withdrawal === undefined ? Promise : undefined;
    },
    // biome-ignore lint/suspicious/noThenProperty: these are promises
    then(this: Contender, onFulfilled: Callback, onRejected: Callback): Promise<unknown> {
      const { stake } = this;
      if (stake?.withdrawal !== undefined) return Promise.reject(stake.withdrawal).then(undefined, onRejected as never);
      // The built-in method reads `constructor`, and so adds the interest of this listener.
      if (stake !== undefined && this.isLast) stake.interest -= 1;
      this.isLast = false;
      const callbacks = inRace(this, onFulfilled, onRejected) ?? [onFulfilled, onRejected];
      return contender(then.apply(this, callbacks as never), stake, true);
    },
  },
  Promise.prototype,
);

/** Changes the promise in place. A wrapper would take more ticks, and so reorder the calls of earlier runs. */
export function contender<T>(promise: Promise<T>, stake?: Stake, isLast = false): Promise<T> {
  const changed = promise as Promise<T> & Contender;
  changed.stake = stake;
  changed.isLast = isLast;
  return Object.setPrototypeOf(changed, prototype);
}

/** Returns the wait behind a promise of `flow`, if there is one. */
export const stakeOf = (promise: unknown): Stake | undefined =>
  promise instanceof Promise && Object.getPrototypeOf(promise) === prototype ? (promise as Contender).stake : undefined;

/** Returns callbacks that also end the race, if these may be those of a race. */
function inRace(promise: Contender, onFulfilled: Callback, onRejected: Callback): Callback[] | undefined {
  // The functions that resolve a promise have no name.
  if (typeof onFulfilled !== 'function' || typeof onRejected !== 'function' || onFulfilled.name !== '')
    return undefined;
  const race = races.get(onFulfilled) ?? { onRejected, endsOnRejection: true, contenders: [] };
  races.set(onFulfilled, race);
  race.endsOnRejection &&= race.onRejected === onRejected;
  race.contenders.push(promise);
  const win = (): void => {
    for (const { stake } of race.contenders.splice(0)) {
      if (stake === undefined || stake === promise.stake) continue;
      stake.interest -= 2; // The race has read `constructor`, and called `then`.
      stake.onLostRace();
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
