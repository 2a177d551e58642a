import { tier } from '../tiers.ts';

const isQuick = tier === 'quick' || tier === 'fast';

/**
 * Which seeds a simulation runs with: the first in `npm test`, all of `usually` in `npm run test:slow`, and as many as
 * asked for in `npm run soak -- --seeds N --first M`. A failure names its seed; `--first SEED --seeds 1` repeats it.
 * The `known` seeds once failed, and are always added, except in a soak.
 */
export function seeds(usually: number, known: readonly number[] = []): number[] {
  const asked = process.env['QUORATE_SEEDS'];
  const first = Number(process.env['QUORATE_FIRST_SEED'] ?? 1);
  const all = Array.from({ length: Number(asked ?? usually) }, (_, i) => first + i);
  if (asked !== undefined) return all;
  return [...new Set([...(isQuick ? all.slice(0, 1) : all), ...known])];
}

/** Chooses the size of a simulation: small in the tests, and full in `npm run soak`. */
export const size = (small: number, full: number): number =>
  process.env['QUORATE_SEEDS'] === undefined ? small : full;

/** How many cases a costly property test tries: a fifth of `usually` in `npm test`. */
export const runs = (usually: number): number => (isQuick ? Math.ceil(usually / 5) : usually);

/**
 * Marks a number of seeds or cases that takes long: `seeds(costly(20))`. The slow tier tries a third, so that continuous
 * integration ends in time. Vitest alone tries all, and so does that tier with `QUORATE_ALL_SEEDS=1`.
 */
export const costly = (usually: number): number =>
  tier === 'slow' && process.env['QUORATE_ALL_SEEDS'] !== '1' ? Math.ceil(usually / 3) : usually;

/** The seed of every property test that names none. `npm run soak -- properties` tries others. */
export const propertySeed = Number(process.env['QUORATE_PROPERTY_SEED'] ?? 1);
