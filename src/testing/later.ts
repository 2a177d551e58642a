/** Runs a replay as if it came long after the first execution, so that code which reads the clock comes out differently. */

import { AsyncLocalStorage } from 'node:async_hooks';

/** Every field of the date changes, from the year to the millisecond. */
const laterMs = (400 * 86_400 + 3_661) * 1_000 + 1;

const replays = new AsyncLocalStorage<{ isOver: boolean }>();
let active = 0;
let restore: (() => void) | undefined;

export async function later<T>(replay: () => Promise<T>): Promise<T> {
  const own = { isOver: false };
  if (active++ === 0) restore = shiftDate();
  try {
    return await replays.run(own, replay);
  } finally {
    own.isOver = true;
    if (--active === 0) restore?.();
  }
}

/** Replaces the global `Date` by one that differs only for replays. Returns the function that puts it back. */
function shiftDate(): () => void {
  const real = globalThis.Date;
  const now = (): number => real.now() + (replays.getStore()?.isOver === false ? laterMs : 0);
  const shifted = new Proxy(real, {
    get: (target, name) => (name === 'now' ? now : Reflect.get(target, name)),
    construct: (target, given, as) => Reflect.construct(target, given.length === 0 ? [now()] : given, as),
  });
  globalThis.Date = shifted;
  return () => {
    if (globalThis.Date === shifted) globalThis.Date = real;
  };
}
