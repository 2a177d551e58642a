/**
 * What a node knows of homes when it cannot ask the root, or when a restored root has lost it. Each node writes these
 * *facts* into its entries. So they are on its disk, and reach the nodes that it meets.
 */
import type { Clock, Timer } from '../../../base/runtime/clock.ts';
import type { Value } from '../../../base/value.ts';
import { entryKeys } from '../../../protocols/sharing/entry-keys.ts';
import type { SharedEntries } from '../../../protocols/sharing/shared-entries.ts';
import type { HomeScheme } from '../../../work/homes/names.ts';
import { homedKind, homeName, type Listing, maxHomeSchemes, maxHomes } from './home-commands.ts';
import { isSameList } from './host-commands.ts';
import type { Heard, Policy } from './policy.ts';

/**
 * - `zone`, `spread`: a root has had this scheme for the kind.
 * - `zone?`, `spread?`: a definition has it, and no root has confirmed that. It counts only for the node that wrote it.
 * - `home`: the home exists. `shard`: a root has listed it as one that takes spread agents.
 */
const sorts = {
  zone: [homedKind, maxHomeSchemes],
  spread: [homedKind, maxHomeSchemes],
  'zone?': [homedKind, maxHomeSchemes],
  'spread?': [homedKind, maxHomeSchemes],
  home: [homeName, maxHomes],
  shard: [homeName, maxHomes],
} as const;
type Sort = keyof typeof sorts;
const schemeSorts = ['zone', 'spread', 'zone?', 'spread?'] as const;
export const bothSchemes = ['zone', 'spread'] as const;

/** The facts are dealt into this many entries. So the most of them fit, and a new one rewrites few others. */
const parts = 16;
/** Many homes enrol at the same moment, and every node would tell every other of each. Milliseconds. */
const gatherMs = 2_000;
const partOf = (text: string): number => [...text].reduce((sum, letter) => sum + letter.charCodeAt(0), 0) % parts;
const isFactsKey = (key: string): boolean => key.startsWith(entryKeys.homes.prefix);
export const isHostsHint = (key: string): boolean => key === entryKeys.hasHostLists;

export class Facts {
  /** The kinds whose scheme comes from this node's own disk or code. */
  readonly firstHand = new Set<string>();
  readonly #entries: SharedEntries;
  readonly #heard = new Map<string, Set<string>>(Object.keys(sorts).map((sort) => [sort, new Set()]));
  /** Entries are immutable, so each is read once. */
  readonly #read = new WeakSet<object>();

  readonly #clock: Clock;
  /** The facts about schemes that this node's entries have. */
  #written: readonly string[] = [];
  #gathering: Timer | undefined;

  constructor(entries: SharedEntries, clock: Clock) {
    this.#entries = entries;
    this.#clock = clock;
  }

  stop(): void {
    this.#gathering?.cancel();
  }

  /** Says whether any kind names its hosts. Nodes ask the root for those only once they have seen this hint. */
  hintAtHosts(areAny: boolean): void {
    if (areAny) this.#entries.set(entryKeys.hasHostLists, true);
    else this.#entries.delete(entryKeys.hasHostLists);
  }

  /** Takes the facts that other live nodes have under a key. Returns whether any is new. */
  hear(key: string): boolean {
    const others = isFactsKey(key) ? [...this.#entries.of(key)].filter(([node]) => node !== this.#entries.self) : [];
    return others.filter(([, value]) => this.take(key, value, false)).length > 0;
  }

  /** What the root says replaces what this node has heard, and so outlasts a restore of the root. */
  learn(schemes: ReadonlyMap<string, HomeScheme>, homes: Iterable<Listing>): void {
    for (const [kind, scheme] of schemes) {
      for (const sort of schemeSorts) this.delete(sort, kind);
      this.add(scheme, kind);
    }
    for (const name of this.of('shard')) this.add('home', name);
    for (const { name, isShard, isForgotten, stranded } of homes) {
      if (isForgotten) for (const sort of ['home', 'shard'] as const) this.delete(sort, name);
      else this.add('home', name);
      if (isShard && !isForgotten) this.add('shard', name);
      for (const kind of stranded) this.add('zone?', kind);
    }
  }

  /** Returns the kinds of which this node has heard a scheme, those that a root has had first. */
  kinds(): string[] {
    return schemeSorts.flatMap((sort) => [...this.of(sort)]);
  }

  about(kind: string): Omit<Heard, 'isFresh'> {
    return {
      recalled: bothSchemes.filter((scheme) => this.of(scheme).has(kind)),
      claimed: bothSchemes.filter((scheme) => this.of(`${scheme}?`).has(kind)),
      isFirstHand: this.firstHand.has(kind),
    };
  }

  of(sort: Sort): ReadonlySet<string> {
    return this.#heard.get(sort) as Set<string>;
  }

  /** Returns whether the fact is new. One that is malformed, or beyond the limits, is left out. */
  add(sort: Sort, name: string): boolean {
    const heard = this.#heard.get(sort) as Set<string>;
    const [shape, most] = sorts[sort];
    if (heard.has(name) || heard.size >= most || !shape.test(name)) return false;
    heard.add(name);
    return true;
  }

  delete(sort: Sort, name: string): void {
    this.#heard.get(sort)?.delete(name);
  }

  /** Replaces this node's entries: at once for a new scheme, and a moment later for new homes. */
  write(policies: ReadonlyMap<string, Policy>, stranded: Iterable<string>): void {
    // After a restart, this claim makes the node ask the root before it wakes a stranded agent.
    const schemes = Array.from(stranded, (kind) => `zone? ${kind}`);
    for (const [kind, { home, isConfirmed }] of policies)
      if (home) schemes.push(`${home}${isConfirmed ? '' : '?'} ${kind}`);
    const isNews = !isSameList(schemes, this.#written);
    this.#written = schemes;
    if (isNews) this.#flush();
    else this.#gathering ??= this.#clock.after(gatherMs, () => this.#flush());
  }

  #flush(): void {
    this.#gathering?.cancel();
    this.#gathering = undefined;
    const homes = Array.from(this.of('home'), (name) => `${this.of('shard').has(name) ? 'shard' : 'home'} ${name}`);
    const dealt = Map.groupBy([...this.#written, ...homes].sort(), partOf);
    for (let part = 0; part < parts; part++) {
      const key = entryKeys.homes(part.toString(16));
      const texts = dealt.get(part);
      if (texts !== undefined) this.#entries.set(key, texts);
      else if (this.#entries.own(key) !== undefined) this.#entries.delete(key);
    }
  }

  /** Records an entry's facts. Returns whether at least one is new. */
  take(key: string, value: Value, isOwn: boolean): boolean {
    if (!isFactsKey(key) || !Array.isArray(value) || this.#read.has(value)) return false;
    this.#read.add(value);
    const isNews = (text: unknown): boolean => {
      const [sort = '', name = ''] = typeof text === 'string' ? text.split(' ') : [];
      if (isOwn && sort !== 'home' && sort !== 'shard') this.firstHand.add(name);
      return this.#heard.has(sort) && (isOwn || !sort.endsWith('?')) && this.add(sort as Sort, name);
    };
    return value.filter(isNews).length > 0;
  }
}
