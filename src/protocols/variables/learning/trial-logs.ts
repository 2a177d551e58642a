/**
 * The trials of this node's variables, by name. A log stays open until the node stops, because it may hold trials that
 * are not stored yet. All logs share one watch of the validators' map, and one of the feeds.
 */

import * as v from 'valibot';
import type { FormerFeed } from '../../../crdt/feeds/feed-file.ts';
import { keyPart } from '../../sharing/entry-keys.ts';
import { keepWatching } from '../agreed/lasting-watch.ts';
import { variableName } from '../definition.ts';
import { variableOfLog } from './measures/stored.ts';
import { baseCopyKey } from './replication/base-copy.ts';
import { variableOfSegment } from './replication/segment-relay.ts';
import { type FormerEntries, TrialLog, type TrialLogTools } from './trial-log.ts';

export const sumsMap = 'quorate/sums';
/** As many as a node has variables. Another node may have written any number of names. */
export const maxRestored = 1_000;

export class TrialLogs {
  readonly #tools: TrialLogTools;
  readonly #logs = new Map<string, TrialLog>();
  /** The same logs, by the first part of their keys in the map. */
  readonly #byKeyPart = new Map<string | undefined, TrialLog>();
  /** The entries of variables whose log is not open yet. */
  readonly #former = new Map<string, FormerEntries>();
  readonly #stopping = new AbortController();

  constructor(tools: TrialLogTools) {
    this.#tools = tools;
  }

  of(name: string): TrialLog {
    const open = this.#logs.get(name);
    if (open !== undefined) return open;
    const log = new TrialLog(name, this.#tools, this.#former.get(name));
    this.#former.delete(name);
    this.#logs.set(name, log);
    this.#byKeyPart.set(keyPart(name), log);
    if (this.#logs.size === 1) this.#watch();
    return log;
  }

  /** Takes what the feeds held when this node last ran, and opens the logs of trials that the validators may lack. */
  restore(former: readonly FormerFeed[]): void {
    for (const [key, value] of former.flatMap(({ store, entries }) => (store === 'variables' ? [...entries] : []))) {
      this.#formerOf(variableOfSegment(key))?.segments.push(value);
      if (key.startsWith(baseCopyKey.prefix)) this.#formerOf(key.slice(baseCopyKey.prefix.length))?.bases.push(value);
    }
    for (const [name, { segments }] of this.#former) {
      // A variable with measures has two logs.
      if (segments.length > 0 && this.#logs.size < 2 * maxRestored) this.of(name);
    }
  }

  async stop(): Promise<void> {
    this.#stopping.abort();
    await Promise.all([...this.#logs.values()].map((log) => log.stop()));
  }

  #formerOf(name: string | undefined): FormerEntries | undefined {
    if (name === undefined || !v.is(variableName, variableOfLog(name))) return undefined;
    return this.#former.getOrInsertComputed(name, () => ({ segments: [], bases: [] }));
  }

  #watch(): void {
    const { entries, map, clock, onError } = this.#tools;
    const unsubscribe = entries.onAnyKey((key) => {
      const name = variableOfSegment(key);
      if (name !== undefined) this.#logs.get(name)?.relay.onKey(key);
    });
    this.#stopping.signal.addEventListener('abort', unsubscribe);
    void keepWatching(map, {
      clock,
      signal: this.#stopping.signal,
      onChange: (change) => this.#byKeyPart.get(change.key.split('/')[0])?.storage.onChange(change),
      onError: (error) => onError(error, 'trials of variables'),
    });
  }
}
