/** Fits the model that suits a problem. */

import type { Fit } from '../evidence.ts';
import { Bandit } from './bandit.ts';
import { fitSurface } from './surface.ts';
import { weigh } from './weigh.ts';

/** The choices of a single setting are independent. Numbers and joint settings have neighbours to learn from. */
export const fit: Fit = function* (problem, cells, context) {
  const weighed = yield* weigh(problem, cells, context);
  yield;
  const [first, second] = problem.dimensions;
  if (first === undefined || !('choices' in first) || second !== undefined) return yield* fitSurface(problem, weighed);
  if (context === '') return new Bandit(problem, first, weighed);
  // A context keeps the best choice of all contexts until it has evidence for another.
  const observations = weighed.observations.map((seen) => ({ ...seen, ...seen.overall, suspicions: [] }));
  const { best } = new Bandit(problem, first, { ...weighed, observations });
  yield;
  return new Bandit({ ...problem, incumbent: best }, first, weighed);
};
