import { expect, it } from 'vitest';
import { realClock } from '../../../src/base/runtime/clock.ts';
import { FaultBoundary } from '../../../src/base/runtime/fault-boundary.ts';
import { inSlices, type Sliced, Slices, turnBudget, withBulkShare } from '../../../src/base/runtime/slices.ts';

/** Runs streams whose parts are all ready, on the real event loop. Only work moves the clock. */
async function stream(count: number, parts: number, otherMs: number) {
  let [now, open, longestMs, firstEndAt] = [0, count, 0, 0];
  const slices = new Slices({ clock: { now: () => now }, defer: setImmediate }, turnBudget.agents);
  const read = async (): Promise<void> => {
    for (let part = 0; part < parts; part++) {
      await slices.next();
      now += 0.1;
    }
    if (open-- === count) firstEndAt = now;
  };
  for (let n = 0; n < count; n++) void read();
  for (let last = 0; open > 0; last = now) {
    await new Promise(setImmediate);
    longestMs = Math.max(longestMs, now - last);
    now += otherMs;
  }
  return { longestMs, firstEndAt, now };
}

it('keeps turns short, and shares them fairly', async () => {
  const { longestMs, firstEndAt, now } = await stream(2_000, 20, 0);
  expect(longestMs).toBeLessThan(70);
  expect(firstEndAt).toBeGreaterThan(0.7 * now);
});

it('is not starved by code that blocks each turn', async () => {
  const workMs = 2_000;
  expect((await stream(10, 2_000, 150)).now).toBeLessThan(3.5 * workMs);
});

it('holds the long computations of all parts of a node to one share of a turn', async () => {
  let now = 0;
  const boundary = new FaultBoundary(withBulkShare({ ...realClock, now: () => now }), () => undefined);
  function* work(): Sliced<void> {
    for (let step = 0; step < 100; step++) {
      now += 0.25;
      yield;
    }
  }
  const all = Array.from({ length: 10 }, (_, part) => inSlices(boundary.clockOf(`part ${part}`), work()));
  for (let last = 0; last < 250; last = now) {
    await new Promise(setImmediate);
    expect(now - last).toBeLessThanOrEqual(turnBudget.bulk.shortestMs + 0.5);
  }
  await Promise.all(all);
});
