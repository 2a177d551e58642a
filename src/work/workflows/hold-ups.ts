/** The runs of this node that wait out a refusal. The refusing group has stored nothing, so only this node can tell health. */

import { type Finding, warn } from '../../base/reporting/finding.ts';
import { printable } from '../../base/reporting/printable.ts';
import type { Clock } from '../../base/runtime/clock.ts';

/** Health is silent about a shorter wait, which any deploy may cause. Milliseconds. */
const reportedAfterMs = 60_000;

interface HoldUp extends Pick<Finding, 'found'> {
  readonly advice: string;
  readonly since: number;
}

export class HoldUps {
  readonly #clock: Clock;
  readonly #all = new Map<object, HoldUp>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Notes why some work waits. A later note replaces the texts, and keeps the time of the first. */
  note(work: object, found: string, advice: string): void {
    this.#all.set(work, { found, advice, since: this.#all.get(work)?.since ?? this.#clock.now() });
  }

  end(work: object): void {
    this.#all.delete(work);
  }

  findings(): Finding[] {
    const now = this.#clock.now();
    const [first, ...others] = this.#all.values().filter(({ since }) => now - since >= reportedAfterMs);
    if (first === undefined) return [];
    const more = others.length > 0 ? `, and ${others.length} more wait` : '';
    return [warn('refusals', printable(first.found + more), printable(first.advice))];
  }
}
