/** Tells health of the pauses in one group. A validator reads its own copy of the state, when a pause has changed. */

import { reportUnless } from '../../../base/catching.ts';
import { duration } from '../../../base/reporting/figures.ts';
import { type Finding, warn } from '../../../base/reporting/finding.ts';
import { printable } from '../../../base/reporting/printable.ts';
import { queuePausesTopic } from '../../../protocols/coordination/primitives/tasks/commands.ts';
import { type Following, isExpected, type Store } from '../../../protocols/store/store.ts';
import type { Pause } from '../api/pauses.ts';
import { pausesTopic } from '../validator/commands.ts';
import { pausedIn } from './reading.ts';
import { targetInWords, unpauseCommand, whoAndWhy } from './wording.ts';

/** Beyond this many pauses, the finding says 'at least'. */
const maxCounted = 100;
/** The pauses are read after each event, and whenever events were lost. This interval is a last resort. Milliseconds. */
const readMs = 3_600_000;
const workOf = { kind: 'calls', agent: 'calls', workflow: 'runs', queue: 'tasks' } as const;

export class PauseWatch {
  readonly #store: Store;
  readonly #following: Following;
  #pauses: readonly Pause[] = [];

  constructor(store: Store, sorts: readonly Pause['sort'][]) {
    this.#store = store;
    // An event of another validator may come before this copy has the change, so both come from the replica.
    const client = store.client.replica;
    this.#following = client.follow({
      topics: sorts.map((sort) => (sort === 'queue' ? queuePausesTopic : pausesTopic(sort))),
      everyMs: readMs,
      read: async (signal) => {
        const found: Pause[] = [];
        for (const sort of sorts) {
          for await (const pause of pausedIn({ ...store, client }, sort, { signal }))
            if (found.push(pause) >= maxCounted) break;
        }
        if (!signal.aborted) this.#pauses = found;
      },
      onError: reportUnless(store.onError, 'reading the pauses', isExpected),
    });
  }

  findings(): Finding[] {
    const [first, ...others] = this.#pauses;
    if (first === undefined) return [];
    const { sort, since } = first;
    const age = since === undefined ? '' : ` ${duration(Math.max(0, this.#store.clock.wallNow() - since))} ago`;
    const count = `${this.#pauses.length >= maxCounted ? 'at least ' : ''}${others.length}`;
    const more = others.length > 0 ? `, and ${count} more` : '';
    const found = `${targetInWords(first)} was paused${age}${whoAndWhy(first)}${more}`;
    const advice = `Its ${workOf[sort]} are stored, and wait for '${unpauseCommand(first)}'.${more && " 'quorate agents paused --all' lists all."}`;
    return [warn('pauses', printable(found), advice)];
  }

  stop(): void {
    this.#following.stop();
    this.#pauses = [];
  }
}
