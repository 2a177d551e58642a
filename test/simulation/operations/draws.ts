/** Random choices of a seed. */
import type { Rng } from './machine/product.ts';

export const pick = <T>(rng: Rng, choices: readonly T[]): T => choices[rng.below(choices.length)]!;

export function shuffled<T>(rng: Rng, items: readonly T[]): T[] {
  const left = [...items];
  return items.map(() => left.splice(rng.below(left.length), 1)[0]!);
}
