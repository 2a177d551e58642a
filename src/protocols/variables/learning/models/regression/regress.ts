/**
 * Fits a Gaussian process to the means of repeated trials, which is stochastic kriging (Ankenman, Nelson and Staum
 * 2010). The length scales and the noise maximize the posterior density, by compass search. The prior variance then has
 * a closed form (Binois, Gramacy and Ludkovski 2018).
 */

import { sum } from '../../../../../base/collections/weighted.ts';
import { type Axis, GaussianProcess, jitter, type Measurement, type Position } from './gaussian-process.ts';

/** The trials at one position. */
export interface Site {
  readonly position: Position;
  readonly weight: number;
  readonly mean: number;
  /** The variance among trials of the same point, and its degrees of freedom. */
  readonly variance: number;
  readonly repeats: number;
  /** Whether its trials are from another context or from before a change. */
  readonly isBorrowed: boolean;
}

export interface Regression {
  readonly axes: readonly Axis[];
  readonly measurements: readonly Measurement[];
  readonly process: GaussianProcess;
  /** The prior variance, of which all other variances are multiples. */
  readonly amplitude: number;
  /** The variance of one trial. */
  readonly noise: number;
}

/** What the sites show without a model. */
interface Sample {
  readonly sites: readonly Site[];
  /** The variance between sites. */
  readonly between: number;
  /** The variance within sites, and its degrees of freedom. */
  readonly within: number;
  readonly repeats: number;
}

/** The steps of the search, in natural logarithms. */
const steps = [0.8, 0.4];
const mostMoves = 4;
/** A guess at a variance counts as this many observations. */
const priorWeight = 3;

/** `axes` have the length scales that are likeliest before any trial. */
export function* regress(axes: readonly Axis[], sites: readonly Site[]): Generator<void, Regression> {
  const sample = sampleOf(sites);
  const along = (moves: (axis: Axis, index: number) => boolean): number[] => [0, ...axes.map(moves).map(Number)];
  const directions = [
    along(({ isChoice }) => !isChoice),
    [sample.repeats < 3 ? 3 : 1, ...axes.map(() => 0)],
    ...(axes.length > 1 ? axes.map((_, axis) => along((_, index) => index === axis)) : []),
  ];
  let offsets = along(() => false);
  let best = yield* evaluate(axes, sample, offsets);
  for (const step of steps)
    for (const direction of directions)
      for (const signed of [step, -step]) {
        let moves = 0;
        for (; moves < mostMoves; moves++) {
          yield;
          const moved = offsets.map((offset, index) => offset + signed * (direction[index] as number));
          const next = yield* evaluate(axes, sample, moved);
          if (next.deviance >= best.deviance) break;
          offsets = moved;
          best = next;
        }
        if (moves > 0) break;
      }
  return best;
}

const squaresOf = ({ weight, variance, repeats }: Site): number => (repeats > 0 ? weight * variance : 0);

export function sampleOf(sites: readonly Site[]): Sample {
  const repeats = sum(sites.map((site) => site.repeats));
  const within = repeats > 0 ? sum(sites.map(squaresOf)) / repeats : 0;
  const level = sum(sites.map(({ mean }) => mean)) / sites.length;
  const spread = sum(sites.map(({ mean }) => (mean - level) ** 2 / sites.length));
  // Equal means say nothing about the scale, and any will do.
  const between = Math.max(spread, within / 100);
  return { sites, between: between > 1e-24 ? between : 1, within, repeats };
}

/** The offsets are logarithms of factors on the first guesses. The deviance is −2 log of the posterior density. */
function* evaluate(
  guesses: readonly Axis[],
  { sites, between, within, repeats }: Sample,
  [noiseOffset = 0, ...offsets]: readonly number[],
): Generator<void, Regression & { readonly deviance: number }> {
  const axes = guesses.map(({ isChoice, length }, index) => ({
    isChoice,
    length: length * Math.exp(offsets[index] as number),
  }));
  const isNoisy = within > jitter * between;
  const noise = Math.exp(noiseOffset) * (isNoisy ? within / between : 0.01 / (1 + repeats) ** 4);
  // Borrowed sites count less as the others grow in number, however many trials they have.
  const own = sites.filter(({ isBorrowed }) => !isBorrowed).length;
  const borrowedNoise = own / (own + priorWeight);
  const measurements = sites.map((site) => {
    // A site that varies more than the others is trusted less. One that varies less may just be lucky.
    const excess = isNoisy ? (squaresOf(site) / within + priorWeight) / (site.repeats + priorWeight) : 1;
    return {
      position: site.position,
      value: site.mean,
      noise: (noise * Math.max(1, excess)) / site.weight + (site.isBorrowed ? borrowedNoise : 0),
    };
  });
  const process = yield* GaussianProcess.of(axes, measurements);
  const freedom = isNoisy ? repeats : 0;
  const count = sites.length + freedom + priorWeight;
  const amplitude = (process.misfit + (freedom * within) / noise + priorWeight * 2 * between) / count;
  const likelihood = count * Math.log(amplitude) + process.logDeterminant + freedom * Math.log(noise);
  const prior = sum(offsets.map((offset) => (offset / 0.6) ** 2)) + (noiseOffset / 4) ** 2;
  return { axes, measurements, process, amplitude, noise, deviance: likelihood + prior };
}
