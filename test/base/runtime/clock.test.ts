import { expect, it } from 'vitest';
import { pause, realClock, type Timer } from '../../../src/base/runtime/clock.ts';

/** Timers that fire when the test says so. */
function clockByHand() {
  const fires = new Set<() => void>();
  const after = (_ms: number, fire: () => void): Timer => {
    fires.add(fire);
    return { cancel: () => void fires.delete(fire) };
  };
  return { after, fires };
}

it('a pause lasts as long as it should, or until its signal aborts', async () => {
  const { after, fires } = clockByHand();
  const given = new AbortController();
  const patient = pause({ after }, 10, given.signal);
  for (const fire of fires) fire();
  await patient;
  fires.clear();
  const interrupted = pause({ after }, 10, given.signal);
  given.abort('enough');
  await expect(interrupted).rejects.toBe('enough');
  await expect(pause({ after }, 10, given.signal)).rejects.toBe('enough');
  expect(fires.size).toBe(0);
});

it('waits for what is years ahead', async () => {
  let fired = false;
  const warnings: Error[] = [];
  const onWarning = (warning: Error): void => void warnings.push(warning);
  process.on('warning', onWarning);
  const timers = [2 ** 31, 1e15, Number.POSITIVE_INFINITY].map((ms) => {
    return realClock.after(ms, () => {
      fired = true;
    });
  });
  await new Promise<void>((resolve) => void realClock.after(50, resolve));
  for (const timer of timers) timer.cancel();
  process.off('warning', onWarning);
  expect({ fired, warnings }).toEqual({ fired: false, warnings: [] });
});

it('no timer fires before its time', async () => {
  const early: number[] = [];
  const one = (delayMs: number): Promise<void> =>
    new Promise((resolve) => {
      const due = realClock.now() + delayMs;
      realClock.after(delayMs, () => {
        if (realClock.now() < due) early.push(delayMs);
        resolve();
      });
      // Timers of the library don't hold the process; that of the test runner does.
    });
  await Promise.all(Array.from({ length: 300 }, (_, n) => one((n * 7) / 100)));
  expect(early).toEqual([]);
});
