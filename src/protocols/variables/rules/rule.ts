/**
 * A rule combines the contributions of all nodes into one value. It is a pure function of the set of contributions,
 * so all nodes with the same set get the same value, regardless of arrival order.
 */
import { sum, weightsOf } from '../../../base/collections/weighted.ts';
import type { Contribution } from '../variable-options.ts';

/** A rule's result, and each contribution's share in it. The shares are in input order and sum to 1. */
export interface Resolution<T> {
  readonly value: T;
  /** Computed lazily, for `explain`. */
  readonly shares: () => readonly number[];
}

export interface Rule<T> {
  /** Compared between nodes. */
  readonly name: string;
  /** `contributions` is non-empty and ordered by node id. */
  resolve(contributions: readonly Contribution<T>[]): Resolution<T>;
}

/**
 * Returns each contribution's merit, `weight` × `performance`. The merits are never all zero. A missing performance
 * counts as the median of the reported ones (1 if there are none), so a newcomer is neither favoured nor excluded.
 */
export function meritsOf<T>(contributions: readonly Contribution<T>[]): number[] {
  const reported: number[] = [];
  for (const { performance } of contributions) if (performance !== undefined) reported.push(performance);
  if (reported.length === 0) return weightsOf(contributions);
  const typical = reported.length === contributions.length ? 0 : middleOf(reported);
  const merits = contributions.map(({ weight, performance }) => weight * (performance ?? typical));
  return merits.some((merit) => merit > 0) ? merits : weightsOf(contributions);
}

export function sharesOf(weights: readonly number[]): readonly number[] {
  const total = sum(weights);
  return weights.map((weight) => weight / total);
}

function middleOf(numbers: number[]): number {
  numbers.sort((a, b) => a - b);
  const half = numbers.length >> 1;
  const upper = numbers[half] as number;
  return numbers.length % 2 === 1 ? upper : ((numbers[half - 1] as number) + upper) / 2;
}
