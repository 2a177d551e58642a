/**
 * Keeps the contributions to one variable beyond their nodes (`kept.ts`). One node stores them with the validators in
 * the background. Until then, each node publishes the entries that it has seen of those that are gone. So nothing here
 * needs a quorum.
 */

import { isDeepStrictEqual } from 'node:util';
import { attempt, ignoring } from '../../../base/catching.ts';
import { Alarm } from '../../../base/runtime/alarm.ts';
import type { EntryKey } from '../../sharing/entry-keys.ts';
import { isInScope } from '../../sharing/shared-fold.ts';
import type { OrderingOptions } from '../../store/options.ts';
import { isExpected } from '../../store/store.ts';
import type { Definition } from '../definition.ts';
import { contributionKey, keptKey } from '../entries.ts';
import { validatorsWaitMs } from '../learning/replication/stored-entries.ts';
import type { VariablesTools } from '../tools.ts';
import { type Kept, keptKeyOf, type NodeEntry, nothingKept, readKept, stampOf, unite, withKept } from './kept.ts';

/** The pause after a write, for each entry of the list. Every node gets the whole list, so a long one is written seldom. */
const pauseMs = 1_000;

interface Listener {
  /** Called when the list of the validators or of a node has changed. */
  onChange(): void;
  /** Called once, when this node may ask the validators. */
  onValidators(): void;
}

type Terms = Pick<Definition<unknown>, 'name' | 'version' | 'digest' | 'scope'>;

export class ContributionKeeper {
  readonly #definition: Terms;
  readonly #tools: VariablesTools;
  readonly #listener: Listener;
  readonly #key: string;
  readonly #entryKey: EntryKey;
  readonly #alarm: Alarm;
  readonly #unwatch: () => void;
  #stored: Kept;
  #present = nothingKept;
  /** `#present` while it is later than `#stored`. Otherwise the validators decide, so that a deletion takes effect. */
  #unstored = nothingKept;
  #published = nothingKept;
  /** Whether this node is to store `#present`. */
  #isDue = false;
  #pausedUntil: number;
  #unfollow: (() => void) | undefined;
  #hasRead = false;
  #hasStopped = false;

  constructor(definition: Terms, tools: VariablesTools, listener: Listener) {
    const { entries, clock, agreements } = tools;
    this.#definition = definition;
    this.#tools = tools;
    this.#listener = listener;
    this.#key = keptKeyOf(definition.name, definition.scope === 'zone' ? entries.zoneOf(entries.self) : '');
    this.#stored = readKept(agreements?.copyOf(this.#key));
    this.#pausedUntil = clock.now();
    this.#alarm = new Alarm(clock, () => this.proceed());
    this.#entryKey = keptKey(definition.name);
    this.#unstored = this.#takeFormer();
    this.#unwatch = entries.onKey(this.#entryKey, () => listener.onChange());
  }

  /** Takes the entries of the live nodes, and returns those of the others that still count. */
  merge(live: readonly NodeEntry[]): readonly NodeEntry[] {
    const stored = this.#stored;
    const unstored = unite([this.#unstored, ...this.#ofOthers()]);
    const present = withKept(live, unstored.at > stored.at ? unstored : stored);
    const isLater = present.at > stored.at;
    this.#present = present;
    this.#unstored = isLater ? present : nothingKept;
    // The node of the latest change stores the list. Once it is gone, any node does.
    const [author] = live.flatMap(([node, entry]) => (stampOf(entry) === present.at ? node : [])).sort();
    const isOwn = author === this.#tools.entries.self;
    this.#isDue = isOwn ? !isDeepStrictEqual(present, stored) : isLater && author === undefined;
    if (this.#isDue && this.#unfollow !== undefined) this.#alarm.setBy(this.#pausedUntil);
    const isLive = new Set(live.map(([node]) => node));
    const gone = present.entries.filter(([node]) => !isLive.has(node));
    this.#publish(isLater && gone.length > 0 ? { at: present.at, entries: gone } : nothingKept);
    return gone;
  }

  /** Follows the validators as soon as this node knows them, and stores what is due. */
  proceed(): void {
    const { agreements, keeping, clock } = this.#tools;
    if (agreements === undefined || keeping === undefined || this.#hasStopped) return;
    if (this.#unfollow === undefined) {
      if (!keeping.knowsValidators()) {
        this.#alarm.set(clock.now() + pauseMs);
        return;
      }
      this.#unfollow = agreements.follow(this.#key, {
        accepts: () => true,
        onAgreed: (agreed) => this.#onStored(readKept(agreed)),
      });
      this.#listener.onValidators();
    }
    if (!this.#isDue) return;
    if (clock.now() >= this.#pausedUntil) this.#store();
    this.#alarm.set(this.#pausedUntil);
  }

  /** Reads the validators' list once, if they answer. */
  async load(options: OrderingOptions): Promise<void> {
    this.proceed();
    if (this.#hasRead || this.#unfollow === undefined) return;
    await this.#tools.agreements?.read(this.#key, options).catch(ignoring(isExpected));
    this.#hasRead = true;
  }

  /** Stores what is due without a pause. */
  stop(): void {
    if (this.#isDue && this.#unfollow !== undefined) this.#store();
    this.#hasStopped = true;
    this.#alarm.cancel();
    this.#unfollow?.();
    this.#unwatch();
  }

  /** Deletes this node's entries. Call it after `stop`. */
  withdraw(): void {
    this.#publish(nothingKept);
    if (this.#unfollow !== undefined) this.#tools.agreements?.dropCopy(this.#key);
  }

  /** Returns what this node had published when it last ran, which a crash may have kept from the validators. */
  #takeFormer(): Kept {
    const { keeping, entries, hlc } = this.#tools;
    const [own, gone] = [contributionKey(this.#definition.name), this.#entryKey].map((key) => {
      const entry = keeping?.former.get(key);
      keeping?.former.delete(key);
      return entry;
    });
    const former = withKept(own === undefined ? [] : [[entries.self, own]], readKept(gone));
    return hlc.observe(former.at) ? former : nothingKept;
  }

  #ofOthers(): Kept[] {
    const { entries, hlc } = this.#tools;
    return [...entries.of(this.#entryKey)]
      .filter(([node]) => node !== entries.self && isInScope(entries, this.#definition.scope, node))
      .map(([, list]) => readKept(list))
      .filter(({ at }) => hlc.observe(at));
  }

  /** A list that does not fit into the feed reaches the others through the validators. */
  #publish(list: Kept): void {
    if (isDeepStrictEqual(list, this.#published)) return;
    const { entries } = this.#tools;
    const entry = { at: list.at, value: list.entries };
    this.#published = list;
    if (list === nothingKept) entries.delete(this.#entryKey);
    else attempt(() => entries.set(this.#entryKey, entry), 'PAYLOAD_TOO_LARGE', 'LIMIT_EXCEEDED');
  }

  #onStored(stored: Kept): void {
    this.#stored = stored;
    if (stored.at >= this.#present.at) this.#pause();
    this.#listener.onChange();
  }

  #pause(): void {
    this.#pausedUntil = this.#tools.clock.now() + pauseMs * Math.max(1, this.#present.entries.length);
  }

  #store(): void {
    const { agreements, keeping, onError } = this.#tools;
    const { name, version, digest } = this.#definition;
    const { at, entries } = this.#present;
    const proposal = { value: entries, definition: { version, digest }, at };
    this.#pause();
    const write = agreements?.propose(this.#key, proposal, { timeoutMs: validatorsWaitMs }).catch((error) => {
      if (isExpected(error)) return;
      this.#isDue = false;
      onError(error, `storing the value of variable '${name}'`);
    });
    keeping?.writes.add(write);
    void write?.then(() => keeping?.writes.delete(write));
  }
}
