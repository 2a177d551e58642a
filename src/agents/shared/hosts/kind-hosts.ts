/** A typed view of the shared entries that list which nodes host each kind of agents. */
import * as v from 'valibot';
import { numberFrom } from '../../../base/checks/arguments.ts';
import type { NodeId } from '../../../base/identity/node-id.ts';
import type { Clock } from '../../../base/runtime/clock.ts';
import type { Value } from '../../../base/value.ts';
import { maxTimeoutMs } from '../../../protocols/messaging/limits.ts';
import type { SharedEntries } from '../../../protocols/sharing/shared-entries.ts';
import { expiryMs } from '../../../work/expiring-kinds.ts';
import { rootName } from '../../../work/homes/names.ts';
import type { PlacementRules } from '../../api/placement.ts';
import { placementSchema } from '../placement/schema.ts';
import { isKindKey, isPlaceholder, kindKey, kindOfKey, parseOnce } from './entries.ts';

const names = v.pipe(v.array(v.string()), v.readonly());
const kindSchema = v.object({
  /** The node is shutting down. It runs its agents until they have moved. */
  isLeaving: v.boolean(),
  /** The free resources that the node announces are measured. */
  isMeasured: v.boolean(),
  /** What each agent of the kind needs. */
  rules: placementSchema,
  /** The capabilities with which each agent of the kind is registered. */
  capabilities: v.optional(names, []),
  /** The agents of the kind sleep on this node. */
  sleeps: v.optional(v.boolean()),
  /** The option `home` of the node's definition. */
  home: v.optional(v.picklist(['zone', 'spread'])),
  /** The home to which the node belongs, if the kind sleeps. */
  servesHome: v.optional(v.string()),
  /** Changes with the code of the option `metadata`. Only a kind that sleeps has it. */
  edition: v.optional(v.number()),
  /** When the node defined the kind, or began to leave, by its own clock. Milliseconds since 1970. */
  offeredAt: v.optional(v.number()),
  /** The default timeout of a call, if the kind sleeps and has one. */
  timeoutMs: v.optional(numberFrom(1, maxTimeoutMs)),
  /** Differs for each definition with `publish`, so that watchers notice new code. */
  publishes: v.optional(v.number()),
  /** The names in the option `methods`, which any grant covers unless the kind comes from `defineAgent`. */
  described: v.optional(names),
  /** The methods that any grant of an agent covers, if the kind comes from `defineAgent`. */
  clients: v.optional(names),
  /** Those that no grant covers, and those whose calls all its clients see. */
  serverOnly: v.optional(names),
  sharedCalls: v.optional(names),
  /** The kind may have actions. A host of 0.6.0 can say so without naming them. */
  mayBeDurable: v.optional(v.boolean()),
  /** The actions, if the kind comes from `defineAgent`. */
  actions: v.optional(names),
  /** The actions whose calls a wake may store, because no code of the application runs before they are accepted. */
  firstCalls: v.optional(names),
  /** The queries that may run again after an unknown outcome. */
  retryQueries: v.optional(names),
  deleteAfterIdleMs: v.optional(expiryMs),
  onDelete: v.optional(v.boolean()),
  /** Tells nodes of 0.6.0 that the kind comes from `defineAgent`. */
  isStrict: v.optional(v.boolean()),
});

/** A live node that can run agents of a kind. */
export interface KindHost extends Readonly<Omit<v.InferOutput<typeof kindSchema>, 'rules'>> {
  readonly node: NodeId;
  readonly rules: PlacementRules;
}

/** What a sender must know of a kind. */
export type KindFacts = Pick<KindHost, 'timeoutMs' | 'home' | 'mayBeDurable' | 'actions' | 'retryQueries'>;

type DefinedField = 'clients' | 'serverOnly' | 'sharedCalls' | 'retryQueries';
type Definition = { readonly [Field in DefinedField]: NonNullable<KindHost[Field]> };

/** The most definitions that are remembered without a host. */
const maxRemembered = 1_000;

/** Returns the host that keeps the index of a kind: the one that has defined it last. */
export const indexerAmong = (hosts: readonly KindHost[]): KindHost | undefined =>
  hosts
    .filter(({ edition, isLeaving }) => edition !== undefined && !isLeaving)
    .sort((a, b) => (b.offeredAt ?? 0) - (a.offeredAt ?? 0) || (a.node < b.node ? -1 : 1))[0];

export class KindHosts {
  readonly #entries: SharedEntries;
  /** A cache, invalidated by each change of the kind. */
  readonly #hostsByKind = new Map<string, Map<NodeId, KindHost>>();
  readonly #readKind: (value: Value) => Omit<KindHost, 'node'> | undefined;

  /** The keys of the kinds that live nodes host. */
  readonly #keys: Set<string>;
  /** A kind without hosts stays, because calls wait for it while all of them restart. */
  readonly #definitions = new Map<string, Definition>();
  readonly #described = new Map<string, readonly string[]>();

  readonly #clock: Pick<Clock, 'wallNow'>;
  #announcedAt = 0;

  constructor(entries: SharedEntries, clock: Pick<Clock, 'wallNow'>) {
    this.#entries = entries;
    this.#clock = clock;
    this.#keys = new Set(Iterator.from(entries.keys()).filter(isKindKey));
    entries.onAnyKey((key) => {
      if (!isKindKey(key)) return;
      this.#hostsByKind.delete(kindOfKey(key));
      if (entries.of(key).size > 0) this.#keys.add(key);
      else this.#keys.delete(key);
      this.#readDefinition(kindOfKey(key));
    });
    this.#readKind = parseOnce(readKind, () => entries.countMalformed());
    for (const kind of this.kinds()) this.#readDefinition(kind);
  }

  /** A call may reach any host, so a method is open only if each host with a definition opens it. */
  #readDefinition(kind: string): void {
    const hosts = this.of(kind);
    const lists = hosts.flatMap(({ described }) => (described === undefined ? [] : [described]));
    const common = lists[0]?.filter((method) => lists.every((list) => list.includes(method)));
    if (common !== undefined) this.#described.set(kind, common);
    else if (hosts.length > 0 || this.#described.size > maxRemembered) this.#described.delete(kind);
    const defining = hosts.filter(({ clients }) => clients !== undefined);
    const inAll = (list: 'clients' | 'sharedCalls' | 'retryQueries'): readonly string[] =>
      defining.map((host) => host[list] ?? []).reduce((open, one) => open.filter((method) => one.includes(method)));
    if (defining.length > 0) {
      this.#definitions.set(kind, {
        clients: inAll('clients'),
        sharedCalls: inAll('sharedCalls'),
        retryQueries: inAll('retryQueries'),
        serverOnly: [...new Set(defining.flatMap(({ serverOnly = [] }) => serverOnly))],
      });
    } else if (hosts.length > 0 || this.#definitions.size > maxRemembered) this.#definitions.delete(kind);
  }

  /** Returns undefined unless a host has the kind from `defineAgent`. */
  definitionOf(kind: string): Definition | undefined {
    return this.#definitions.get(kind);
  }

  /** Returns the methods that all hosts of a kind describe. */
  describedBy(kind: string): readonly string[] | undefined {
    return this.#described.get(kind);
  }

  /** Returns the kinds of which it is known what they open to clients. */
  definedKinds(): Iterable<string> {
    return new Set([...this.#definitions.keys(), ...this.#described.keys()]);
  }

  /** Yields the kinds that live nodes host. */
  *kinds(): Iterable<string> {
    for (const key of this.#keys) if (!isPlaceholder(key)) yield kindOfKey(key);
  }

  of(kind: string): readonly KindHost[] {
    return [...this.#hosts(kind).values()];
  }

  /** Returns the hosts that may run the agents of a home. Those of the root run anywhere. */
  serving(kind: string, home: string): readonly KindHost[] {
    return home === rootName ? this.of(kind) : this.of(kind).filter(({ servesHome }) => servesHome === home);
  }

  /** Like `serving`, without the hosts that are shutting down. */
  staying(kind: string, home = rootName): NodeId[] {
    return this.serving(kind, home).flatMap(({ node, isLeaving }) => (isLeaving ? [] : [node]));
  }

  stays(node: NodeId, kind: string): boolean {
    return this.#hosts(kind).get(node)?.isLeaving === false;
  }

  has(node: NodeId, kind: string): boolean {
    return this.#hosts(kind).has(node);
  }

  #hosts(kind: string): ReadonlyMap<NodeId, KindHost> {
    let hosts = this.#hostsByKind.get(kind);
    if (hosts === undefined) {
      hosts = new Map();
      for (const [node, value] of this.#entries.of(kindKey(kind))) {
        const read = this.#readKind(value);
        if (read !== undefined) hosts.set(node, { node, ...read });
      }
      // Misses are not cached: callers can ask for arbitrary kinds.
      if (hosts.size > 0) this.#hostsByKind.set(kind, hosts);
    }
    return hosts;
  }

  /** Publishes that this node hosts the kind. */
  announce(kind: string, { rules, ...facts }: Omit<KindHost, 'node'>): void {
    // A function cannot be replicated, so nodes that do not host the kind place agents without it.
    const { strategy, ...others } = rules;
    const published = typeof strategy === 'string' ? { ...others, strategy } : others;
    // New code may come with the same options, and the other nodes must still see a change.
    this.#announcedAt = Math.max(Math.floor(this.#clock.wallNow()), this.#announcedAt + 1);
    this.#entries.set(kindKey(kind), { ...facts, rules: published as Value, offeredAt: this.#announcedAt });
  }

  withdraw(kind: string): void {
    this.#entries.delete(kindKey(kind));
  }
}

export function readKind(value: Value): Omit<KindHost, 'node'> | undefined {
  const parsed = v.safeParse(kindSchema, value);
  return parsed.success ? (parsed.output as Omit<KindHost, 'node'>) : undefined;
}
