/** Reads from the cells by how much one choice leads another, with its failures as bad scores. Pure. */

import { sum } from '../../../../base/collections/weighted.ts';
import type { Cell, Problem, Sums } from '../evidence.ts';
import { totalOf, votesOf } from '../models/rewards.ts';
import { type Block, type Difference, differenceOf, type Sample, widthOf } from './difference.ts';

export interface Scoring {
  readonly goal: Problem['goal'];
  /** What a failure scores beside this mean score, at this rate of failures. */
  failedScoreOf(mean: number, rate: number): number;
}

export interface Lead {
  readonly lead: number;
  readonly interval: readonly [low: number, high: number];
}

/** The votes of one choice. */
export interface Results {
  /** By period, context and stratum, the newest first. */
  readonly blocks: ReadonlyMap<string, Pick<Block, 'period' | 'group'> & Samples>;
  readonly all: Samples;
  /** About the size of its larger scores, which for rare sales is far above their deviation. */
  readonly range: number;
}

/** All failures are reported but only some scores, so the two are measured apart. */
interface Samples {
  readonly scores: Sample;
  readonly failures: Sample;
}

/** A choice that fails this often is judged without waiting for its scores. */
const hopeless = 0.9;
/** Until a choice has a score other than 0, its scores may be about this many times those of the other. */
const unseenFactor = 100;

/** Returns a function that sums up some of these cells. */
export function resultsIn(all: readonly Cell[]): (cells: readonly Cell[]) => Results {
  const timeOf = ({ from, until }: Cell): number => (from + until) / 2;
  const periods = new Map([...new Set(all.map(timeOf))].sort((a, b) => b - a).map((time, at) => [time, at]));
  return (cells) => {
    const places = new Map<string, { period: number; group: string; cells: Cell[] }>();
    for (const cell of cells.toSorted((a, b) => timeOf(b) - timeOf(a))) {
      const period = periods.get(timeOf(cell)) as number;
      const group = `${cell.among ?? ''} ${cell.context}`;
      places.getOrInsertComputed(`${period} ${group}`, () => ({ period, group, cells: [] })).cells.push(cell);
    }
    const votes = cells.map(votesOf);
    const total = totalOf(votes);
    const largest = Math.sqrt(votes.reduce((most, { squares }) => Math.max(most, squares), 0));
    return {
      blocks: new Map(Array.from(places, ([key, { cells: own, ...place }]) => [key, { ...place, ...samplesOf(own) }])),
      all: samplesOf(cells),
      range: largest && Math.min(largest, total.squares / Math.abs(total.sum)),
    };
  };
}

function samplesOf(cells: readonly Cell[]): Samples {
  const { issued, failed, rated, sum: scored, squares }: Sums = totalOf(cells.map(votesOf));
  const inflated = sum(cells.map((cell) => votesOf(cell).rated * (cell.votes?.designEffect ?? 1)));
  const trials = Math.max(issued, rated + failed);
  const per = (amount: number, count: number): number => (count > 0 ? amount / count : 0);
  const [mean, rate] = [per(scored, rated), per(failed, trials)];
  const variance = Math.max(0, per(squares, rated) - mean ** 2);
  return {
    scores: { weight: rated, mean, variance, designEffect: per(inflated, rated) },
    failures: { weight: trials, mean: rate, variance: rate * (1 - rate), designEffect: 1 },
  };
}

/** Returns by how much `a` is better than `b`, or undefined if their trials do not compare them. */
export function leadOf(a: Results, b: Results, scoring: Scoring, risk: number): Lead | undefined {
  const isSwapped = a.all.failures.mean < b.all.failures.mean;
  const { mean, below, above } = isSwapped ? excessOf(b, a, scoring, risk) : excessOf(a, b, scoring, risk);
  if (!Number.isFinite(below + above)) return undefined;
  return isSwapped === (scoring.goal === 'lowest')
    ? { lead: mean, interval: [mean - below, mean + above] }
    : { lead: 0 - mean, interval: [-mean - above, below - mean] };
}

/**
 * Returns by how much the expected score of `a` exceeds that of `b`, which fails no more often. That is the difference
 * of their scores where `a` works, less what its further failures lose. Their errors add up by the delta method.
 */
function excessOf(a: Results, b: Results, { goal, failedScoreOf }: Scoring, risk: number): Difference {
  const range = goal === 'score' ? 1 : rangeOf(a, b);
  const scores = differenceOf(blocksOf(a, b, 'scores'), { risk, range });
  if (a.all.failures.mean === 0 || b.all.scores.weight === 0) return scores;
  const failures = differenceOf(blocksOf(a, b, 'failures'), { risk, range: 1 });
  const { weight, mean, variance, designEffect } = b.all.scores;
  const loss = mean - failedScoreOf(mean, a.all.failures.mean);
  const ofLoss = (widthOf(weight, risk) * Math.sqrt(weight * variance * designEffect + range ** 2)) / weight;
  const working = 1 - a.all.failures.mean;
  const widest = working < 1 - hopeless ? range : Infinity;
  const reach = (ofScores: number, ofFailures: number): number =>
    Math.hypot(working * Math.min(widest, ofScores), loss * ofFailures, failures.mean * ofLoss);
  const [lessening, raising] = loss > 0 ? [failures.above, failures.below] : [failures.below, failures.above];
  return {
    mean: working * scores.mean - loss * failures.mean,
    below: reach(scores.below, lessening),
    above: reach(scores.above, raising),
  };
}

/** Scores in other units have no bound. A choice with few large ones yet may have far larger ones, such as rare sales. */
function rangeOf(a: Results, b: Results): number {
  const largeOnes = ({ all: { scores }, range }: Results): number =>
    range && (scores.weight * (scores.variance + scores.mean ** 2)) / range ** 2;
  const seen = Math.max(a.range, b.range);
  return seen === 0 ? Infinity : seen * (1 + unseenFactor / (1 + 10 * Math.min(largeOnes(a), largeOnes(b))));
}

function blocksOf(a: Results, b: Results, of: keyof Samples): Block[] {
  return [...a.blocks].flatMap(([key, { period, group, [of]: own }]) => {
    const other = b.blocks.get(key)?.[of];
    return other !== undefined && own.weight > 0 && other.weight > 0 ? { period, group, a: own, b: other } : [];
  });
}
