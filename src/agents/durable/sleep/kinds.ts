/** Tells from the entries of all hosts which kinds of agents sleep. */

import { startSuffix } from '../../../base/access/owned-ids.ts';
import type { NodeId } from '../../../base/identity/node-id.ts';
import type { AgentId } from '../../../base/value.ts';
import type { FormerFeed } from '../../../crdt/feeds/feed-file.ts';
import { kindOfId } from '../../../crdt/registry/record.ts';
import type { SharedEntries } from '../../../protocols/sharing/shared-entries.ts';
import type { Homes } from '../../../work/homes/homes.ts';
import { isKindKey, kindKey, kindOfKey } from '../../shared/hosts/entries.ts';
import { type KindHost, type KindHosts, readKind } from '../../shared/hosts/kind-hosts.ts';
import type { KnownRules } from '../../shared/ownership/known-rules.ts';

/** The most kinds that are remembered without a host. */
const maxRemembered = 1_000;

/** What a sender must know of a kind. */
export type KindFacts = Pick<KindHost, 'timeoutMs' | 'home' | 'mayBeDurable' | 'actions' | 'retryQueries'>;

/** Only a definition names its durable methods beforehand. */
export const mayBeDurableMethod = ({ actions, mayBeDurable }: KindFacts, method: string): boolean =>
  method.endsWith(startSuffix) || (actions?.includes(method) ?? mayBeDurable === true);

/** Yields the sleeping kinds that hosts had when this node last ran. */
export function* formerKinds(former: readonly FormerFeed[]): Iterable<readonly [kind: string, facts: KindFacts]> {
  for (const { store, entries } of former) {
    for (const [key, value] of store === 'entries' ? entries : []) {
      const host = isKindKey(key) ? readKind(value) : undefined;
      if (host?.sleeps) yield [kindOfKey(key), host];
    }
  }
}

interface Parts {
  readonly homes: Pick<Homes, 'kinds' | 'ruleOf' | 'onChange'>;
  readonly entries: SharedEntries;
  readonly hosts: KindHosts;
  readonly rules: Pick<KnownRules, 'inForce' | 'onChange'>;
}

interface Listeners {
  onChange(): void;
  /** A kind has turned out to sleep. */
  onNew(): void;
}

export class SleepingKinds {
  readonly hosts: KindHosts;
  /** The kinds to which a host gives `idleMs`. One without hosts stays, so that calls wait while all of them restart. */
  readonly #kinds = new Map<string, KindFacts>();
  readonly #mayBeDurable = new Set<string>();
  readonly #entries: SharedEntries;
  readonly #rules: Parts['rules'];
  readonly #homes: Parts['homes'];
  readonly stop: () => void;

  constructor({ entries, hosts, rules, homes }: Parts, { onChange, onNew }: Listeners) {
    this.hosts = hosts;
    this.#entries = entries;
    this.#rules = rules;
    this.#homes = homes;
    for (const kind of [...hosts.kinds(), ...rules.inForce.keys(), ...homes.kinds()]) this.#read(kind);
    const read = (kinds: readonly string[]): void => {
      const unknown = kinds.filter((kind) => !this.has(kind));
      for (const kind of kinds) this.#read(kind);
      if (unknown.some((kind) => this.has(kind))) onNew();
      onChange();
    };
    const subscriptions = [
      entries.onAnyKey((key) => isKindKey(key) && read([kindOfKey(key)])),
      rules.onChange(() => read([...rules.inForce.keys()])),
      homes.onChange(() => read([...homes.kinds()])),
    ];
    this.stop = () => {
      for (const unsubscribe of subscriptions) unsubscribe();
    };
  }

  #read(kind: string): void {
    const hosts = this.hosts.of(kind);
    const host = hosts.find(({ sleeps }) => sleeps);
    if (host !== undefined) this.#kinds.set(kind, host);
    // Only a kind that sleeps can have a rule, so calls wait for one of its hosts.
    else if (hosts.length === 0 && this.#rules.inForce.has(kind)) this.#kinds.set(kind, this.#kinds.get(kind) ?? {});
    else if (hosts.length === 0 && this.#homes.ruleOf(kind) !== undefined) this.assume(kind);
    else if (hosts.length > 0 || this.#kinds.size > maxRemembered) this.#kinds.delete(kind);
    if (!this.has(kind)) this.#mayBeDurable.delete(kind);
    else if (
      this.#entries
        .of(kindKey(kind))
        .values()
        .some((entry) => Object(entry).mayBeDurable === true)
    )
      this.#mayBeDurable.add(kind);
  }

  /**
   * Takes a kind for one that sleeps, until a host says otherwise. A node that has restarted beyond a cut hears of no
   * host.
   */
  assume(kind: string, facts: KindFacts = { mayBeDurable: true }): void {
    const isNews = this.has(kind) ? facts.actions && !this.factsOf(kind)?.actions : this.#kinds.size <= maxRemembered;
    if (!isNews || this.hosts.of(kind).length > 0) return;
    this.#kinds.set(kind, facts);
    if (facts.mayBeDurable) this.#mayBeDurable.add(kind);
  }

  factsOf(kind: string): KindFacts | undefined {
    return this.#kinds.get(kind);
  }

  /** Whether the kind has the options that durable methods need. */
  mayBeDurable(kind: string): boolean {
    return this.#mayBeDurable.has(kind);
  }

  has(kind: string): boolean {
    return this.#kinds.has(kind);
  }

  names(): Iterable<string> {
    return this.#kinds.keys();
  }

  /** Whether a message to this id wakes its agent, or else has it started by the supervisor. */
  mayWake(id: AgentId): boolean {
    return this.#kinds.size > 0 && typeof id === 'string' && this.#kinds.has(kindOfId(id));
  }

  /** Whether agents of the kind run without specs. A host that does not let them sleep needs a spec to run one. */
  sleeps(kind: string): boolean {
    return this.#kinds.has(kind) && this.hosts.of(kind).every(({ sleeps }) => sleeps);
  }

  wakesAt(node: NodeId, kind: string): boolean {
    return this.hosts.of(kind).some((host) => host.node === node && host.sleeps);
  }

  timeoutOf(id: AgentId): number | undefined {
    return this.mayWake(id) ? this.#kinds.get(kindOfId(id))?.timeoutMs : undefined;
  }
}
