import { chooseHalf } from '../half.ts';
import { tier } from '../tiers.ts';

const isFull = process.env['QUORATE_ALL_SEEDS'] === '1';
const isSoak = process.env['QUORATE_SEEDS'] !== undefined;
/** The quick and the slow tier leave further seeds and cases to a release. */
const isBrief = tier !== undefined && !isFull;

/**
 * Which seeds a simulation runs with: the first in the quick and the slow tier, otherwise all of `usually`, and
 * as many as asked for in `npm run soak -- --seeds N --first M`. A failure names its seed; `--first SEED --seeds 1`
 * repeats it. The `known` seeds once failed, and are always added, except in a soak.
 */
export function seeds(usually: number, known: readonly number[] = []): number[] {
  const asked = process.env['QUORATE_SEEDS'];
  const first = Number(process.env['QUORATE_FIRST_SEED'] ?? 1);
  const all = Array.from({ length: Number(asked ?? usually) }, (_, i) => first + i);
  if (asked !== undefined) return all;
  return [...new Set([...(isBrief ? all.slice(0, 1) : all), ...known])];
}

/** Chooses the size of a simulation: full in the release tier and in `npm run soak`, and otherwise small. */
export const size = (small: number, full: number): number => (isFull || isSoak ? full : small);

/** How many cases a costly property test tries: a fifth of `usually` in the quick and the slow tier. */
export const runs = (usually: number): number => (isBrief ? Math.ceil(usually / 5) : usually);

const chosenHalf = isBrief ? chooseHalf().index : undefined;

const mayBeSeed = (one: unknown): boolean =>
  typeof one === 'number' || (typeof one === 'object' && one !== null && 'seed' in one);

/**
 * The quick and the slow tier try every other one of these similar cases, and the commit chooses which
 * (`test/half.ts`). An odd `turn` swaps the halves of this list.
 */
export function half<Case>(cases: readonly Case[], turn = 0): Case[] {
  if (cases.some(mayBeSeed)) {
    throw new Error(
      'half() takes no seeds, because one that once failed must always run. Give them to seeds(), and name any other number, as in { count: 3 }.',
    );
  }
  return cases.filter((_, index) => chosenHalf === undefined || (index + turn) % 2 === chosenHalf);
}

/**
 * Marks a number of seeds or cases that takes long: `seeds(costly(20))`. Vitest alone tries a third of it, unless
 * `QUORATE_ALL_SEEDS=1` is set. In a tier, `seeds` and `runs` decide.
 */
export const costly = (usually: number): number =>
  tier !== undefined || isFull || isSoak ? usually : Math.ceil(usually / 3);

/** The seed of every property test that names none. `npm run soak -- properties` tries others. */
export const propertySeed = Number(process.env['QUORATE_PROPERTY_SEED'] ?? 1);
