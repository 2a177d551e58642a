/** How far points are apart, judged without the variable's definition. */

import { pointOfKey } from './events.ts';

export interface Place {
  readonly point: string;
  /** The point without its numbers. Only points of one shape can fold together. */
  readonly shape: string;
  readonly coordinates: readonly number[];
}

/**
 * Returns the places of the points that have numbers. Each number gets a linear and a logarithmic coordinate from 0
 * to 1, so points are close only if they are close on either scale that a definition may have.
 */
export function placesOf(points: Iterable<string>): Place[] {
  const places = Array.from(points, (point) => {
    const settings = Object.entries(pointOfKey(point));
    const numbers = settings.map(([, value]) => value).filter((value) => typeof value === 'number');
    return {
      point,
      shape: JSON.stringify(settings.map(([name, value]) => [name, typeof value === 'number' ? 0 : value])),
      coordinates: numbers.concat(numbers.map(Math.log)),
    };
  }).filter(({ coordinates }) => coordinates.length > 0);
  for (const alike of Map.groupBy(places, ({ shape }) => shape).values()) {
    normalise(alike.map(({ coordinates }) => coordinates));
  }
  return places;
}

function normalise(vectors: readonly number[][]): void {
  for (const axis of vectors[0]?.keys() ?? []) {
    const values = vectors.map((vector) => vector[axis] as number);
    const low = Math.min(...values);
    const width = Math.max(...values) - low;
    // An axis without a finite width, such as the logarithms of negative numbers, gives NaN and so does not count.
    for (const vector of vectors) vector[axis] = ((vector[axis] as number) - low) / width || 0;
  }
}

/** Finds the nearest of some places that have the shape of `place`, and the square of its distance. */
export function nearest(place: Place, others: readonly Place[]): { point: string | undefined; squared: number } {
  let point: string | undefined;
  let least = Number.POSITIVE_INFINITY;
  for (const other of others) {
    let squared = 0;
    for (let axis = 0; axis < place.coordinates.length && squared < least; axis++) {
      const apart = (place.coordinates[axis] as number) - (other.coordinates[axis] as number);
      squared += apart * apart;
    }
    if (squared >= least) continue;
    least = squared;
    point = other.point;
  }
  return { point, squared: least };
}
