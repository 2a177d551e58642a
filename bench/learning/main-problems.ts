/** The problems of `meanRatio`. The learner's defaults were chosen on these. */
import { at, bandit, bump, coin, newUser, noisy, type Point, type Problem, search, sum, times } from './problem.ts';

function branin(x: number, y: number): number {
  const valley = y - (5.1 * x * x) / (4 * Math.PI ** 2) + (5 * x) / Math.PI - 6;
  return valley ** 2 + 10 * (1 - 1 / (8 * Math.PI)) * Math.cos(x) + 10;
}

const wells = [
  { depth: 1, steepness: [3, 10, 30], centre: [0.3689, 0.117, 0.2673] },
  { depth: 1.2, steepness: [0.1, 10, 35], centre: [0.4699, 0.4387, 0.747] },
  { depth: 3, steepness: [3, 10, 30], centre: [0.1091, 0.8732, 0.5547] },
  { depth: 3.2, steepness: [0.1, 10, 35], centre: [0.0381, 0.5743, 0.8828] },
];

function hartmann(point: Point): number {
  const depths = wells.map(({ depth, steepness, centre }) => {
    const distance = sum(point.map((x, axis) => at(steepness, axis) * (x - at(centre, axis)) ** 2));
    return depth * Math.exp(-distance);
  });
  return sum(depths);
}

const threeModels = (): number[] => [0.7, 0.75, 0.8];
const twentyPrompts = times(20, (index) => (index === 13 ? 0.8 : 0.5 + index * 0.012));

export const mainProblems = {
  thumbs: bandit(threeModels),
  thumbsByUser: bandit(threeModels, { reporter: newUser }),
  conversion: bandit(() => [0.02, 0.03], { trials: 20_000, batch: 100, reporter: newUser }),
  prompts20: bandit(() => twentyPrompts),
  lateRatings: bandit(threeModels, { batch: 64, lateBatches: 8, reporter: newUser }),
  drift: bandit((trial) => [0.6, 0.7, trial < 2_500 ? 0.85 : 0.5], { peers: ['thompson', 'ucb', 'squareCb'] }),
  // One of ten agents makes half of all trials, and reports the opposite.
  loudAndWrong: bandit(() => [0.5, 0.65, 0.8], {
    reporter: (trial) => (trial % 2 === 1 ? 'loud' : `agent${trial % 9}`),
    score: (mean, random, trial) => coin(trial % 2 === 1 ? 1 - mean : mean, random),
  }),
  languages: bandit((_, language) => [0.6, 0.75, language % 3 === 0 ? 0.85 : 0.55], {
    contexts: 6,
    peers: ['thompson', 'squareCb'],
  }),
  temperature: search({
    space: [{ min: 0, max: 2 }],
    mean: (temperature) => 0.4 + 0.4 * bump(temperature, 0.62, 0.4),
    optimum: 0.8,
    trials: 150,
    score: noisy(0.1),
  }),
  learningRate: search({
    space: [{ min: 1e-6, max: 1, isLog: true }],
    mean: (rate) => 0.1 + 0.8 * bump(Math.log10(rate), -3.5, 1),
    optimum: 0.9,
    score: noisy(0.02),
  }),
  branin: search({
    space: [
      { min: -5, max: 10 },
      { min: 0, max: 15 },
    ],
    mean: (x, y) => 1 - branin(x, y) / 309,
    optimum: 1 - 0.397887 / 309,
    tolerance: 0.5 / 309,
  }),
  hartmann3: search({
    space: times(3, () => ({ min: 0, max: 1 })),
    mean: (...point) => hartmann(point) / 3.8628,
    optimum: 1,
  }),
  modelAndTemperature: search({
    space: [{ choices: 3 }, { min: 0, max: 2 }],
    mean: (model, temperature) => 0.3 + at([0.4, 0.45, 0.6], model) * bump(temperature, at([1, 1.5, 0.3], model), 0.4),
    optimum: 0.9,
    trials: 120,
    tolerance: 0.05,
    score: noisy(0.05),
  }),
} satisfies Record<string, Problem>;

/** Two more, on the table that `digits.py` prints. Its steps are half a power of ten. */
export function digitsProblems(table: readonly (readonly number[])[]): Record<string, Problem> {
  const accuracy = (logC: number, logGamma: number): number =>
    at(at(table, Math.round(2 * (logC + 3))), Math.round(2 * (logGamma + 7)));
  const terms = { optimum: Math.max(...table.flat()), trials: 50, tolerance: 0.01 };
  return {
    digits: search({
      space: [
        { min: 1e-3, max: 1e3, isLog: true },
        { min: 1e-7, max: 0.1, isLog: true },
      ],
      mean: (c, gamma) => accuracy(Math.log10(c), Math.log10(gamma)),
      ...terms,
    }),
    digitsByExponent: search({
      space: [
        { min: -3, max: 3 },
        { min: -7, max: -1 },
      ],
      mean: accuracy,
      ...terms,
    }),
  };
}
