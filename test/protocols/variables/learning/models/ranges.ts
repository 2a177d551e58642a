/** Fits the model of numbers and joint settings to given cells, or runs it against a simulated objective. */
import { seededRng } from '../../../../../src/base/runtime/clock.ts';
import { atOnce, type Sliced } from '../../../../../src/base/runtime/slices.ts';
import type {
  Cell,
  Dimension,
  Model,
  Point,
  Problem,
} from '../../../../../src/protocols/variables/learning/evidence.ts';
import { fit as fitModel } from '../../../../../src/protocols/variables/learning/models/fit.ts';

type Outcome = number | 'failed' | 'pending';

interface Study {
  readonly seed: number;
  readonly rounds: number;
  readonly inFlight?: number;
  score(point: Point, random: () => number, round: number): Outcome;
}

export function range(name: string, min = 0, max = 1, more: Partial<Dimension> = {}): Dimension {
  return { name, min, max, isLog: false, snap: (value) => value, ...more };
}

export const bump = (value: unknown, at: number, width: number): number =>
  Math.exp(-(((Number(value) - at) / width) ** 2));

export function cellOf(point: Point, outcomes: readonly Outcome[], round = 0): Cell {
  const scores = outcomes.filter((outcome) => typeof outcome === 'number');
  return {
    point,
    context: '',
    lanes: 1,
    from: round,
    until: round,
    issued: outcomes.length,
    failed: outcomes.filter((outcome) => outcome === 'failed').length,
    rated: scores.length,
    sum: scores.reduce((total, score) => total + score, 0),
    squares: scores.reduce((total, score) => total + score * score, 0),
  };
}

export const modelOf = (problem: Problem, cells: readonly Cell[], context = ''): Model =>
  atOnce(fitModel(problem, cells, context) as Sliced<Model>);

/** Fits once in each round. Returns the final best point, and the point of every trial. */
export function study(problem: Problem, { seed, rounds, inFlight = 1, score }: Study): { best: Point; tried: Point[] } {
  const { float } = seededRng(seed);
  const cells: Cell[] = [];
  const tried: Point[] = [];
  for (let round = 0; round < rounds; round++) {
    const model = modelOf(problem, cells);
    const drawn = Array.from({ length: inFlight }, () => model.draw(float));
    for (const [point, trials] of Map.groupBy(drawn, (one) => one)) {
      const outcomes = trials.map(() => score(point, float, round));
      cells.push(cellOf(point, outcomes, round));
    }
    tried.push(...drawn);
  }
  return { best: modelOf(problem, cells).best, tried };
}
