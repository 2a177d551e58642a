import { expect, it } from 'vitest';
import { Admission, maxWaiting, retryAfterMsOf, userPatienceMs } from '../../../src/base/load/admission.ts';
import { seededRng } from '../../../src/base/runtime/clock.ts';
import { seeds } from '../../simulation/seeds.ts';

const tickMs = 20;

/** A processor that its jobs share. A job costs nothing for `quietMs`, and then the same throughout `jobMs`. */
function nodeOf(perSec: number, jobMs: number, quietMs: number) {
  const room = (perSec * jobMs) / 1_000;
  const [quiet, ends]: [number[], number[]] = [[], []];
  let [now, progress, taken, begun] = [0, 0, 0, 0];
  const admission = new Admission({ now: () => now });
  return (arrivals: () => number, ms: number) => {
    const seen = { finished: 0, refused: 0, mostHeld: 0, overtaken: 0 };
    for (const until = now + ms; now < until; admission.tick(now)) {
      for (let left = arrivals(); left > 0; left--) {
        if (retryAfterMsOf(admission.meter.backlog, userPatienceMs) !== undefined) {
          admission.meter.onArrived();
          seen.refused++;
          continue;
        }
        const number = taken++;
        const begin = (): boolean => {
          if (number !== begun++) seen.overtaken++;
          return quiet.push(now + quietMs) > 0;
        };
        if (admission.tryBegin()) begin();
        else admission.enqueue(begin);
      }
      now += tickMs;
      for (; (quiet[0] ?? Infinity) <= now; quiet.shift()) ends.push(progress + jobMs);
      progress += tickMs * Math.min(1, room / ends.length);
      for (; (ends[0] ?? Infinity) <= progress; ends.shift()) seen.finished++;
      if (ends.length > 1.2 * room) admission.onBehind(now);
      seen.mostHeld = Math.max(seen.mostHeld, admission.meter.waiting + ends.length);
    }
    return { ...seen, isOverloaded: admission.overload !== undefined, waiting: admission.meter.waiting };
  };
}

it.each(seeds(30))('stays near its best rate at ten times that load, and recovers (seed %i)', (seed) => {
  const rng = seededRng(seed);
  const perSec = 30 + rng.below(200);
  const run = nodeOf(perSec, 1_000 + rng.below(4_000), rng.below(300));
  const times = (factor: number) => () => Math.floor((factor * perSec * tickMs) / 1_000 + rng.float());
  expect(run(times(0.6), 20_000)).toMatchObject({ refused: 0, waiting: 0 });
  run(times(10), 40_000);
  const overloaded = run(times(10), 120_000);
  expect(overloaded).toMatchObject({ isOverloaded: true, overtaken: 0 });
  expect(overloaded.finished / 120 / perSec).toBeGreaterThan(0.8);
  expect(overloaded.mostHeld).toBeLessThan(30 * perSec);
  run(times(0.5), 60_000);
  expect(run(times(0.5), 10_000)).toMatchObject({ refused: 0, waiting: 0, isOverloaded: false });
});

function queued(count: number, begin = () => true, now = () => 0): Admission {
  const admission = new Admission({ now });
  for (let n = 0; n < count; n++) admission.enqueue(() => begin());
  return admission;
}

it('refuses nothing for a burst, also after a blocked loop', () => {
  let now = 0;
  const admission = queued(50_000, undefined, () => now);
  expect(retryAfterMsOf(admission.meter.backlog, userPatienceMs)).toBeUndefined();
  for (now = 8_000; admission.meter.waiting > 0; now += 400) {
    admission.tick(now);
    expect(retryAfterMsOf(admission.meter.backlog, 60_000)).toBeUndefined();
  }
});

it('bounds the queue for any patience', () => {
  expect(retryAfterMsOf(queued(maxWaiting - 1).meter.backlog, Infinity)).toBeUndefined();
  expect(retryAfterMsOf(queued(maxWaiting).meter.backlog, Infinity)).toBe(30_000);
});

it('lets work trickle in while the node stays behind, and spends nothing on work that is gone', () => {
  let asked = 0;
  const admission = queued(1_000, () => ++asked > 100);
  for (let now = 0; now <= 10_100; now += tickMs) {
    admission.onBehind(now);
    admission.tick(now);
  }
  expect(asked).toBe(121);
});
