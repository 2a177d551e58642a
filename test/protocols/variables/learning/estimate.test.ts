/** Whether a variable finds the best value from noisy scores. Each starts far from it. */
import { describe, expect, it } from 'vitest';
import { booleans, choices } from '../../../../src/protocols/variables/kinds/choice.ts';
import { numbers } from '../../../../src/protocols/variables/kinds/number.ts';
import { peakAt, Tuner } from './tuner.ts';

const temperature = numbers('float').make('temperature', { min: 0, max: 2, default: 1.8 });
const share = <T>(all: readonly T[], holds: (one: T) => boolean): number => all.filter(holds).length / all.length;

const seeds = Array.from({ length: 20 }, (_, index) => index + 1);

it('is within a tenth of the range after 30 trials, mostly within a twentieth, and then tries good values', () => {
  const errors = seeds.map((seed) => {
    const tuner = new Tuner(temperature, 1.8, seed);
    tuner.run({ trials: 30, score: peakAt(0.6) });
    const error = Math.abs(tuner.value - 0.6);
    const tried = tuner.run({ trials: 40, atOnce: 10, score: peakAt(0.6) });
    expect(share(tried, (value) => Math.abs(value - 0.6) < 0.3)).toBeGreaterThan(0.8);
    return error;
  });
  expect(Math.max(...errors)).toBeLessThan(0.201);
  expect(share(errors, (error) => error < 0.101)).toBeGreaterThanOrEqual(0.85);
});

it('leaves a lower peak on which it starts', () => {
  const [high, low] = [peakAt(0.4, 0.25), peakAt(1.8, 0.3)];
  for (const seed of seeds) {
    const tuner = new Tuner(temperature, 1.8, seed);
    tuner.run({ trials: 100, atOnce: 2, score: (value, rng) => Math.max(high(value, rng), low(value, rng) - 0.25) });
    expect(Math.abs(tuner.value - 0.4)).toBeLessThan(0.101);
  }
});

describe.each([1, 2, 3])('with seed %i', (seed) => {
  it('follows the peak when it moves', () => {
    const tuner = new Tuner(temperature, 1.8, seed);
    tuner.run({ trials: 520, atOnce: 20, score: peakAt(0.6) });
    tuner.run({ trials: 150, atOnce: 5, score: peakAt(1.5) });
    expect(Math.abs(tuner.value - 1.5)).toBeLessThan(0.101);
  });

  it('is not misled by an agent that praises a poor value twenty times as often as all others report', () => {
    const tuner = new Tuner(temperature, 1.8, seed);
    const flood = (): void => {
      for (let count = 0; count < 20; count++) tuner.report(99, 1.9, 1);
    };
    tuner.run({ trials: 200, atOnce: 5, score: peakAt(0.6), beforeEach: flood });
    expect(Math.abs(tuner.value - 0.6)).toBeLessThan(0.101);
  });

  it('finds the choice that succeeds most often, also when each round replaces all trials', () => {
    const rates = { a: 0.5, b: 0.6, c: 0.8, d: 0.2 };
    const kind = choices<keyof typeof rates>().make('model', { choices: ['a', 'b', 'c', 'd'], default: 'a' });
    const tuner = new Tuner(kind, 'a', seed);
    const rounds = {
      agents: 1_000_000,
      score: (value: keyof typeof rates, rng: { float(): number }) => Number(rng.float() < rates[value]),
    };
    tuner.run({ ...rounds, trials: 200 });
    for (let round = 0; round < 20; round++) {
      expect(tuner.value).toBe('c');
      tuner.run({ ...rounds, trials: 512, atOnce: 512 });
    }
  });

  it('tries every choice, although the first ones differ little', () => {
    const all = Array.from({ length: 20 }, (_, index) => String(index));
    const tuner = new Tuner(choices().make('prompt', { choices: all, default: '0' }), '0', seed);
    tuner.run({ trials: 80, score: (value) => ({ 0: 0.31, 19: 0.9 })[value] ?? 0.3 });
    expect(tuner.value).toBe('19');
  });
});

it('learns whole numbers and booleans, and suggests only allowed values', () => {
  const retries = new Tuner(numbers('integer').make('retries', { min: -4, max: 8, step: 2, default: 0 }), 0, 1);
  const tried = retries.run({ trials: 40, score: peakAt(6, 2) });
  expect(retries.value).toBe(6);
  expect(tried.filter((value) => ![-4, -2, 0, 2, 4, 6, 8].includes(value))).toEqual([]);
  const cache = new Tuner(booleans.make('cache', {}), false, 1);
  cache.run({ trials: 20, score: (isOn, rng) => rng.float() / 2 + Number(isOn) / 2 });
  expect(cache.value).toBe(true);
});
