/**
 * Finds the keys in which a ledger of a home may lag behind the root's, without having either in memory.
 *
 * Events name most of them. After a start or a gap, a *pass* finds the rest: from the caches if both are whole, and
 * otherwise from the validators. The home stores a *bookmark* with the positions of both ledgers before its last pass, so
 * the next one reads only what has changed since, whichever node makes it.
 */
import * as v from 'valibot';
import { reportUnless } from '../../../base/catching.ts';
import type { Runtime } from '../../../base/runtime/runtime.ts';
import { sharedRun } from '../../../base/runtime/shared-run.ts';
import { isExpected } from '../../../protocols/store/store.ts';
import { keysPerQuery } from '../../../work/endings/ledger-reducer.ts';
import type { CachedLedger } from './cached-ledger.ts';
import { allPrefixes, type Entry, prefixIn, rotationPrefix } from './entries.ts';
import { type Ledger, type Position, positionSchema } from './ledger.ts';

interface ReconcilerParts extends Pick<Runtime, 'clock' | 'onError'> {
  /** Names the bookmark. */
  readonly name: string;
  /** Changes the home's entry if it needs that. Other nodes do the same, so it must be idempotent. */
  readonly settle: (key: string, inRoot: Entry | undefined, here: Entry | undefined) => Promise<void>;
  /** Called when `run` has something to do. */
  readonly onWork: () => void;
}

const bookmarkSchema = v.object({ until: v.number(), inRoot: positionSchema, here: positionSchema });
/** A pass misses entries that were deleted meanwhile, so a bookmark ends well before a lifted ban does. */
const bookmarkMs = 300 * 86_400_000;
/** The bookmark is moved after this many events, which bounds what a new node reads. */
const eventsPerPass = 500;
/** Further keys are left to a pass. */
const maxPendingKeys = 2_000;

const leadsTo = ([id, version]: Position, now: Position): boolean => id === now[0] && version <= now[1];

export class Reconciler {
  readonly #root: CachedLedger;
  readonly #here: CachedLedger;
  readonly #parts: ReconcilerParts;
  readonly #pending = new Set<string>();
  #hasMissed = true;
  #events = 0;

  constructor(root: CachedLedger, here: CachedLedger, parts: ReconcilerParts) {
    this.#root = root;
    this.#here = here;
    this.#parts = parts;
    for (const ledger of [root, here]) ledger.onChange((key) => this.#note(key));
  }

  /** Resolves with whether all changes were settled that the caches had followed before this call. Never rejects. */
  readonly run = sharedRun(async (): Promise<boolean> => {
    const report = reportUnless(this.#parts.onError, 'passing revocations to a home', isExpected);
    return (await this.#run().catch(report)) === true;
  });

  #note(key: string | undefined): void {
    this.#events += 1;
    if (key === undefined || this.#pending.size >= maxPendingKeys) this.#hasMissed = true;
    else this.#pending.add(key);
    this.#parts.onWork();
  }

  async #run(): Promise<boolean> {
    const ledgers = [this.#root, this.#here];
    if (!ledgers.every(({ confirmedAt }) => Number.isFinite(confirmedAt))) return false;
    if (ledgers.every(({ cache }) => cache.isWhole)) {
      if (this.#hasMissed) for (const key of ledgers.flatMap(({ cache }) => cache.keys())) this.#pending.add(key);
      this.#hasMissed = false;
      return this.#settlePending();
    }
    if (!(await this.#settlePending()) || this.#root.isAway) return false;
    const hasMissed = this.#hasMissed;
    if (!hasMissed && this.#events < eventsPerPass) return true;
    this.#hasMissed = false;
    this.#events = 0;
    try {
      await this.#pass();
      return true;
    } catch (error) {
      this.#hasMissed ||= hasMissed;
      throw error;
    }
  }

  /** What this node has heard from the root is settled even if the root has gone since. Returns false if keys are left. */
  async #settlePending(): Promise<boolean> {
    const root = this.#root;
    const keys = [...this.#pending].filter((key) => !root.isAway || root.cache.knows(key));
    const isAll = keys.length === this.#pending.size;
    for (const key of keys) this.#pending.delete(key);
    try {
      await this.#settle(keys, cachedOrStored);
      return isAll;
    } catch (error) {
      for (const key of keys) this.#pending.add(key);
      throw error;
    }
  }

  async #pass(): Promise<void> {
    const { name, clock } = this.#parts;
    const { map } = this.#here;
    const bookmarkKey = `bookmark/${name}`;
    const mark = (await map.get(bookmarkKey))?.value;
    const [inRoot, here] = await Promise.all([this.#root.position(), this.#here.position()]);
    const now = clock.wallNow();
    const isValid =
      v.is(bookmarkSchema, mark) && mark.until > now && leadsTo(mark.inRoot, inRoot) && leadsTo(mark.here, here);
    const lists = isValid
      ? [this.#root.changedAfter(mark.inRoot), this.#here.changedAfter(mark.here)]
      : [allKeys(this.#root), allKeys(this.#here)];
    let isMoved = !isValid;
    for (const list of lists) {
      for await (const page of list) {
        const keys = page.filter((key) => prefixIn(key) !== undefined);
        isMoved ||= keys.length > 0;
        // A cache may lack the very change that has listed a key.
        await this.#settle(keys, stored);
        // New revocations must not wait for the end of a long pass.
        await this.#settlePending();
      }
    }
    if (isMoved) await map.set(bookmarkKey, { until: now + bookmarkMs, inRoot, here });
  }

  async #settle(all: readonly string[], read: typeof cachedOrStored): Promise<void> {
    for (let from = 0; from < all.length; from += keysPerQuery) {
      const keys = all.slice(from, from + keysPerQuery);
      const [inRoot, here] = await Promise.all([read(this.#root, keys), read(this.#here, keys)]);
      const settle = (key: string): Promise<void> => this.#parts.settle(key, inRoot.get(key), here.get(key));
      // Each rotation changes all signing keys, so rotations take turns.
      for (const key of keys.filter(isRotation)) await settle(key);
      await Promise.all(keys.filter((key) => !isRotation(key)).map(settle));
    }
  }
}

const isRotation = (key: string): boolean => key.startsWith(rotationPrefix);

type Entries = ReadonlyMap<string, Entry | undefined>;

async function stored(ledger: Ledger, keys: readonly string[]): Promise<Entries> {
  return new Map((await ledger.readMany(keys)).map(({ key, entry }) => [key, entry]));
}

async function cachedOrStored(ledger: CachedLedger, keys: readonly string[]): Promise<Entries> {
  return ledger.knows(keys) ? new Map(keys.map((key) => [key, ledger.cache.get(key)])) : stored(ledger, keys);
}

async function* allKeys(ledger: Ledger): AsyncGenerator<string[], void> {
  for (const prefix of allPrefixes) for await (const page of ledger.pages(prefix)) yield page.map(({ key }) => key);
}
