/** Tells health of the pauses in one group. A validator reads its own copy of the state, when a pause has changed. */

import { reportUnless } from '../../../base/catching.ts';
import { duration } from '../../../base/reporting/duration.ts';
import { type Finding, warn } from '../../../base/reporting/finding.ts';
import { printable } from '../../../base/reporting/printable.ts';
import { type Following, isExpected, type Store } from '../../../protocols/store/store.ts';
import { pausesTopic, type StoredPause } from '../validator/commands.ts';
import { pausesIn } from './reading.ts';
import { targetInWords, unpauseCommand, whoAndWhy } from './wording.ts';

/** Beyond this many pauses, the finding says 'at least'. */
const maxCounted = 100;
/** The pauses are read after each event, and whenever events were lost. This interval is a last resort. Milliseconds. */
const readMs = 3_600_000;

export class PauseWatch {
  readonly #store: Store;
  readonly #following: Following;
  #pauses: readonly StoredPause[] = [];

  constructor(store: Store, sorts: readonly ('kind' | 'agent')[]) {
    this.#store = store;
    this.#following = store.client.follow({
      topics: sorts.map(pausesTopic),
      everyMs: readMs,
      read: async (signal) => {
        const found: StoredPause[] = [];
        for (const of of sorts) {
          for await (const pause of pausesIn(store, { of }, { signal, consistency: 'local' }))
            if (pause.isPaused && found.push(pause) >= maxCounted) break;
        }
        if (!signal.aborted) this.#pauses = found;
      },
      onError: reportUnless(store.onError, 'reading the pauses of agents', isExpected),
    });
  }

  findings(): Finding[] {
    const [first, ...others] = this.#pauses;
    if (first === undefined) return [];
    const age = duration(Math.max(0, this.#store.clock.wallNow() - first.changedAt));
    const count = `${this.#pauses.length >= maxCounted ? 'at least ' : ''}${others.length}`;
    const more = others.length > 0 ? `, and ${count} more` : '';
    const found = `${targetInWords(first.target)} was paused ${age} ago${whoAndWhy(first)}${more}`;
    const advice = `Its calls are stored, and wait for '${unpauseCommand(first.target)}'.${more && " 'quorate agents paused' lists all."}`;
    return [warn('pauses', printable(found), advice)];
  }

  stop(): void {
    this.#following.stop();
    this.#pauses = [];
  }
}
