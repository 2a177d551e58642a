/**
 * Picks the points to try on a surface, by an upper confidence bound whose width is random (Takeno, Inatsu and
 * Karasuyama 2023), so that nodes with the same evidence try different points. A trial in flight lowers the variance as
 * its score will (GP-BUCB: Desautels, Krause and Burdick 2014). The bound is maximized ahead for a few widths, and a
 * draw only picks from that shortlist.
 */

import { sum } from '../../../../base/collections/weighted.ts';
import type { Point } from '../evidence.ts';
import { keyOf } from './moments.ts';
import { Belief } from './regression/belief.ts';
import { distance, GaussianProcess, type Position, type Prediction } from './regression/gaussian-process.ts';
import { mostSites } from './regression/pool.ts';
import type { Regression } from './regression/regress.ts';
import type { Space } from './space.ts';
import type { Observation } from './weigh.ts';

export type Draw = (random: () => number) => Point;

interface Candidate {
  readonly point: Point;
  readonly prediction: Prediction;
  readonly isNew: boolean;
}

/** With this many points waiting for their first score, trials go to known points. */
const mostWaiting = 32;
/** How many candidates of each origin the shortlist takes. */
const shortlisted = 12;

export class Search {
  readonly #regression: Regression;
  /** The process as it will be when the trials in flight score as expected. */
  readonly #process: GaussianProcess;
  readonly #known: ReadonlySet<string>;
  readonly #waiting: readonly Observation[];
  /** The positions that should have had a score by now. */
  readonly #overdue: readonly Position[];
  /** The share of trials that get a score. */
  readonly #response: number;
  /** The typical width of the bound, in deviations. It grows with the logarithm of the trials, as in GP-UCB. */
  readonly #width: number;

  constructor(space: Space, regression: Regression, observations: readonly Observation[]) {
    const { axes, measurements, process, noise } = regression;
    const weight = sum(observations.map((one) => one.weight));
    const inFlight = observations.filter(({ pending }) => pending > 0).sort((a, b) => b.pending - a.pending);
    this.#regression = regression;
    this.#response = (1 + weight) / (1 + weight + sum(inFlight.map(({ pending }) => pending)));
    this.#width = Math.sqrt((0.8 * Math.log(2 + weight)) / axes.length ** 0.25);
    this.#known = new Set(observations.map(({ point }) => keyOf(point)));
    this.#waiting = inFlight.filter((one) => one.weight === 0).slice(0, mostWaiting);
    this.#overdue = this.#waiting
      .filter(({ pending }) => pending * this.#response > 1)
      .map(({ point }) => space.positionOf(point));
    const expected = inFlight.slice(0, mostWaiting).map(({ point, pending }) => {
      const position = space.positionOf(point);
      return { position, value: process.predict(position).mean, noise: noise / (pending * this.#response) };
    });
    this.#process = expected.length === 0 ? process : new GaussianProcess(axes, [...measurements, ...expected]);
  }

  /** Prepares draws from `space`. It makes a prediction for each of `tried`, and about six for each unit of `effort`. */
  *prepare(space: Space, tried: readonly Point[], effort: number, random: () => number): Generator<void, Draw> {
    const points = [...tried, ...this.#waiting.map(({ point }) => point)].filter((point) => space.allows(point));
    const known = yield* this.#leading(space, points);
    const isFull = this.#waiting.length === mostWaiting && this.#known.size - tried.length > tried.length;
    if (isFull && known.length > 0) return this.#drawFrom(known);
    const far = yield* this.#leading(space, space.scatter(2 * effort, random));
    const leader = [...known, ...far].reduce((a, b) => (b.prediction.mean > a.prediction.mean ? b : a));
    const neighbours = Array.from({ length: effort }, () => space.near(leader.point, random));
    const list = [...known, ...far, ...(yield* this.#leading(space, neighbours))];
    for (const width of [0.4, 1, 1.6].map((factor) => factor * this.#width)) {
      const higher = (a: Candidate, b: Candidate): Candidate => (this.#bound(b, width) > this.#bound(a, width) ? b : a);
      let peak = list.filter(({ isNew }) => isNew).reduce(higher, far[0] as Candidate);
      for (let step = 0; step < effort; step++) {
        if (step % 16 === 0) yield;
        peak = higher(peak, this.#candidate(space, space.near(peak.point, random)));
      }
      list.push(peak);
    }
    return this.#drawFrom(list);
  }

  #drawFrom(list: readonly Candidate[]): Draw {
    const belief = new Belief(
      this.#process,
      list.map(({ prediction }) => prediction),
    );
    const drawn = [...list];
    return (random) => {
      const width = this.#width * Math.sqrt(-Math.log(1 - random()));
      const bounds = drawn.map((candidate, index) => this.#bound(candidate, width, belief.variance(index)));
      const index = bounds.indexOf(Math.max(...bounds));
      const candidate = drawn[index] as Candidate;
      drawn[index] = { ...candidate, isNew: false };
      belief.measure(index, this.#regression.noise / this.#response);
      return candidate.point;
    };
  }

  /**
   * A new point must beat the known ones by a margin, which grows with their number. Noisy trials are thus repeated, which
   * tells as much (Binois, Huang, Gramacy and Ludkovski 2019), keeps the sums small, and shows when scores change.
   */
  #bound({ prediction, isNew }: Candidate, width: number, variance: number = prediction.variance): number {
    const { amplitude, noise } = this.#regression;
    const margin = isNew ? 1 * (this.#known.size / mostSites) * Math.sqrt(Math.min(variance, noise)) : 0;
    return prediction.mean + Math.sqrt(amplitude) * (width * Math.sqrt(variance) - margin);
  }

  *#leading(space: Space, points: readonly Point[]): Generator<void, Candidate[]> {
    const candidates: Candidate[] = [];
    for (const point of points) {
      if (candidates.length % 16 === 0) yield;
      candidates.push(this.#candidate(space, point));
    }
    const ranked = (width: number): Candidate[] =>
      candidates.toSorted((a, b) => this.#bound(b, width) - this.#bound(a, width));
    return [...new Set([...ranked(0).slice(0, 2), ...ranked(this.#width).slice(0, shortlisted)])];
  }

  #candidate(space: Space, point: Point): Candidate {
    const prediction = this.#process.predict(space.positionOf(point));
    return {
      point,
      prediction: this.#isOverdue(prediction.position) ? { ...prediction, mean: -Number.MAX_VALUE } : prediction,
      isNew: !this.#known.has(keyOf(point)),
    };
  }

  /** A region whose trials never get a score would otherwise look promising for ever. */
  #isOverdue(position: Position): boolean {
    if (this.#overdue.length === 0) return false;
    const { axes, measurements } = this.#regression;
    const gap = Math.min(...this.#overdue.map((other) => distance(axes, position, other)));
    return measurements.every((other) => distance(axes, position, other.position) > gap);
  }
}
