/**
 * Finds the home of a spread name, and pins one that has none.
 *
 * The home that the rendezvous hash names is asked first, and mostly has the unit. So the load on the root grows with
 * new keys, not with calls or wakes. While the root is down, all shards are asked.
 */
import * as v from 'valibot';
import { ignoring } from '../../../base/catching.ts';
import { ownerOf } from '../../../protocols/sharing/owner.ts';
import type { OrderingOptions } from '../../../protocols/store/options.ts';
import { hasQuorum } from '../../../protocols/store/status.ts';
import { isRetryable, parseReply } from '../../../protocols/store/store.ts';
import type { Groups } from '../../../work/homes/homes.ts';
import { rootName, unitOf } from '../../../work/homes/names.ts';
import { kindAbove } from '../../../work/host-lists.ts';
import type { Directory } from '../policy/directory.ts';
import type { Facts } from '../policy/facts.ts';
import { accepted, hashOfUnit, location, numberedPin } from '../policy/home-commands.ts';
import type { Enrolment } from './enrolment.ts';
import { askMs, type Delay, NewKeys, ranked } from './new-keys.ts';
import type { PinCache } from './pin-cache.ts';

export interface PinsParts {
  readonly groups: Groups;
  readonly directory: Directory;
  readonly cache: PinCache;
  readonly facts: Facts;
  /** Returns the homes of a kind's live hosts. */
  readonly hosting: (kind: string) => ReadonlySet<string>;
  /** The enrolment of this node's own home. */
  readonly enrolment: Pick<Enrolment, 'dissolution'> | undefined;
}

interface Search {
  /** The home of the name, if it has one. */
  readonly home?: string | undefined;
  /** Nothing more is needed before a write. */
  readonly isSettled?: boolean;
  /** Where a new unit may go. */
  readonly candidates?: readonly string[];
  /** Why the root may be wrong. */
  readonly doubt?: string | undefined;
}

/** How long running nodes may take to find a restored root. Milliseconds. */
const rejoinMs = 30_000;

/** A command takes only names that are short and well formed. The reducer reads less of them than this. */
const startOf = (name: string): string => name.slice(0, 100).toWellFormed();

export class Pins {
  readonly #parts: PinsParts;
  readonly #newKeys: NewKeys;

  constructor(parts: PinsParts) {
    this.#parts = parts;
    this.#newKeys = new NewKeys(parts.groups, parts.directory);
  }

  /** Resolves with the name of the home, or with undefined if there is none. */
  async find(name: string, options: OrderingOptions): Promise<string | undefined | Delay> {
    const { home, doubt } = await this.#search(name, options);
    return doubt === undefined ? home : { why: doubt };
  }

  async settle(name: string, options: OrderingOptions): Promise<string | Delay> {
    const { groups, directory, cache } = this.#parts;
    const kind = kindAbove(name);
    const { home: found, isSettled, candidates = [], doubt } = await this.#search(name, options);
    if (isSettled) return found as string;
    const why = doubt ?? this.#doubtOf(kind);
    if (why !== undefined) return { why };
    // The root may be restored during the choice, and must then refuse the pin.
    const { term } = directory;
    const choice = found ?? (await this.#newKeys.choose(name, candidates, options.signal));
    if (typeof choice !== 'string') return choice;
    const command = { kind: 'homes.pin', term, name: startOf(name), home: choice };
    const pinned = await groups.root.store.client.repeat(command, options);
    if (!pinned.ok && pinned.code === 'STALE_TOKEN') return this.#behind('the list of homes has changed');
    const { home, number } = parseReply(numberedPin, accepted(pinned));
    if (home !== rootName) {
      const unit = [number, kind, hashOfUnit(name)];
      const settled = await groups.at(home).store.client.repeat({ kind: 'homes.settle', unit }, options);
      if (!settled.ok && settled.code === 'STALE_TOKEN')
        return this.#behind(
          `its home '${home}' and the root do not agree yet, because one was restored or founded anew`,
        );
      accepted(settled);
    }
    // A pin to the root goes with a restore, which may have been noticed meanwhile.
    if (home !== rootName || directory.term === command.term) cache.set(name, home);
    return home;
  }

  #behind(why: string): Delay {
    this.#parts.directory.read();
    return { why };
  }

  async #search(name: string, options: OrderingOptions): Promise<Search> {
    const { groups, directory, cache } = this.#parts;
    const settledIn = (home: string): Search => {
      cache.set(name, home);
      return { home, isSettled: true };
    };
    const { keeper, candidates } = await this.#askHashed(name, options);
    if (keeper !== undefined) return settledIn(keeper);

    const isRootDown = !hasQuorum(groups.root.coordination.status());
    let shard = isRootDown ? await this.#askAll(name, options) : undefined;
    if (shard !== undefined) return settledIn(shard);
    let answer: v.InferOutput<typeof location>;
    try {
      const located = await groups.root.store.client.query({ kind: 'homes.locate', name: startOf(name) }, options);
      answer = parseReply(location, accepted(located));
    } catch (error) {
      shard = isRetryable(error) && !isRootDown ? await this.#askAll(name, options) : undefined;
      if (shard === undefined) throw error;
      return settledIn(shard);
    }

    const { term, home, isPinned, awaited } = answer;
    if (term !== directory.term) directory.read();
    if (home === rootName && isPinned && term === directory.term) return settledIn(home);
    if (home === rootName && awaited === undefined) return { home };
    const isThere = home ? await this.#has(home, name, options) : false;
    if (isThere) return settledIn(home as string);
    // The caller finds out by itself that this home is down.
    if (isThere === undefined) return { home };
    const doubt =
      awaited !== undefined
        ? `the root was restored, and waits for the home '${awaited}' to tell which agents it has. Start that home's nodes. If it is gone for good, run 'quorate homes forget ${awaited}'`
        : term !== directory.term
          ? 'this node has not read the list of homes yet'
          : this.#doubtOf(kindAbove(name));
    shard = doubt === undefined ? undefined : await this.#askAll(name, options);
    return shard === undefined ? { home, candidates, doubt } : settledIn(shard);
  }

  /** Returns why the root, as last read, may lack pins of a kind. */
  #doubtOf(kind: string): string | undefined {
    const { groups, directory, facts } = this.#parts;
    const [unlisted] = directory.unlistedShards();
    if (unlisted !== undefined) return directory.problem ?? `the root does not list the home '${unlisted}' yet`;
    if (!directory.schemes.has(kind)) return 'the root has not confirmed the home of its kind yet';
    // The nodes of a listed shard name the other shards. Without one, the backup may be older than all of them.
    const isRestored = groups.root.coordination.status().origin !== undefined;
    return isRestored && facts.of('shard').size === 0 && directory.termAgeMs < rejoinMs
      ? 'the root has just been restored, and waits for homes that its backup may lack'
      : undefined;
  }

  /** Returns the home that a search asks first. */
  likely(name: string): string | undefined {
    return ownerOf(unitOf(name), this.#usable(this.#parts.hosting(kindAbove(name))));
  }

  /** Returns the homes whose agents of a kind would have a live host. */
  candidatesOf(kind: string): string[] {
    const { directory, hosting } = this.#parts;
    const hosts = [...hosting(kind)];
    const isEdge = (home: string): boolean => {
      const listing = directory.homes.get(home);
      return listing?.origin !== undefined && !listing.isShard;
    };
    // Agents of the root run anywhere.
    return hosts.length > 0 && hosts.every(isEdge) ? [rootName] : this.#usable(hosts);
  }

  #usable(homes: Iterable<string>): string[] {
    return [...homes].filter((home) => home === rootName || this.#parts.facts.of('shard').has(home));
  }

  /** Goes through the homes of the kind's hosts in the order of their hashes, until one answers. Leaves out silent ones. */
  async #askHashed(name: string, options: OrderingOptions): Promise<{ keeper?: string; candidates: string[] }> {
    const left = new Set(this.candidatesOf(kindAbove(name)));
    for (const home of ranked(name, left)) {
      const has = home !== rootName && (await this.#has(home, name, options));
      if (has && this.#isTrusted(home)) return { keeper: home, candidates: [] };
      if (has !== undefined) break;
      left.delete(home);
    }
    return { candidates: [...left] };
  }

  /** A home that is dissolved, or has conflicts, has units that the root has pinned elsewhere. */
  #isTrusted(home: string): boolean {
    const { groups, directory, enrolment } = this.#parts;
    const isDissolved = home === groups.own?.name && enrolment?.dissolution !== undefined;
    return !isDissolved && !directory.homes.get(home)?.conflicts;
  }

  async #askAll(name: string, options: OrderingOptions): Promise<string | undefined> {
    const { facts, groups, directory } = this.#parts;
    // This node may have stopped before it noted that its own home is a shard.
    const own = groups.own !== undefined && directory.term === undefined ? [groups.own.name] : [];
    const shards = [...new Set([...facts.of('shard'), ...own])].filter((shard) => this.#isTrusted(shard));
    return shards[(await Promise.all(shards.map((shard) => this.#has(shard, name, options)))).indexOf(true)];
  }

  /** Resolves with undefined if the home does not answer. A unit never leaves, so a stale yes is still right. */
  async #has(home: string, name: string, { signal, timeoutMs }: OrderingOptions): Promise<boolean | undefined> {
    const { groups } = this.#parts;
    if (home !== groups.own?.name && !groups.announced().includes(home)) return undefined;
    const options = { signal, timeoutMs: Math.min(askMs, timeoutMs ?? askMs), consistency: 'local' } as const;
    const asking = groups.at(home).store.client.query({ kind: 'homes.has', hash: hashOfUnit(name) }, options);
    const answer = await asking.catch(ignoring(isRetryable));
    return answer && parseReply(v.boolean(), accepted(answer));
  }
}
