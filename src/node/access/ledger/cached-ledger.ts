/**
 * A ledger with this node's cache of it. Events keep the cache up to date, and a read of the map's last version confirms
 * that it is. If events were lost, a new cache is filled while the former one still serves.
 */
import * as v from 'valibot';
import { reportUnless } from '../../../base/catching.ts';
import { referenceIn } from '../../../base/encoding/value-reference.ts';
import { steadyNow } from '../../../base/runtime/clock.ts';
import type { Runtime } from '../../../base/runtime/runtime.ts';
import { sharedRun } from '../../../base/runtime/shared-run.ts';
import { within } from '../../../base/runtime/waiting.ts';
import type { Value } from '../../../base/value.ts';
import { accessMap, changeSchema, topicOf } from '../../../protocols/coordination/primitives/atoms/map-reducer.ts';
import { integer } from '../../../protocols/store/declare.ts';
import type { ReadOptions } from '../../../protocols/store/options.ts';
import { decodeStored, isExpected, parseReply } from '../../../protocols/store/store.ts';
import { keysPerQuery } from '../../../work/endings/ledger-reducer.ts';
import type { Home } from '../../../work/homes/homes.ts';
import { type CacheSizes, LedgerCache } from './cache.ts';
import { commonPrefixes, entryIn, keyedPrefixes, prefixIn } from './entries.ts';
import { Ledger } from './ledger.ts';
import { Sweeper } from './sweeper.ts';

/**
 * Revocations, bans and signing keys of which a node keeps a whole copy. Beyond it, the node reads those of each new token.
 * @limit Clients and HTTP
 */
const maxCopiedEntries = 2_000;
/** A token has three keys of its own, so this remembers 10,000 tokens besides the open ones. */
const defaultSizes: CacheSizes = { listed: maxCopiedEntries, released: 30_000 };

const fromQuorum: ReadOptions = { timeoutMs: 5_000 };
/** This needs neither a quorum nor a primary. The cache refuses an answer that is too old. */
const fromReplica: ReadOptions = { consistency: 'local', timeoutMs: 500 };
/** An event that has not come this long after a read has shown it counts as lost. */
const lateEventMs = 500;
const queriesAtOnce = 8;

export class CachedLedger extends Ledger {
  cache: LedgerCache;
  /** The cache has all changes from before this time, on the monotonic clock. */
  confirmedAt = Number.NEGATIVE_INFINITY;
  /** The last attempt to confirm the cache has failed. */
  isAway = false;
  /** When somebody last wanted the cache confirmed. */
  askedAt = Number.NEGATIVE_INFINITY;
  readonly #parts: Runtime;
  readonly #sizes: CacheSizes;
  readonly #sweeper: Sweeper;
  readonly #report: (error: unknown) => void;
  readonly #listeners: ((key: string | undefined) => void)[] = [];
  /** How many callers hold each key. */
  readonly #holds = new Map<string, number>();
  /** The cache that is being filled. */
  #next: LedgerCache | undefined;
  /** The version of the last event since the present confirmation began. */
  #heard = 0;
  /** `confirmedAt` by `steadyNow`. */
  #steadyAt = Number.NEGATIVE_INFINITY;
  #onEvent: (() => void) | undefined;
  #unsubscribe: (() => void) | undefined;

  constructor(home: Home, parts: Runtime, prefix = '', sizes = defaultSizes, client = home.store.client) {
    super(home, prefix, client);
    this.#parts = parts;
    this.#sizes = sizes;
    this.#sweeper = new Sweeper(this.map, prefix, parts);
    this.#report = reportUnless(parts.onError, 'reading revocations', isExpected);
    this.cache = new LedgerCache(0, sizes);
    this.cache.isBroken = true;
  }

  get staleMs(): number {
    return steadyNow(this.#parts.clock) - this.#steadyAt;
  }

  /** Calls the listener with each key that has changed, or with undefined if any may have. */
  onChange(listener: (key: string | undefined) => void): void {
    this.#listeners.push(listener);
  }

  knows(keys: readonly string[]): boolean {
    return keys.every((key) => this.cache.knows(key));
  }

  /** Keeps keys from being evicted, and has `fetch` and `confirm` read them. Dispose of the result once. */
  hold(keys: readonly string[]): Disposable {
    for (const key of keys) {
      const count = this.#holds.get(key) ?? 0;
      this.#holds.set(key, count + 1);
      if (count === 0) for (const cache of this.#caches) cache.hold(key);
    }
    return { [Symbol.dispose]: () => this.#release(keys) };
  }

  /** Tries to read the held keys that the cache lacks. Never rejects. */
  readonly fetch = sharedRun(async (): Promise<void> => {
    // A cache that was never confirmed cannot tell how old a replica's answer is.
    if (!Number.isFinite(this.confirmedAt)) return this.#confirm();
    const { cache } = this;
    const keys = [...cache.missing.keys()];
    await this.#fill(cache, fromReplica).catch(this.#report);
    if (keys.some((key) => this.cache.missing.has(key))) await within(this.#parts.clock, lateEventMs, this.#confirm());
  });

  /** Tries to raise `confirmedAt` to now, and to read the held keys. Never rejects. */
  confirm(): Promise<void> {
    this.askedAt = this.#parts.clock.now();
    return this.#confirm();
  }

  /** Stops listening to events. The next `confirm` brings the cache up to date again. */
  rest(): void {
    this.#unsubscribe?.();
    this.#unsubscribe = undefined;
  }

  protected override async afterWrite(): Promise<void> {
    if (this.#unsubscribe !== undefined) await this.confirm();
    this.#sweeper.onWrite();
  }

  protected beforeConfirming?(): Promise<void>;

  get #caches(): LedgerCache[] {
    return this.#next === undefined ? [this.cache] : [this.cache, this.#next];
  }

  #release(keys: readonly string[]): void {
    for (const key of keys) {
      const count = (this.#holds.get(key) as number) - 1;
      if (count > 0) this.#holds.set(key, count);
      else {
        this.#holds.delete(key);
        for (const cache of this.#caches) cache.release(key);
      }
    }
  }

  readonly #confirm = sharedRun(async (): Promise<void> => {
    const beganAt = this.#parts.clock.now();
    await this.#catchUp(beganAt).catch(this.#report);
    this.isAway = this.confirmedAt < beganAt;
  });

  async #catchUp(beganAt: number): Promise<void> {
    const steadyAt = steadyNow(this.#parts.clock);
    this.#unsubscribe ??= this.client.subscribe(topicOf(accessMap), {
      onEvent: (payload) => this.#take(payload),
      onGap: () => void this.#confirm(),
    });
    if (this.beforeConfirming !== undefined) await this.beforeConfirming();
    const { cache } = this;
    const { newest } = cache;
    this.#heard = 0;
    const latest = await this.ask({ kind: 'map.last', name: accessMap }, integer, fromQuorum);
    // Only a restore takes a version back.
    cache.isBroken ||= latest < newest;
    const isDecided = (): boolean => cache.isBroken || cache.version >= latest;
    const decided = new Promise<void>((resolve) => {
      this.#onEvent = () => isDecided() && resolve();
    });
    if (!isDecided()) await within(this.#parts.clock, lateEventMs, decided);
    if (cache.isBroken || cache.version < latest) await this.#replace(Math.max(latest, this.#heard));
    this.confirmedAt = beganAt;
    this.#steadyAt = steadyAt;
    this.isAway = false;
    if (this.cache !== cache) for (const listener of this.#listeners) listener(undefined);
    await this.#fill(this.cache, fromQuorum);
  }

  async #replace(version: number): Promise<void> {
    const next = new LedgerCache(version, this.#sizes);
    for (const key of this.#holds.keys()) next.hold(key);
    this.#next = next;
    try {
      const common = commonPrefixes.map((prefix) => this.#list(next, prefix, () => true));
      const [isComplete] = await Promise.all([this.#listIfSmall(next), ...common]);
      next.endListing(isComplete);
      await this.#fill(next, fromQuorum);
      this.cache = next;
    } finally {
      this.#next = undefined;
    }
  }

  /** Resolves with false if the ledger is too large. */
  async #listIfSmall(cache: LedgerCache): Promise<boolean> {
    const prefixes = keyedPrefixes.map((prefix) => this.prefix + prefix);
    const query = { kind: 'ledger.exceeds', prefixes, most: this.#sizes.listed };
    if (await this.ask(query, v.boolean(), fromQuorum)) return false;
    await Promise.all(keyedPrefixes.map((prefix) => this.#list(cache, prefix, () => cache.takesListing)));
    return cache.takesListing;
  }

  async #list(cache: LedgerCache, prefix: string, goesOn: () => boolean): Promise<void> {
    for await (const page of this.pages(prefix, fromQuorum)) {
      for (const reading of page) cache.onListed(reading);
      if (!goesOn()) return;
    }
  }

  async #fill(cache: LedgerCache, options: ReadOptions): Promise<void> {
    if (cache.missing.size === 0) return;
    const keys = [...cache.missing.keys()];
    const readOn = async (): Promise<void> => {
      while (keys.length > 0)
        for (const reading of await this.readMany(keys.splice(-keysPerQuery), options)) cache.onRead(reading);
    };
    await Promise.all(Array.from({ length: queriesAtOnce }, readOn));
  }

  #take(payload: Value): void {
    const { key: stored, value, version, previous } = parseReply(changeSchema, payload);
    this.#heard = version;
    // An event lacks a large value, so it counts as lost.
    if (value !== undefined && referenceIn(value) !== undefined) return void this.#confirm();
    const key = stored.startsWith(this.prefix) ? stored.slice(this.prefix.length) : '';
    const change = { key, entry: value && entryIn(decodeStored(value)), version };
    for (const cache of this.#caches) cache.onChange(change, previous);
    this.#onEvent?.();
    if (this.cache.isBroken) void this.#confirm();
    if (prefixIn(key) !== undefined) for (const listener of this.#listeners) listener(key);
  }
}
