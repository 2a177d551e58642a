import { setTimeout as delay } from 'node:timers/promises';

/** Calls `each` with the numbers below `count`, `lanes` at a time. */
export async function inParallel(count: number, lanes: number, each: (n: number) => Promise<unknown>): Promise<void> {
  let next = 0;
  const lane = async (): Promise<void> => {
    while (next < count) await each(next++);
  };
  await Promise.all(Array.from({ length: lanes }, lane));
}

/** Repeats `check` until it holds, for a minute at most. It may throw meanwhile, as long as a server is starting. */
export async function until(what: string, check: () => boolean | Promise<boolean>, everyMs = 50): Promise<void> {
  let cause: unknown;
  for (const end = performance.now() + 60_000; performance.now() < end; await delay(everyMs)) {
    try {
      if (await check()) return;
    } catch (error) {
      cause = error;
    }
  }
  throw new Error(`${what} did not come within a minute.`, { cause });
}

/** Splits `items` into the portions in which the peers add tasks. */
export function thousands<T>(items: readonly T[]): T[][] {
  return Array.from({ length: Math.ceil(items.length / 1_000) }, (_, at) => items.slice(at * 1_000, (at + 1) * 1_000));
}
