/** The lists of trials that release 9a22271f has left, by variable. They share one watch of that release's map. */

import * as v from 'valibot';
import type { FormerFeed } from '../../crdt/feeds/feed-file.ts';
import { keepWatching } from '../../protocols/variables/agreed/lasting-watch.ts';
import { variableName } from '../../protocols/variables/definition.ts';
import { maxRestored } from '../../protocols/variables/learning/trial-logs.ts';
import { type ReleasedTools, ReleasedTrials, trialsKey } from './released-trials.ts';

export const releasedTrialsMap = 'quorate/trials';

export class ReleasedLogs {
  readonly #tools: ReleasedTools;
  readonly #logs = new Map<string, ReleasedTrials>();
  readonly #stopping = new AbortController();

  /** Takes the trials that were in the feeds when this node last ran, because the validators may not have them. */
  constructor(tools: ReleasedTools, former: readonly FormerFeed[]) {
    this.#tools = tools;
    const { prefix } = trialsKey;
    for (const [key, value] of former.flatMap(({ store, entries }) => (store === 'variables' ? [...entries] : []))) {
      const name = key.slice(prefix.length);
      if (key.startsWith(prefix) && v.is(variableName, name) && this.#logs.size < maxRestored)
        this.of(name).restore(value);
    }
  }

  of(name: string): ReleasedTrials {
    const open = this.#logs.get(name);
    if (open !== undefined) return open;
    const log = new ReleasedTrials(name, this.#tools);
    this.#logs.set(name, log);
    if (this.#logs.size === 1) this.#watch();
    return log;
  }

  async stop(): Promise<void> {
    this.#stopping.abort();
    await Promise.all([...this.#logs.values()].map((log) => log.stop()));
  }

  #watch(): void {
    const { map, clock, onError } = this.#tools;
    void keepWatching(map, {
      clock,
      signal: this.#stopping.signal,
      onChange: (change) => this.#logs.get(change.key)?.storage.onChange(change),
      onError: (error) => onError(error, 'trials of variables'),
    });
  }
}
