/**
 * Keeps the policy of each kind up to date. It gathers the root's rows, the facts and this node's definitions, and asks
 * `policyOf` again whenever one of them changes. A node that has heard of no policy sends nothing.
 */
import type { NodeId } from '../../../base/identity/node-id.ts';
import type { Timer } from '../../../base/runtime/clock.ts';
import { Emitter } from '../../../base/runtime/emitter.ts';
import { fieldOf } from '../../../base/thrown-fields.ts';
import type { FormerFeed } from '../../../crdt/feeds/feed-file.ts';
import type { SharedEntries } from '../../../protocols/sharing/shared-entries.ts';
import { hasQuorum } from '../../../protocols/store/status.ts';
import { notAHost } from '../../../protocols/store/store.ts';
import type { HomeScheme } from '../../../work/homes/names.ts';
import { kindAbove } from '../../../work/host-lists.ts';
import { isKindKey, kindOfKey } from '../hosts/entries.ts';
import { Directory, type DirectoryParts } from './directory.ts';
import { bothSchemes, Facts, isHostsHint } from './facts.ts';
import { inOrder } from './host-commands.ts';
import { type Definition, type Policy, policyOf } from './policy.ts';

type Parts = DirectoryParts & { readonly entries: SharedEntries };

/** How long a node waits for a root that seems reachable, before it goes by what it has heard. Milliseconds. */
export const patienceMs = 2_000;

export class Policies {
  readonly self: NodeId;
  readonly directory: Directory;
  readonly facts: Facts;
  /** The kinds that this node hosts. */
  readonly definitions = new Map<string, Definition>();
  /** A kind without a policy is open to every member, and lives in the root. */
  byKind: ReadonlyMap<string, Policy> = new Map();
  /** When this node first heard of a kind with a home. */
  homesUsedAt: number | undefined;
  readonly #parts: Parts;
  readonly #events: Emitter<{ hosts: undefined; homes: undefined }>;
  /** The kinds with a fresh claim, each with the timer that ends the wait for the root. */
  readonly #fresh = new Map<string, Timer>();
  /** Ends this node's subscriptions. It is undefined before the start and after the stop, when no policy changes. */
  #unsubscribes: (() => void)[] | undefined;

  constructor(parts: Parts) {
    this.#parts = parts;
    this.self = parts.entries.self;
    this.#events = new Emitter((error, what) => parts.onError(error, `applying the ${what} of kinds`));
    this.facts = new Facts(parts.entries, parts.clock);
    this.directory = new Directory(parts, this);
  }

  /** Call it when the node has joined, and before it hosts a kind. After a stop of all nodes, only `former` has hints. */
  start(former: readonly FormerFeed[]): void {
    const { entries } = this.#parts;
    const groups = this.#parts.groups();
    const isNews = (key: string): boolean => {
      if (isHostsHint(key) && entries.of(key).size > 0) this.directory.follow('hosts');
      if (!isKindKey(key)) return this.facts.hear(key);
      const claimed = new Set(Array.from(entries.of(key).values(), (host) => fieldOf(host, 'home')));
      return bothSchemes.filter((scheme) => claimed.has(scheme) && this.#claim(kindOfKey(key), scheme)).length > 0;
    };
    const hasNewHomes = (): boolean => {
      const names = [...groups.announced(), ...(groups.own ? [groups.own.name] : [])];
      return names.filter((name) => !this.directory.homes.has(name) && this.facts.add('home', name)).length > 0;
    };
    for (const { store, author, entries: kept } of former) {
      for (const [key, value] of store === 'entries' ? kept : []) {
        if (isHostsHint(key)) this.directory.follow('hosts');
        else this.facts.take(key, value, author === this.self);
      }
    }
    // A site that was a member forgets the other homes.
    if (groups.root.link !== undefined)
      for (const sort of ['home', 'shard'] as const)
        for (const name of this.facts.of(sort)) this.facts.delete(sort, name);
    // Read what roots have confirmed before what hosts claim. A claim that seems new makes its agents wait for the root.
    for (const key of entries.keys()) this.facts.hear(key);
    for (const key of entries.keys()) isNews(key);
    hasNewHomes();
    this.#unsubscribes = [
      entries.onAnyKey((key) => isNews(key) && this.#onNews()),
      groups.onAnnounced(() => hasNewHomes() && this.#onNews()),
    ];
    this.#onNews();
  }

  stop(): void {
    for (const unsubscribe of this.#unsubscribes ?? []) unsubscribe();
    this.#unsubscribes = undefined;
    for (const timer of this.#fresh.values()) timer.cancel();
    this.facts.stop();
    this.directory.stop();
  }

  /** Calls the listener when the hosts of a kind may have changed, or its home, or the list of homes. */
  on(what: 'hosts' | 'homes', listener: () => void): () => void {
    return this.#events.on(what, listener);
  }

  allows(node: NodeId, kind: string): boolean {
    return this.byKind.get(kind)?.hosts?.includes(node) !== false;
  }

  /** Throws `NOT_PERMITTED` unless a node may act for an agent, or for a name below it. */
  require(name: string, node: NodeId = this.self): void {
    if (!this.allows(node, kindAbove(name))) throw notAHost(kindAbove(name));
  }

  /** Returns why the hosts of a kind keep this node from waking its agents. */
  obstacle(kind: string): string | undefined {
    const bar = this.byKind.get(kind)?.bar;
    if (bar !== 'unprotected') return bar && 'it is not among the hosts of the kind';
    return this.definitions.get(kind)?.refusal ?? 'the validators have not confirmed the hosts of the kind yet';
  }

  /** Notes that this node hosts a kind. Returns a function that forgets the definition, and leaves its policy in force. */
  define(kind: string, hosts: readonly NodeId[] | 'any' | undefined, home: HomeScheme | undefined): () => void {
    const list = hosts === 'any' ? [] : hosts && inOrder(hosts);
    const definition: Definition = { hosts: list, home, isDeclared: false, refusal: undefined };
    const haveHostsChanged = (list ?? this.definitions.get(kind)?.hosts) !== undefined;
    this.definitions.set(kind, definition);
    if (Array.isArray(hosts)) this.facts.hintAtHosts(true);
    if (home !== undefined) this.facts.firstHand.add(kind);
    this.#claim(kind, home);
    if (hasPolicy(definition) || this.byKind.has(kind)) this.update(haveHostsChanged);
    if (hasPolicy(definition)) this.directory.read();
    if (hosts !== undefined) this.directory.follow('hosts');
    return () => {
      if (this.definitions.get(kind) !== definition) return;
      this.definitions.delete(kind);
      if (hasPolicy(definition)) this.update(hosts !== undefined);
    };
  }

  /** Notes the scheme in a host's definition, and returns whether that is news. */
  #claim(kind: string, scheme: HomeScheme | undefined): boolean {
    if (scheme === undefined || this.directory.schemes.has(kind) || !this.facts.add(`${scheme}?`, kind)) return false;
    const { root, isAlone } = this.#parts.groups();
    const isRecalled = this.facts.of(scheme).has(kind) && !this.directory.rowsOf(kind).wasUnset;
    if (scheme === 'zone' && !isAlone && !isRecalled && hasQuorum(root.coordination.status())) {
      const trust = (): void => {
        this.#fresh.delete(kind);
        this.update();
      };
      this.#fresh.get(kind)?.cancel();
      this.#fresh.set(kind, this.#parts.clock.after(patienceMs, trust));
    }
    return true;
  }

  #onNews(): void {
    if (this.homesUsedAt !== undefined) this.directory.read();
    this.update();
  }

  /** Derives all policies anew, and tells the listeners. */
  update(haveHostsChanged = false): void {
    if (this.#unsubscribes === undefined) return;
    const { self, directory, facts, definitions } = this;
    facts.learn(directory.schemes, directory.homes.values());
    const homed = [...directory.schemes.keys(), ...facts.kinds()];
    const defined = definitions.entries().flatMap(([kind, definition]) => (hasPolicy(definition) ? [kind] : []));
    const byKind = new Map<string, Policy>();
    for (const kind of new Set([...homed, ...directory.hosts.keys(), ...defined])) {
      const heard = { ...facts.about(kind), isFresh: this.#fresh.has(kind) };
      byKind.set(kind, policyOf({ self, root: directory.rowsOf(kind), heard, definition: definitions.get(kind) }));
    }
    this.byKind = byKind;
    if (homed.length > 0) this.homesUsedAt ??= this.#parts.clock.now();
    if (this.homesUsedAt !== undefined) this.#events.emit('homes', undefined);
    if (haveHostsChanged) this.#events.emit('hosts', undefined);
    if (this.homesUsedAt === undefined || this.#parts.groups().isAlone) return;
    directory.follow('homes');
    facts.write(this.byKind, directory.stranded.keys());
  }
}

const hasPolicy = ({ hosts, home }: Definition): boolean => hosts !== undefined || home !== undefined;
