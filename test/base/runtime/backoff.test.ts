import { expect, test } from 'vitest';
import { Backoff, backoffDelay } from '../../../src/base/runtime/backoff.ts';
import { seededRng } from '../../../src/base/runtime/clock.ts';

test('waits double up to the maximum, with jitter, and start again after a success', () => {
  const backoff = new Backoff(seededRng(1), 1_000, 60_000);
  const waits = Array.from({ length: 12 }, () => backoff.next());
  for (const [index, wait] of waits.entries()) {
    const base = Math.min(60_000, 1_000 * 2 ** index);
    expect(wait).toBeGreaterThanOrEqual(0.75 * base);
    expect(wait).toBeLessThanOrEqual(1.25 * base);
  }
  backoff.reset();
  expect(backoff.next()).toBeLessThanOrEqual(1_250);
  expect(backoff.next(15_000)).toBeGreaterThanOrEqual(11_250);
});

test('a delay grows by its factor, and stays at its maximum even when the power overflows', () => {
  expect([0, 1, 2, 3, 5_000].map((retries) => backoffDelay(retries, 100, 500))).toEqual([100, 200, 400, 500, 500]);
  expect(backoffDelay(2, 100, 500, 1.5)).toBe(225);
  expect(backoffDelay(20, 1)).toBe(1_048_576);
});
