/**
 * The trials that nodes of release 9a22271f have reported, before or during an upgrade. They are never copied into the
 * sums. They stay in that release's list, whose merge is idempotent, and count beside the sums. So each counts once,
 * however many nodes upgrade, and a node that goes back finds them all.
 */

import type { NodeId } from '../../base/identity/node-id.ts';
import type { HybridClock } from '../../base/runtime/hlc.ts';
import type { Runtime } from '../../base/runtime/runtime.ts';
import type { Value } from '../../base/value.ts';
import { isPlainObject } from '../../crdt/registry/record.ts';
import type { StrongMap } from '../../protocols/coordination/primitives/atoms/atoms.ts';
import { entryKeys, type KeyFamily } from '../../protocols/sharing/entry-keys.ts';
import { SharedFold, type SharedFoldTools } from '../../protocols/sharing/shared-fold.ts';
import type { ImportedTrials } from '../../protocols/variables/learning/imported-trials.ts';
import { StoredEntries } from '../../protocols/variables/learning/replication/stored-entries.ts';
import { TrialList } from './trial-list.ts';
import { mergeTrials, readTrials, type Trial, writeTrials } from './trials.ts';

export const trialsKey: KeyFamily = entryKeys.trials;

export interface ReleasedTools extends SharedFoldTools, Runtime {
  readonly hlc: HybridClock;
  readonly map: StrongMap<Value>;
}

export class ReleasedTrials implements ImportedTrials {
  list: TrialList = new TrialList([]);
  onChange: (() => void) | undefined;
  readonly loaded: Promise<void>;
  readonly storage: StoredEntries;
  readonly #hlc: HybridClock;
  readonly #feeds: SharedFold<readonly Trial[], ReadonlyMap<NodeId, readonly Trial[]>>;
  #stored: readonly Trial[] = [];
  #unsaved: readonly Trial[] = [];
  #since = 0;

  constructor(variable: string, tools: ReleasedTools) {
    this.#hlc = tools.hlc;
    this.#feeds = new SharedFold(tools, {
      key: trialsKey(variable),
      scope: 'cluster',
      parse: readTrials,
      fold: (said) => said,
      onChange: () => this.#readFeeds(),
      everyMs: 100,
    });
    this.storage = new StoredEntries(tools, {
      variable,
      map: tools.map,
      // A key sorts before the other keys that begin with it.
      range: { prefix: variable, limit: 1 },
      take: (key, entry) => {
        if (key === variable) this.#onStored(entry);
      },
      needsSave: () => this.#needsSave,
      writes: () => (this.#needsSave ? [[variable, { s: this.#since, t: writeTrials(this.list.trials) }]] : []),
    });
    this.loaded = this.storage.loaded;
    this.#readFeeds();
  }

  restore(entry: Value): void {
    this.#merge(readTrials(entry));
  }

  forget(stamp: number): void {
    if (stamp <= this.#since) return;
    this.#since = stamp;
    // A member may have stored trials of the far future, which no stamp would delete.
    this.#stored = this.#stored.filter(({ at }) => this.#hlc.observe(at));
    this.#merge();
  }

  async stop(): Promise<void> {
    await this.storage.stop();
    this.#feeds.stop();
  }

  get #needsSave(): boolean {
    return this.#unsaved.length > 0 || this.list.trials.length < this.#stored.length;
  }

  #readFeeds(): void {
    this.#merge([...this.#feeds.value.values()].flat());
  }

  #onStored(entry: Value): void {
    const { s: since, t: trials } = isPlainObject(entry) ? (entry as Record<string, unknown>) : {};
    if (typeof since === 'number' && this.#hlc.observe(since)) this.#since = Math.max(this.#since, since);
    this.#stored = readTrials(trials) ?? [];
    this.#merge();
  }

  #merge(heard: readonly Trial[] = []): void {
    const due = heard.filter(({ at }) => this.#hlc.observe(at));
    const merged = mergeTrials([...this.#stored, ...this.#unsaved, ...due], this.#since);
    const stored = new Set(this.#stored);
    const before = this.list.trials;
    const hasChanged = merged.length !== before.length || merged.some((trial, at) => trial !== before[at]);
    if (hasChanged) this.list = new TrialList(merged);
    this.#unsaved = merged.filter((trial) => !stored.has(trial));
    this.#publish();
    this.storage.saveLater();
    if (hasChanged) this.onChange?.();
  }

  /** Publishes the unsaved trials as soon as one of them is in the feed of no other live node. */
  #publish(): void {
    const published = new Set([...this.#feeds.value.values()].flat().map(nameOf));
    if (this.#unsaved.length === 0) this.#feeds.withdraw();
    else if (this.#unsaved.some((trial) => !published.has(nameOf(trial))))
      this.#feeds.tryWrite(writeTrials(this.#unsaved));
  }
}

const nameOf = ({ at, by, id }: Trial): string => `${at} ${by} ${id}`;
