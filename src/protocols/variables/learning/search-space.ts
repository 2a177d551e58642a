/** The values among which a variable searches for the best, and how much the score of one says about another. */

import type { Kind } from '../kinds/kind.ts';
import { hashOf } from './trials.ts';

export interface SearchSpace<T> {
  readonly candidates: readonly T[];
  /** Returns an allowed value as a trial holds it. */
  encode(value: T): number;
  /** Returns the candidate that a trial counts for, or undefined if its value is not allowed today. */
  indexOf(encoded: number): number | undefined;
  /** Returns the prior correlation between the scores of two candidates. */
  correlation(a: number, b: number): number;
}

/** A range is searched in this many steps. Scores are too noisy to tell closer values apart in 512 trials. */
const steps = 40;
/** The part of the range over which a score is expected to change. It is the usual prior of Bayesian optimisation. */
const lengthScale = 0.25;

/** `kind` must not be a composite. */
export function searchSpaceOf<T>(kind: Kind<T>): SearchSpace<T> {
  if (kind.name === 'float' || kind.name === 'integer')
    return rangeOf(kind as unknown as Kind<number>) as unknown as SearchSpace<T>;
  const candidates = (kind.facts['choices'] ?? [false, true]) as unknown as readonly T[];
  const encode = (value: T): number => hashOf(String(value));
  const indexes = new Map(candidates.map((candidate, index) => [encode(candidate), index]));
  return { candidates, encode, indexOf: (encoded) => indexes.get(encoded), correlation: (a, b) => Number(a === b) };
}

function rangeOf(kind: Kind<number>): SearchSpace<number> {
  const { min, max } = kind.facts as { readonly min: number; readonly max: number };
  const width = max - min;
  // 15 digits: 0.35 rather than 0.35000000000000003.
  const pointAt = (step: number): number => kind.fit(Number((min + width * (step / steps)).toPrecision(15)));
  const points = Array.from({ length: steps + 1 }, (_, step) => pointAt(step));
  const candidates = [...new Set(points)];
  const indexes = points.map((point) => candidates.indexOf(point));
  return {
    candidates,
    encode: (value) => value,
    indexOf: (value) => (value < min || value > max ? undefined : indexes[Math.round(((value - min) / width) * steps)]),
    correlation(a, b) {
      // The Matérn 5/2 kernel.
      const apart = Math.abs((candidates[a] as number) - (candidates[b] as number)) / width;
      const scaled = (Math.sqrt(5) * apart) / lengthScale;
      return (1 + scaled + scaled ** 2 / 3) * Math.exp(-scaled);
    },
  };
}
