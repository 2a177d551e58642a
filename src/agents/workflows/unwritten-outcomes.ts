/**
 * The outcomes of steps that ran on this node and are not in a journal yet. They outlive the execution of their run,
 * because this node may lose the run and get it back.
 */
import { maxLargeValueBytes } from '../../base/encoding/value-reference.ts';
import type { Written } from './journal/commands.ts';

/** The outcomes of one run, by their place in it. */
export interface Outcomes {
  values(): Iterable<Written>;
  set(place: string, outcome: Written): void;
  delete(place: string): void;
}

/** Room for the largest result, and for many small ones. Above it, the oldest outcomes are dropped. */
const maxBytes = maxLargeValueBytes + (16 << 20);
const bytesOf = ({ value }: Written): number => 1_024 + (value?.length ?? 0);

export class UnwrittenOutcomes {
  /** Only runs that have such outcomes, oldest first. */
  readonly #runs = new Map<string, Map<string, Written>>();
  #bytes = 0;

  of(run: string): Outcomes {
    return {
      values: () => this.#runs.get(run)?.values() ?? [],
      set: (place, outcome) => this.#set(run, place, outcome),
      delete: (place) => this.#delete(run, place),
    };
  }

  #set(run: string, place: string, outcome: Written): void {
    this.#delete(run, place);
    this.#runs.set(run, (this.#runs.get(run) ?? new Map<string, Written>()).set(place, outcome));
    this.#bytes += bytesOf(outcome);
    if (this.#bytes <= maxBytes) return;
    for (const [oldest, outcomes] of this.#runs) {
      for (const first of outcomes.keys()) {
        if (this.#bytes <= maxBytes) return;
        this.#delete(oldest, first);
      }
    }
  }

  #delete(run: string, place: string): void {
    const outcomes = this.#runs.get(run);
    const outcome = outcomes?.get(place);
    if (outcomes === undefined || outcome === undefined) return;
    this.#bytes -= bytesOf(outcome);
    outcomes.delete(place);
    if (outcomes.size === 0) this.#runs.delete(run);
  }
}
