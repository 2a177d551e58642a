/**
 * The outcomes of steps that ran on this node and are not in a journal yet. They outlive the execution of their run,
 * because this node may lose the run and get it back.
 */

import { maxLargeValueBytes } from '../../../base/encoding/value-reference.ts';
import type { Written } from '../journal/commands.ts';

/** The outcomes of one run, by a key of their call. */
export interface Outcomes {
  values(): Iterable<Written>;
  set(key: string, outcome: Written): void;
  delete(key: string): void;
}

/** The limit has room for the largest result and many small ones. Above it, the oldest outcomes are dropped. */
const maxBytes = maxLargeValueBytes + (16 << 20);
const bytesOf = ({ value }: Written): number => 1_024 + (value?.length ?? 0);

export class UnwrittenOutcomes {
  /** The outcomes of each run that has any, the oldest run first. */
  readonly #runs = new Map<string, Map<string, Written>>();
  #bytes = 0;

  of(run: string): Outcomes {
    return {
      values: () => this.#runs.get(run)?.values() ?? [],
      set: (key, outcome) => this.#set(run, key, outcome),
      delete: (key) => this.#delete(run, key),
    };
  }

  #set(run: string, key: string, outcome: Written): void {
    this.#delete(run, key);
    this.#runs.set(run, (this.#runs.get(run) ?? new Map<string, Written>()).set(key, outcome));
    this.#bytes += bytesOf(outcome);
    if (this.#bytes <= maxBytes) return;
    for (const [oldest, outcomes] of this.#runs) {
      for (const first of outcomes.keys()) {
        if (this.#bytes <= maxBytes) return;
        this.#delete(oldest, first);
      }
    }
  }

  #delete(run: string, key: string): void {
    const outcomes = this.#runs.get(run);
    const outcome = outcomes?.get(key);
    if (outcomes === undefined || outcome === undefined) return;
    this.#bytes -= bytesOf(outcome);
    outcomes.delete(key);
    if (outcomes.size === 0) this.#runs.delete(run);
  }
}
