/** What a writer records: that a trial was issued, or how it was rated. */

import { hash } from 'node:crypto';
import type { Rng } from '../../../../base/runtime/clock.ts';
import { laneCount, type Point } from '../evidence.ts';

export interface Trial {
  readonly point: Point;
  readonly context: string;
  /** The stamp of the trial's issue, or of its report if the issue is unknown. */
  readonly at: number;
}

export interface Rating extends Trial {
  /** Of the ratings with one id, only the latest counts. Ratings with the id 0 all count. */
  readonly id: number;
  /** The hash of the reporter. */
  readonly by: number;
  readonly score: number | 'failed';
  readonly ratedAt: number;
}

/** Holds the point as canonical JSON, so that equal points are equal keys. */
export type Keyed<T> = Omit<T, 'point'> & { readonly point: string };
export type Rated = Keyed<Rating>;
export type TrialEvent = Keyed<Trial> | Rated;

/** The largest magnitude of a score, which keeps sums of squares finite. */
export const maxScore = 1e100;
/** The most bytes of a point's JSON and its context together. */
export const maxSeriesBytes = 4_096;

const digestOf = (text: string, bytes: number): number => hash('sha256', text, 'buffer').readUIntBE(0, bytes);
export const hashOf = (text: string): number => digestOf(text, 4);
export const idOf = (text: string): number => digestOf(text, 6) || 1;
/** Takes two draws for its 48 bits, because a seeded generator gives only 32 at once. */
export const randomId = (rng: Rng): number => rng.below(2 ** 24) * 2 ** 24 + rng.below(2 ** 24) || 1;

/** Returns the bit of a reporter's lane. */
export const laneBitOf = (by: number): number => 1 << (by % laneCount);

export const isRated = (event: TrialEvent): event is Rated => 'score' in event;
export const hasReceipt = (event: TrialEvent): event is Rated => isRated(event) && event.id !== 0;
export const stampOf = (event: TrialEvent): number => Math.max(event.at, isRated(event) ? event.ratedAt : 0);

export const keyOfPoint = (point: Point): string => JSON.stringify(point, Object.keys(point).sort());
export const pointOfKey = (key: string): Point => JSON.parse(key) as Point;

export function isPoint(value: unknown): value is Point {
  if (typeof value !== 'object' || value === null || Array.isArray(value)) return false;
  return Object.values(value).every(
    (one) => typeof one === 'string' || typeof one === 'boolean' || Number.isFinite(one),
  );
}

const compareTexts = (a: string, b: string): number => Number(a > b) - Number(a < b);

/** Orders the ratings of one id. The greatest counts. */
export const compareRatings = (a: Rated, b: Rated): number =>
  a.ratedAt - b.ratedAt ||
  a.at - b.at ||
  a.by - b.by ||
  compareTexts(String(a.score), String(b.score)) ||
  compareTexts(a.point, b.point) ||
  compareTexts(a.context, b.context);

const isUint = (value: number): boolean => Number.isSafeInteger(value) && value >= 0;

/** Throws a `RangeError` for a trial that other nodes would refuse, together with the rest of its segment. */
export function eventOfTrial({ point, context, at }: Trial): Keyed<Trial> {
  const key = keyOfPoint(point);
  if (!isPoint(point) || !isUint(at)) throw new RangeError(`The trial of ${key} at ${at} has an invalid number.`);
  if (Buffer.byteLength(key) + Buffer.byteLength(context) > maxSeriesBytes) {
    throw new RangeError(`The value and the context of a trial must have at most ${maxSeriesBytes} bytes together.`);
  }
  return { point: key, context: context.toWellFormed(), at };
}

/** Throws like `eventOfTrial`. */
export function eventOfRating(rating: Rating): Rated {
  const { point, context, at } = eventOfTrial(rating);
  const { id, by, score, ratedAt } = rating;
  if (![id, by, ratedAt].every(isUint))
    throw new RangeError('The id, reporter and stamp of a rating must be whole numbers.');
  if (score !== 'failed' && !(Math.abs(score) <= maxScore)) {
    throw new RangeError(`A score must be from -${maxScore} to ${maxScore}, but it is ${score}.`);
  }
  // Adding zero makes a negative zero positive, as the codec does.
  return { point, context, at, id, by, score: score === 'failed' ? score : score + 0, ratedAt };
}
