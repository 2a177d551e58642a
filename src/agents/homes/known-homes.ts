/** What this node knows of homes: the rules of kinds, and which home has which name. */
import { QuorateError } from '../../base/errors.ts';
import { Emitter } from '../../base/runtime/emitter.ts';
import type { SharedEntries } from '../../protocols/sharing/shared-entries.ts';
import type { Groups, Home, Homes } from '../../work/homes/homes.ts';
import { type HomeRule, zoneIn } from '../../work/homes/names.ts';
import { kindAbove } from '../../work/host-rules.ts';
import { isKindKey, kindOfKey } from '../supervision/entries.ts';

export interface KnownHomesParts {
  readonly groups: Groups;
  readonly entries: SharedEntries;
  readonly onError: (error: unknown, where: string) => void;
}

export class KnownHomes implements Homes {
  readonly root: Home;
  readonly own: Home | undefined;
  readonly #groups: Groups;
  readonly #rules = new Map<string, HomeRule>();
  readonly #names = new Set<string>();
  readonly #events: Emitter<{ change: undefined }>;

  constructor({ groups, entries, onError }: KnownHomesParts) {
    this.#groups = groups;
    this.root = groups.root;
    this.own = groups.own;
    this.#events = new Emitter((error) => onError(error, 'applying the homes of kinds'));
    const readKind = (key: string): void => {
      if (!isKindKey(key)) return;
      const kind = kindOfKey(key);
      for (const entry of entries.of(key).values()) {
        const { home } = Object(entry);
        if (home === 'zone' || home === 'spread') this.declare(kind, home);
      }
    };
    const readNames = (): void => {
      const before = this.#names.size;
      for (const name of groups.announced()) this.#names.add(name);
      if (this.#names.size > before) this.#events.emit('change', undefined);
    };
    if (groups.own !== undefined) this.#names.add(groups.own.name);
    for (const key of entries.keys()) readKind(key);
    entries.onAnyKey(readKind);
    groups.onAnnounced(readNames);
    readNames();
  }

  /** Notes the rule of a definition. */
  declare(kind: string, rule: HomeRule | undefined): void {
    if (rule === undefined || this.#rules.has(kind)) return;
    this.#rules.set(kind, rule);
    this.#events.emit('change', undefined);
  }

  at(name: string): Home {
    return this.#groups.at(name);
  }

  ruleOf(kind: string): HomeRule | undefined {
    return this.#rules.get(kind);
  }

  known(name: string): Home | undefined {
    const rule = this.#rules.size === 0 || this.#groups.isAlone ? undefined : this.ruleOf(kindAbove(name));
    if (rule !== 'zone') return this.root;
    return this.#names.has(zoneIn(name)) ? this.at(zoneIn(name)) : undefined;
  }

  async find(name: string): Promise<Home> {
    const home = this.known(name);
    if (home !== undefined) return home;
    const zone = zoneIn(name);
    const text = `'${name}' lives in the home '${zone}', and this node knows none of that name. Begin the key with the name of a home, or start a node with home: '${zone}'.`;
    throw new QuorateError('NO_VALIDATORS', text, { home: zone });
  }

  settle(name: string): Promise<Home> {
    return this.find(name);
  }

  all(kind?: string): readonly Home[] {
    const isUsed = kind === undefined ? this.#rules.size > 0 : this.#rules.has(kind);
    if (!isUsed || this.#groups.isAlone) return [this.root];
    const others = [...this.#names].sort().map((name) => this.at(name));
    return kind !== undefined && this.ruleOf(kind) === 'zone' ? others : [this.root, ...others];
  }

  onChange(listener: () => void): () => void {
    return this.#events.on('change', listener);
  }

  whenUsed(listener: () => void): void {
    const look = (): void => {
      if (this.#rules.size === 0) return;
      unsubscribe();
      listener();
    };
    const unsubscribe = this.onChange(look);
    look();
  }
}
