/** What a sender knows without asking another node: which kinds sleep, and where their awake agents are. */

import { startSuffix } from '../../../base/access/owned-ids.ts';
import type { NodeId } from '../../../base/identity/node-id.ts';
import type { AgentId } from '../../../base/value.ts';
import { kindOfId } from '../../../base/value.ts';
import type { FormerFeed } from '../../../crdt/feeds/feed-file.ts';
import type { AgentRecord } from '../../../crdt/registry/record.ts';
import type { AgentAddress, KnownSleepers } from '../../../protocols/messaging/send-queues.ts';
import type { LocalRegistry } from '../../../protocols/registry/local-registry.ts';
import type { SharedEntries } from '../../../protocols/sharing/shared-entries.ts';
import type { Homes } from '../../../work/homes/homes.ts';
import { rootName } from '../../../work/homes/names.ts';
import { inRun } from '../../../work/workflows/run/tenure.ts';
import { isKindKey, kindOfKey } from '../../shared/hosts/entries.ts';
import { type KindFacts, type KindHosts, readKind } from '../../shared/hosts/kind-hosts.ts';
import type { Policies } from '../../shared/policy/policies.ts';
import type { Reach } from './reach.ts';

/** The most kinds that are remembered without a host. */
const maxRemembered = 1_000;

/** A host of 0.6.0 may have durable methods without naming them. */
export const mayBeDurableMethod = ({ actions, mayBeDurable }: KindFacts, method: string): boolean =>
  method.endsWith(startSuffix) || (actions?.includes(method) ?? mayBeDurable === true);

/** Yields the sleeping kinds that hosts had when this node last ran. */
function* formerKinds(former: readonly FormerFeed[]): Iterable<readonly [kind: string, facts: KindFacts]> {
  for (const { store, entries } of former) {
    for (const [key, value] of store === 'entries' ? entries : []) {
      const host = isKindKey(key) ? readKind(value) : undefined;
      if (host?.sleeps) yield [kindOfKey(key), host];
    }
  }
}

export interface SleepingKindsParts {
  readonly homes: Homes;
  readonly entries: SharedEntries;
  readonly registry: LocalRegistry;
  readonly hosts: KindHosts;
  readonly policies: Policies;
  readonly reach: Reach;
  readonly former: () => readonly FormerFeed[];
  /** Whether an agent of this node takes messages. */
  readonly admits: (id: AgentId, claim: number) => boolean;
  readonly onChange: () => void;
}

export class SleepingKinds implements KnownSleepers {
  readonly hosts: KindHosts;
  /** The kinds whose agents sleep on some host. One without hosts stays, so that calls wait while all of them restart. */
  readonly #kinds = new Map<string, KindFacts>();
  readonly #mayBeDurable = new Set<string>();
  readonly #parts: SleepingKindsParts;
  readonly stop: () => void;

  constructor(parts: SleepingKindsParts) {
    const { entries, registry, hosts, policies, homes, onChange } = parts;
    this.#parts = parts;
    this.hosts = hosts;
    for (const kind of [...hosts.kinds(), ...policies.directory.hosts.keys(), ...homes.kinds()]) this.#read(kind);
    const read = (kinds: readonly string[]): void => {
      const unknown = kinds.filter((kind) => !this.has(kind));
      for (const kind of kinds) this.#read(kind);
      if (unknown.some((kind) => this.has(kind))) registry.review();
      onChange();
    };
    homes.whenUsed(() => {
      for (const [kind, facts] of formerKinds(parts.former()))
        if (this.mayCrossHomes(kind, facts)) this.assume(kind, facts);
    });
    const subscriptions = [
      entries.onAnyKey((key) => isKindKey(key) && read([kindOfKey(key)])),
      policies.on('hosts', () => read([...policies.directory.hosts.keys()])),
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
    else if (hosts.length === 0 && this.#parts.policies.directory.hosts.has(kind))
      this.#kinds.set(kind, this.#kinds.get(kind) ?? {});
    else if (hosts.length === 0 && this.#parts.homes.schemeOf(kind) !== undefined) this.assume(kind);
    else if (hosts.length > 0 || this.#kinds.size > maxRemembered) this.#kinds.delete(kind);
    if (!this.has(kind)) this.#mayBeDurable.delete(kind);
    else if (hosts.some(({ mayBeDurable }) => mayBeDurable)) this.#mayBeDurable.add(kind);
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

  /** Whether a message to an agent of the kind may have to reach another home. */
  mayCrossHomes(kind: string, facts = this.factsOf(kind)): boolean {
    return (this.#parts.homes.schemeOf(kind) ?? facts?.home) !== undefined || this.#parts.reach.isOutsideRoot;
  }

  /** Lets messages to a kind without a live host wait for one, or fail as across a cut. */
  expect(kind: string, defined: KindFacts | undefined): void {
    if (this.hosts.of(kind).length > 0) return;
    if (defined?.home === 'zone') this.#parts.homes.expectAtSites(kind);
    // A name alone may be a mistake. It counts only while this node cannot have heard of the kind.
    const mayBeCutOff = this.mayCrossHomes(kind, defined) && (defined || this.#parts.reach.lacksQuorum(rootName));
    const isAwaitedByRun = defined !== undefined && inRun.getStore() !== undefined;
    if (mayBeCutOff || isAwaitedByRun) this.assume(kind, defined);
  }

  factsOf(kind: string): KindFacts | undefined {
    return this.#kinds.get(kind);
  }

  /** Whether the kind may have actions. */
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

  addressOf(id: AgentId): AgentAddress | undefined {
    const { registry, entries, admits, homes } = this.#parts;
    if (homes.strandingOf(id) !== undefined) return undefined;
    const record = registry.lookup(id) ?? this.#told(id);
    // Until this node has read the rules, a registration may be that of a node which may not host the agent.
    if (record === undefined || this.lacksPolicy(kindOfId(id))) return undefined;
    const { node, claimedAt: claim } = record;
    if (node === entries.self) return admits(id, claim) ? { node, claim } : undefined;
    return { node, claim: this.wakesAt(node, kindOfId(id)) ? claim : undefined };
  }

  /** A host that leaves may close its connection at any time, and a call that this cuts has an unknown outcome. */
  #told(id: AgentId): AgentRecord | undefined {
    const { registry, reach } = this.#parts;
    const record = registry.unlisted?.told.get(id);
    if (record !== undefined && reach.mayBeGivenUp(id, record.node)) return undefined;
    return record && this.hosts.stays(record.node, kindOfId(id)) ? record : undefined;
  }

  forget(id: AgentId): void {
    this.#parts.registry.unlisted?.told.delete(id);
  }

  waitsForHome(id: AgentId, method: string): boolean {
    return mayBeDurableMethod(this.factsOf(kindOfId(id)) ?? {}, method);
  }

  isRepeatable(id: AgentId, method: string): boolean {
    return this.hosts.definitionOf(kindOfId(id))?.retryQueries.includes(method) === true;
  }

  /** A kind with a home has no list of hosts, so its nodes need not read the root's. */
  lacksPolicy(kind: string): boolean {
    return this.#parts.policies.directory.areHostsUnread && this.#parts.homes.schemeOf(kind) === undefined;
  }
}
