import { AsyncLocalStorage } from 'node:async_hooks';
import { vi } from 'vitest';

const setters = ['setTimeout', 'setInterval', 'setImmediate'] as const;

/** Fakes only the timers that `work` sets. Files share a worker, so work of an earlier file may set others meanwhile. */
export async function withOwnFakeTimers(work: () => Promise<void>): Promise<void> {
  const own = new AsyncLocalStorage<true>();
  const real = { setTimeout, setInterval, setImmediate };
  vi.useFakeTimers();
  const fake = { setTimeout, setInterval, setImmediate };
  for (const name of setters) {
    const set = (...args: unknown[]) => Reflect.apply((own.getStore() ? fake : real)[name], undefined, args);
    Reflect.set(globalThis, name, set);
  }
  try {
    await own.run(true, work);
  } finally {
    Object.assign(globalThis, fake);
    vi.useRealTimers();
  }
}
