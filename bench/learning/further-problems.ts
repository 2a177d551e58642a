/** Problems that show whether the learner's defaults hold elsewhere. Do not tune the learner on them. */
import { at, bandit, bump, coin, newUser, noisy, type Problem, search } from './problem.ts';
import { normal, type Random } from './random.ts';

/** Log-normal, and one request in fifty takes ten times as long. */
function latency(meanMs: number, random: Random): number {
  const deviation = 0.6;
  const usual = Math.exp(deviation * normal(random) - deviation ** 2 / 2);
  const stall = random() < 0.02 ? 10 : 1;
  return (meanMs * usual * stall) / (0.98 + 0.02 * 10);
}

/** The quality of answers from retrieved passages. The last setting has no effect. */
function retrieval(model: number, reranks: number, chunk: number, passages: number, temperature: number): number {
  const amount = bump(Math.log2(chunk * passages), at([10.5, 12, 11], model), 2);
  const focus = bump(Math.log2(chunk), 8.5, 1.5);
  return (
    0.25 + at([0.25, 0.35, 0.3], model) * amount + 0.12 * focus + 0.08 * reranks + 0.1 * bump(temperature, 0.3, 0.7)
  );
}

export const furtherProblems = {
  gradualDrift: bandit((trial) => [0.85 - (0.3 * trial) / 4_000, 0.72, 0.6], {
    trials: 4_000,
    peers: ['thompson', 'ucb', 'squareCb'],
  }),
  // The best provider has an outage at first. The scores of the others give no sign of its end.
  loserRecovers: bandit((trial) => [0.7, trial < 1_000 ? 0.3 : 0.85, 0.6], {
    trials: 4_000,
    peers: ['thompson', 'ucb', 'squareCb'],
  }),
  sparseRatings: bandit(() => [0.6, 0.8, 0.7, 0.65], {
    trials: 8_000,
    batch: 100,
    lateBatches: 2,
    reporter: newUser,
    score: (mean, random) => (random() < 0.05 ? coin(mean, random) : null),
  }),
  heavyTails: bandit(() => [900, 650, 500, 4_000, 750], {
    trials: 3_000,
    cost: { unit: 'ms', ceiling: 5_000 },
    score: latency,
  }),
  // Most tenants are served best by the same model.
  manyContexts: bandit((_, tenant) => [0.55, 0.75, 0.6, tenant % 5 === 0 ? 0.9 : 0.5], {
    trials: 4_000,
    batch: 10,
    contexts: 40,
    peers: ['thompson', 'squareCb'],
  }),
  // A bandit over a grid is the peer here: TPE ranks single trials, and thumbs have only two ranks.
  thumbsOverNumber: search({
    space: [{ min: 0, max: 2 }],
    mean: (temperature) => 0.45 + 0.35 * bump(temperature, 1.17, 0.5),
    optimum: 0.8,
    trials: 2_000,
    batch: 25,
    tolerance: 0.03,
    score: coin,
    reporter: newUser,
    peers: ['thompson', 'ucb'],
  }),
  sixSettings: search({
    space: [
      { choices: 3 },
      { choices: 2 },
      { min: 64, max: 4_096, isLog: true },
      { min: 1, max: 30 },
      { min: 0, max: 2 },
      { min: 0, max: 1 },
    ],
    mean: retrieval,
    optimum: 0.9,
    trials: 120,
    batch: 4,
    tolerance: 0.06,
    score: noisy(0.03),
  }),
  // A broad hill leads away from the peak.
  narrowPeak: search({
    space: [{ min: 0, max: 1 }],
    mean: (x) => 0.3 + Math.max(0.3 * bump(x, 0.25, 0.2), 0.6 * bump(x, 0.83, 0.03)),
    optimum: 0.9,
    trials: 100,
    tolerance: 0.05,
    score: noisy(0.02),
  }),
} satisfies Record<string, Problem>;
