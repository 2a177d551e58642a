/**
 * Counts the runs of one home that wait for their turn, which no host knows of. Only a validator counts, in its own copy
 * of the state, and only if that has changed.
 */
import { reportUnless } from '../../base/catching.ts';
import { type Clock, pause } from '../../base/runtime/clock.ts';
import type { OrderingStatus } from '../../protocols/store/status.ts';
import { isExpected, type Store } from '../../protocols/store/store.ts';
import { type CountsQuery, countsSchema } from '../../work/workflows/journal/counts.ts';
import { Backlog } from './backlog.ts';
import { countByOwner, type RunCounts, type Source } from './report.ts';

export interface HomeCountsParts {
  readonly clock: Clock;
  readonly store: Pick<Store, 'home' | 'self' | 'client' | 'onError'>;
  readonly status: () => Pick<OrderingStatus, 'validators' | 'replica'>;
  /** Whether to count all open runs too. They may be millions, and only metrics show them. */
  readonly countsOpen: boolean;
}

/** The rest after each page. A large count takes longer, and never takes more of the processor. */
const restMs = 50;

export class HomeCounts {
  readonly backlog: Backlog;
  waiting: RunCounts = new Map();
  open: RunCounts = new Map();
  readonly #parts: HomeCountsParts;
  /** The replica's progress at the last count. */
  #countedAt: number | undefined;
  #isCounting = false;

  constructor(parts: HomeCountsParts) {
    this.#parts = parts;
    this.backlog = new Backlog(parts.store.home);
  }

  /** Call it once in each step. While a long count goes on, the backlog gets the previous one. */
  async look(): Promise<void> {
    if (!this.#isCounting) {
      this.#isCounting = true;
      await this.#refresh().catch(reportUnless(this.#parts.store.onError, 'counting open runs', isExpected));
      this.#isCounting = false;
    }
    this.backlog.add(this.waiting);
  }

  async #refresh(): Promise<void> {
    const { store, status, countsOpen } = this.#parts;
    const { validators, replica } = status();
    if (replica !== undefined && replica.executed === this.#countedAt) return;
    const counts = validators.includes(store.self);
    this.waiting = await this.#count(counts ? ['waiting', 'paused', 'inLine'] : []);
    this.open = await this.#count(counts && countsOpen ? ['open'] : []);
    this.#countedAt = replica?.executed;
  }

  async #count(indexes: readonly CountsQuery['of'][]): Promise<RunCounts> {
    const { clock, store } = this.#parts;
    const found: (Source & { readonly runs: number })[] = [];
    for (const of of indexes) {
      const query = { kind: 'journal.counts', of };
      for await (const page of store.client.pages(query, countsSchema, ({ next }) => next, { consistency: 'local' })) {
        found.push(...page.counts);
        if (page.next !== undefined) await pause(clock, restMs);
      }
    }
    return countByOwner(found);
  }
}
