/** A part that fails is done again, and takes nothing with it. */
import { expect, it } from 'vitest';
import { Alarm } from '../../../src/base/runtime/alarm.ts';
import { every } from '../../../src/base/runtime/clock.ts';
import { FaultBoundary } from '../../../src/base/runtime/fault-boundary.ts';
import { ManualClock } from '../../manual-clock.ts';

function set() {
  const clock = new ManualClock();
  const told: string[] = [];
  const faultBoundary = new FaultBoundary(clock, (part, error, failures) => told.push(`${part} ${failures}: ${error}`));
  /** Fails so many times, then notes when it was done. */
  const failing = (times: number): { done: number[]; act: () => void } => {
    const done: number[] = [];
    let left = times;
    const act = (): void => {
      if (left-- > 0) throw 'no';
      done.push(clock.now());
    };
    return { done, act };
  };
  const pass = (ms: number): void => {
    for (let at = 0; at < ms; at += 10) clock.turn(10);
  };
  return { clock, told, faultBoundary, failing, pass };
}

it('does again what failed, after pauses that double', () => {
  const { told, faultBoundary, failing, pass } = set();
  const { done, act } = failing(3);
  faultBoundary.clockOf('a').after(10, act);
  pass(2_000);
  expect(done).toEqual([10 + 100 + 200 + 400]);
  expect(told).toEqual(['a 1: no', 'a 2: no', 'a 3: no']);
  expect(faultBoundary.failing()).toEqual([{ part: 'a', failures: 3, error: 'no', since: 10 }]);
  pass(120_000);
  expect(faultBoundary.failing()).toEqual([]);
});

it('never waits longer than a minute', () => {
  const { clock, told, faultBoundary, failing } = set();
  faultBoundary.clockOf('a').after(0, failing(Number.POSITIVE_INFINITY).act);
  for (let minute = 0; minute < 60; minute++) clock.turn(60_000);
  expect(told).toHaveLength(60);
});

it('goes on with a loop that has set its next timer, and does not double it', () => {
  const { faultBoundary, failing, pass } = set();
  const { done, act } = failing(2);
  every(faultBoundary.clockOf('a'), 1_000, act);
  pass(5_000);
  expect(done).toEqual([3_000, 4_000, 5_000]);
});

it('rings an alarm again that could not be heard', () => {
  const { clock, faultBoundary, failing, pass } = set();
  const { done, act } = failing(2);
  new Alarm(faultBoundary.clockOf('a'), act).set(clock.now() + 100);
  pass(5_000);
  expect(done).toEqual([2_100]);
});

it('watches what a timer has begun until it ends', async () => {
  const { faultBoundary, failing, pass } = set();
  const { done, act } = failing(1);
  faultBoundary.clockOf('a').after(10, async () => {
    await undefined;
    act();
  });
  pass(10);
  await expect.poll(() => faultBoundary.failing()).toHaveLength(1);
  pass(100);
  await expect.poll(() => done).toEqual([110]);
});

it('does again what first cancels the timer that runs it', () => {
  const { faultBoundary, failing, pass } = set();
  const { done, act } = failing(1);
  const timer = faultBoundary.clockOf('a').after(10, () => {
    timer.cancel();
    act();
  });
  pass(200);
  expect(done).toEqual([110]);
});

it('does nothing again that was cancelled, or after its end', () => {
  const { clock, faultBoundary, failing } = set();
  const [cancelled, late] = [failing(1), failing(1)];
  const timer = faultBoundary.clockOf('a').after(0, cancelled.act);
  faultBoundary.clockOf('b').after(0, late.act);
  clock.turn(0);
  timer.cancel();
  expect(clock.pending).toBe(1);
  clock.turn(100);
  expect(late.done).toEqual([100]);
  faultBoundary.clockOf('b').after(0, failing(1).act);
  faultBoundary.stop();
  clock.turn(0);
  expect([cancelled.done, clock.pending]).toEqual([[], 0]);
});
