/** Lets long loops of a fit pause. */

const sliceLength = 64;

/** Visits the items in order, and yields after each slice of them. */
export function* visitAll<T>(items: readonly T[], visit: (item: T) => void): Generator<void, void> {
  for (let from = 0; from < items.length; from += sliceLength) {
    if (from > 0) yield;
    items.slice(from, from + sliceLength).forEach(visit);
  }
}
