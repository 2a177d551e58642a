/**
 * What a node knows of homes when it cannot ask the root, or when a restored root has lost it. Each node writes these
 * *facts* into its entries. So they are on its disk, and reach the nodes that it meets.
 */
import type { Clock, Timer } from '../../../base/runtime/clock.ts';
import type { Value } from '../../../base/value.ts';
import type { FormerFeed } from '../../../crdt/feeds/feed-file.ts';
import { entryKeys } from '../../../protocols/sharing/entry-keys.ts';
import type { SharedEntries } from '../../../protocols/sharing/shared-entries.ts';
import { homedKind, homeName, maxHomeRules, maxHomes } from './commands.ts';

/**
 * - `zone`, `spread`: a root has had this rule for the kind.
 * - `zone?`, `spread?`: a definition has it, and no root has confirmed that. It counts only for the node that wrote it.
 * - `home`: the home exists. `shard`: a root has listed it as one that takes spread agents.
 */
const sorts = {
  zone: [homedKind, maxHomeRules],
  spread: [homedKind, maxHomeRules],
  'zone?': [homedKind, maxHomeRules],
  'spread?': [homedKind, maxHomeRules],
  home: [homeName, maxHomes],
  shard: [homeName, maxHomes],
} as const;
export type Sort = keyof typeof sorts;
export type Fact = readonly [sort: Sort, name: string];

/** The facts are dealt into this many entries. So the most of them fit, and a new one rewrites few others. */
const parts = 16;
/** Many homes enrol at the same moment, and every node would tell every other of each. Milliseconds. */
const gatherMs = 2_000;
const partOf = (text: string): number => [...text].reduce((sum, letter) => sum + letter.charCodeAt(0), 0) % parts;
const isFactsKey = (key: string): boolean => key.startsWith(entryKeys.homes.prefix);

export class Facts {
  /** The kinds whose rule comes from this node's own disk or code. */
  readonly firstHand = new Set<string>();
  readonly #entries: SharedEntries;
  readonly #heard = new Map<string, Set<string>>(Object.keys(sorts).map((sort) => [sort, new Set()]));
  /** Entries are immutable, so each is read once. */
  readonly #read = new WeakSet<object>();

  readonly #clock: Clock;
  #wanted: readonly Fact[] = [];
  #writtenRules = '';
  #gathering: Timer | undefined;

  constructor(entries: SharedEntries, clock: Clock) {
    this.#entries = entries;
    this.#clock = clock;
  }

  stop(): void {
    this.#gathering?.cancel();
  }

  /** Reads the disk and the live nodes, and calls the listener when they bring news later. */
  listen(former: readonly FormerFeed[], onNews: () => void): () => void {
    const entries = this.#entries;
    for (const { store, author, entries: kept } of former)
      for (const [key, value] of store === 'entries' ? kept : [])
        if (isFactsKey(key)) this.#take(value, author === entries.self);
    const read = (key: string): boolean =>
      isFactsKey(key) &&
      [...entries.of(key)].filter(([node, value]) => node !== entries.self && this.#take(value, false)).length > 0;
    for (const key of entries.keys()) read(key);
    return entries.onAnyKey((key) => read(key) && onNews());
  }

  of(sort: Sort): ReadonlySet<string> {
    return this.#heard.get(sort) as Set<string>;
  }

  /** Returns whether the fact is new. One that is malformed, or beyond the limits, is left out. */
  add(sort: Sort, name: string): boolean {
    const [heard, [shape, most]] = [this.#heard.get(sort) as Set<string>, sorts[sort]];
    if (heard.has(name) || heard.size >= most || !shape.test(name)) return false;
    heard.add(name);
    return true;
  }

  delete(sort: Sort, name: string): void {
    this.#heard.get(sort)?.delete(name);
  }

  /** Replaces this node's entries: at once for a new rule, and a moment later for new homes. */
  write(facts: readonly Fact[]): void {
    const rules = facts.filter(([sort]) => sort !== 'home' && sort !== 'shard').join();
    this.#wanted = facts;
    if (rules === this.#writtenRules) this.#gathering ??= this.#clock.after(gatherMs, () => this.#flush());
    else this.#flush();
    this.#writtenRules = rules;
  }

  #flush(): void {
    this.#gathering?.cancel();
    this.#gathering = undefined;
    const dealt = Map.groupBy(this.#wanted.map((fact) => fact.join(' ')).sort(), partOf);
    for (let part = 0; part < parts; part++) {
      const [key, texts] = [entryKeys.homes(part.toString(16)), dealt.get(part)];
      if (texts !== undefined) this.#entries.set(key, texts);
      else if (this.#entries.own(key) !== undefined) this.#entries.delete(key);
    }
  }

  #take(value: Value, isOwn: boolean): boolean {
    if (!Array.isArray(value) || this.#read.has(value)) return false;
    this.#read.add(value);
    const isNews = (text: unknown): boolean => {
      const [sort = '', name = ''] = typeof text === 'string' ? text.split(' ') : [];
      if (isOwn && sort !== 'home' && sort !== 'shard') this.firstHand.add(name);
      return this.#heard.has(sort) && (isOwn || !sort.endsWith('?')) && this.add(sort as Sort, name);
    };
    return value.filter(isNews).length > 0;
  }
}
