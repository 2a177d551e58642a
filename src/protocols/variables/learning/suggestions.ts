/**
 * When this node has suggested the values that nobody has reported on yet. A report has no ticket, so only this tells
 * whether it was already on its way at the time of an agreement.
 */

import { keepNewest } from '../../../base/collections/maps.ts';

const maxValues = 128;
const maxOfValue = 256;

export class Suggestions {
  readonly #stamps = new Map<unknown, number[]>();

  add(key: unknown, at: number): void {
    const stamps = this.#stamps.get(key) ?? [];
    if (stamps.push(at) > maxOfValue) stamps.shift();
    keepNewest(this.#stamps, key, stamps, maxValues);
  }

  /** Removes and returns the latest stamp of a value. Many suggestions never get a report, so the oldest would mislead. */
  take(key: unknown): number | undefined {
    return this.#stamps.get(key)?.pop();
  }
}
