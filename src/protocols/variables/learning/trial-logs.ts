/**
 * The trials of this node's variables, by name. A log stays open until the node stops, because it may hold trials that
 * are not stored yet. All logs share one watch of the validators' map.
 */

import * as v from 'valibot';
import type { Value } from '../../../base/value.ts';
import type { FormerFeed } from '../../../crdt/feeds/feed-file.ts';
import type { MapChange } from '../../coordination/primitives/atoms/atoms.ts';
import { keepWatching } from '../agreed/lasting-watch.ts';
import { variableName } from '../definition.ts';
import { trialsKey } from '../entries.ts';
import { TrialLog, type TrialLogTools } from './trial-log.ts';
import { readTrials } from './trials.ts';

export const trialsMap = 'quorate/trials';
/** As many as a node has variables. Another node may have written any number of names. */
const maxRestored = 1_000;

export class TrialLogs {
  readonly #tools: TrialLogTools;
  readonly #logs = new Map<string, TrialLog>();
  /** The map's entries for which no log is open. A log whose own read fails would otherwise never get its entry. */
  readonly #unclaimed = new Map<string, MapChange<Value>>();
  readonly #stopping = new AbortController();

  constructor(tools: TrialLogTools) {
    this.#tools = tools;
  }

  of(name: string): TrialLog {
    const open = this.#logs.get(name);
    if (open !== undefined) return open;
    const log = new TrialLog(name, this.#tools);
    this.#logs.set(name, log);
    if (this.#logs.size === 1) this.#watch();
    const known = this.#unclaimed.get(name);
    this.#unclaimed.delete(name);
    if (known !== undefined) this.#onChange(known);
    return log;
  }

  /** Takes the trials that were in the feeds when this node last ran, because the validators may not have them. */
  restore(former: readonly FormerFeed[]): void {
    const { prefix } = trialsKey;
    for (const [key, value] of former.flatMap(({ store, entries }) => (store === 'variables' ? [...entries] : []))) {
      const name = key.slice(prefix.length);
      const trials = key.startsWith(prefix) && v.is(variableName, name) ? readTrials(value) : undefined;
      if (trials !== undefined && this.#logs.size < maxRestored) this.of(name).take(trials);
    }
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
      onChange: (change) => this.#onChange(change),
      onError: (error) => onError(error, 'trials of variables'),
    });
  }

  #onChange(change: MapChange<Value>): void {
    const { key, version, deleted, value } = change;
    const log = this.#logs.get(key);
    if (deleted) {
      this.#unclaimed.delete(key);
      log?.onDeleted(version);
    } else if (log !== undefined) log.onStored(version, value);
    else if (this.#unclaimed.has(key) || this.#unclaimed.size < maxRestored) this.#unclaimed.set(key, change);
  }
}
