/**
 * What this node knows of one variable's trials, and how they get to the other nodes and to the validators.
 *
 * The validators store the merged trials in one entry of an ordered map, so they outlast every node, and are part of a
 * backup. Until they are stored, trials travel in the feeds, which need no quorum. Every node keeps each trial that it
 * has seen, and publishes it if no other live node does. So a trial also outlasts the node that has reported it.
 */

import type { NodeId } from '../../../base/identity/node-id.ts';
import { Alarm } from '../../../base/runtime/alarm.ts';
import type { Rng } from '../../../base/runtime/clock.ts';
import type { HybridClock } from '../../../base/runtime/hlc.ts';
import type { Value } from '../../../base/value.ts';
import { isPlainObject } from '../../../crdt/registry/record.ts';
import { Allowance } from '../../../p2p/limits/allowance.ts';
import type { StrongMap } from '../../coordination/primitives/atoms/atoms.ts';
import { SharedFold, type SharedFoldTools } from '../../sharing/shared-fold.ts';
import { isExpected } from '../../store/store.ts';
import { trialsKey } from '../entries.ts';
import { hashOf, mergeTrials, readTrials, type Trial, writeTrials } from './trials.ts';

export interface TrialLogTools extends SharedFoldTools {
  readonly hlc: HybridClock;
  readonly rng: Rng;
  readonly map: StrongMap<Value>;
}

interface Stored {
  readonly version: number;
  /** Trials up to this stamp were deleted, and must not come back from a node that was away. */
  readonly since: number;
  readonly trials: readonly Trial[];
}

/** How long a read or a save waits for the validators. Learning goes on without them. */
export const validatorsWaitMs = 2_000;
/** The whole mesh saves a busy variable once in one to two times this. A trial after a pause is saved at once. */
const saveMs = 3_000;
const publishMs = 250;
/** In a burst, this many reports share one merge and one estimate. */
const batchSize = 32;

export class TrialLog {
  /** The trials that count, newest first. */
  trials: readonly Trial[] = [];
  /** Resolves when the stored trials are read, or the validators have not answered. */
  readonly loaded: Promise<void>;
  readonly #name: string;
  readonly #tools: TrialLogTools;
  readonly #feeds: SharedFold<readonly Trial[], ReadonlyMap<NodeId, readonly Trial[]>>;
  readonly #listeners = new Set<() => void>();
  #stored: Stored = { version: 0, since: 0, trials: [] };
  #since = 0;
  /** Those of `trials` that the validators lack. */
  #unsaved: readonly Trial[] = [];
  #published: ReadonlySet<Trial> = new Set();
  /** Reports that wait for the next merge. */
  #batch: Trial[] = [];
  readonly #merges: Allowance;
  readonly #merging: Alarm;
  readonly #publishing: Alarm;
  readonly #saving: Alarm;
  #publishFrom = 0;
  #saveFrom = 0;
  #runningSave: Promise<void> | undefined;
  #hasReportedFailure = false;
  #hasStopped = false;

  constructor(name: string, tools: TrialLogTools) {
    const { clock } = tools;
    this.#name = name;
    this.#tools = tools;
    this.#merges = new Allowance(clock, 10, 100);
    this.#merging = new Alarm(clock, () => this.#merge());
    this.#publishing = new Alarm(clock, () => this.#publish());
    this.#saving = new Alarm(clock, () => this.#save());
    const hear = (nodes: Iterable<NodeId>): void =>
      this.take([...nodes].flatMap((node) => this.#feeds.value.get(node) ?? []));
    this.#feeds = new SharedFold(tools, {
      key: trialsKey(name),
      scope: 'cluster',
      parse: readTrials,
      fold: (said) => said,
      onChange: hear,
      everyMs: 100,
    });
    hear(this.#feeds.value.keys());
    this.loaded = this.#load();
  }

  /** Calls the listener when `trials` may have changed. Returns a function that unsubscribes. */
  onChange(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /** Adds a trial of this node. One whose agent and key are known already changes nothing. */
  report(agent: string, key: string | undefined, value: number, score: number): void {
    const { hlc, rng, clock } = this.#tools;
    const [by, id] = [hashOf(agent), key === undefined ? rng.below(2 ** 32) : hashOf(key)];
    const isSame = (trial: Trial): boolean => trial.id === id && trial.by === by;
    if (this.trials.some(isSame) || this.#batch.some(isSame)) return;
    this.#batch.push({ at: hlc.now(), by, id, value, score: Math.fround(score) + 0 });
    if (this.#batch.length === batchSize || this.#merges.allows()) this.#merge();
    else this.#merging.setBy(clock.now() + this.#merges.waitFor(1));
    this.#saving.setBy(this.#saveFrom);
  }

  /** Adds trials from a feed, except those whose stamp is too far ahead. */
  take(trials: readonly Trial[]): void {
    this.#merge(trials.filter(({ at }) => this.#tools.hlc.observe(at)));
  }

  /** Deletes the trials up to this stamp. */
  forget(stamp: number): void {
    if (stamp <= this.#since) return;
    this.#since = stamp;
    // A member may have stored trials of the far future, which no stamp would delete.
    this.#stored = { ...this.#stored, trials: this.#stored.trials.filter(({ at }) => this.#tools.hlc.observe(at)) };
    this.#merge();
    this.#saving.setBy(this.#saveFrom);
  }

  /** Takes a version of the map's entry. Any member can write it, and a malformed one counts as empty. */
  onStored(version: number, entry: Value): void {
    if (version <= this.#stored.version || this.#hasStopped) return;
    const { s: since, t: trials } = isPlainObject(entry) ? (entry as Record<string, unknown>) : {};
    const isDue = typeof since === 'number' && this.#tools.hlc.observe(since);
    this.#stored = { version, since: isDue ? since : 0, trials: readTrials(trials) ?? [] };
    this.#since = Math.max(this.#since, this.#stored.since);
    this.#saveFrom = this.#nextSaveAt();
    this.#saving.cancel();
    this.#tools.hlc.observe(this.#stored.trials[0]?.at ?? 0);
    this.#merge();
  }

  /** Takes the deletion of the map's entry. A later entry is then written with version 0 as its condition. */
  onDeleted(version: number): void {
    if (version <= this.#stored.version) return;
    this.#stored = { version: 0, since: 0, trials: [] };
    this.#since = 0;
    this.#merge();
  }

  /** Publishes and saves what is left. Without a quorum, the feed on this node's disk keeps it for the next start. */
  async stop(): Promise<void> {
    this.#merge();
    this.#publish();
    // A save fails if another node came first, and then knows what that one has stored.
    for (let left = 3; left > 0 && this.#needsSave; left--) {
      const { version } = this.#stored;
      await this.#save();
      if (this.#stored.version === version) break;
    }
    this.#hasStopped = true;
    this.#feeds.stop();
    for (const alarm of [this.#merging, this.#publishing, this.#saving]) alarm.cancel();
  }

  get #needsSave(): boolean {
    return this.#unsaved.length > 0 || this.#since > this.#stored.since;
  }

  /** The time is random, so that one node saves for all. */
  #nextSaveAt(): number {
    return this.#tools.clock.now() + saveMs * (1 + this.#tools.rng.float());
  }

  #merge(heard: readonly Trial[] = []): void {
    if (this.#hasStopped) return;
    const { trials: stored } = this.#stored;
    this.trials = mergeTrials([...stored, ...this.#unsaved, ...this.#batch, ...heard], this.#since);
    this.#batch = [];
    this.#merging.cancel();
    const isStored = new Set(stored);
    this.#unsaved = this.trials.filter((trial) => !isStored.has(trial));
    if (this.#needsSave && this.#saving.at === Number.POSITIVE_INFINITY) this.#saving.set(this.#nextSaveAt());
    this.#publishing.setBy(this.#publishFrom);
    for (const listener of [...this.#listeners]) listener();
  }

  /** Publishes the unsaved trials that no other live node publishes. Of two that do, the one with the lower id goes on. */
  #publish(): void {
    const { entries, clock } = this.#tools;
    const before = this.#published;
    const due = new Map(this.#unsaved.map((trial) => [nameOf(trial), trial]));
    for (const [node, theirs] of this.#feeds.value) {
      for (const name of theirs.map(nameOf))
        if (node < entries.self || !before.has(due.get(name) as Trial)) due.delete(name);
    }
    const trials = [...due.values()];
    if (trials.length === before.size && trials.every((trial) => before.has(trial))) return;
    this.#publishFrom = clock.now() + publishMs;
    this.#published = new Set(trials);
    if (trials.length === 0) this.#feeds.withdraw();
    else this.#feeds.tryWrite(writeTrials(trials));
  }

  async #load(): Promise<void> {
    try {
      const found = await this.#tools.map.get(this.#name, { timeoutMs: validatorsWaitMs });
      if (found !== undefined) this.onStored(found.version, found.value);
    } catch (error) {
      this.#onFailure(error);
    }
  }

  #save(): Promise<void> {
    this.#runningSave ??= this.#write()
      .catch((error: unknown) => this.#onFailure(error))
      .finally(() => {
        this.#runningSave = undefined;
        this.#saveFrom = this.#nextSaveAt();
        if (this.#needsSave && !this.#hasStopped) this.#saving.set(this.#saveFrom);
      });
    return this.#runningSave;
  }

  async #write(): Promise<void> {
    if (this.#batch.length > 0) this.#merge();
    if (!this.#needsSave) return;
    const entry = { s: this.#since, t: writeTrials(this.trials) };
    const options = { timeoutMs: validatorsWaitMs };
    const { version } = this.#stored;
    const swap = await this.#tools.map.compareAndSet(this.#name, version, entry, options);
    this.#hasReportedFailure = false;
    // The entry was deleted, or this node follows another group now, whose versions are lower.
    if (swap.version < version) this.onDeleted(Number.POSITIVE_INFINITY);
    this.onStored(swap.version, swap.ok ? entry : swap.value);
  }

  #onFailure(error: unknown): void {
    if (isExpected(error) || this.#hasReportedFailure) return;
    this.#hasReportedFailure = true;
    this.#tools.onError(error, `storing the trials of variable '${this.#name}'`);
  }
}

const nameOf = ({ at, by, id }: Trial): string => `${at} ${by} ${id}`;
