/** A typed view of the shared entries that list which nodes host each kind of agents. */
import * as v from 'valibot';
import { numberFrom } from '../../base/checks/arguments.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import type { Value } from '../../base/value.ts';
import { maxTimeoutMs } from '../../protocols/messaging/limits.ts';
import type { SharedEntries } from '../../protocols/sharing/shared-entries.ts';
import type { PlacementRules } from '../placement/placement.ts';
import { placementRules } from './kind-options.ts';
import { parseOnce } from './parse-once.ts';

const kindPrefix = 'kind ';
/** Begins the kind and the id of a fence (`earlier-release.ts`). Only nodes of earlier releases take it for an agent. */
export const fencePrefix = 'quorate.fence\t';
/** The key of a node's `Report` in the store `entries`. */
export const reportKey = 'supervisor';

export const isKindKey = (key: string): boolean => key.startsWith(kindPrefix);
export const kindOfKey = (key: string): string => key.slice(kindPrefix.length);

/** A live node that can run agents of a kind. */
export interface KindHost {
  readonly node: NodeId;
  /** The node is shutting down. It runs its agents until they have moved. */
  readonly isLeaving: boolean;
  /** Its free resources are measured. */
  readonly isMeasured: boolean;
  /** What each agent of the kind needs. */
  readonly rules: PlacementRules;
  /** The capabilities with which each agent of the kind is registered. */
  readonly capabilities: readonly string[];
  /** It has defined the kind with `idleMs`. */
  readonly sleeps?: boolean;
  /** The default timeout of a call, if the kind sleeps and has one. */
  readonly timeoutMs?: number;
}

export class KindHosts {
  readonly #entries: SharedEntries;
  /** A cache, invalidated by each change of the kind. */
  readonly #hostsByKind = new Map<string, Map<NodeId, KindHost>>();
  readonly #readKind: (value: Value) => Omit<KindHost, 'node'> | undefined;

  /** The keys of the kinds that live nodes host. */
  readonly #keys: Set<string>;
  /** A cache of `earlier`. */
  #earlier: ReadonlySet<NodeId> | undefined;

  constructor(entries: SharedEntries) {
    this.#entries = entries;
    this.#keys = new Set(Iterator.from(entries.keys()).filter(isKindKey));
    entries.onAnyKey((key) => {
      if (key === reportKey || isKindKey(key)) this.#earlier = undefined;
      if (!isKindKey(key)) return;
      this.#hostsByKind.delete(key.slice(kindPrefix.length));
      if (entries.of(key).size > 0) this.#keys.add(key);
      else this.#keys.delete(key);
    });
    entries.onNodes(() => {
      this.#earlier = undefined;
    });
    this.#readKind = parseOnce(readKind, () => entries.countMalformed());
  }

  /** Yields the kinds that live nodes host. */
  *kinds(): Iterable<string> {
    for (const key of this.#keys)
      if (!key.startsWith(fencePrefix, kindPrefix.length)) yield key.slice(kindPrefix.length);
  }

  /** The nodes that supervise agents with a release that reads states only from specs. They may be cut off. */
  get earlier(): ReadonlySet<NodeId> {
    this.#earlier ??= this.#findEarlier();
    return this.#earlier;
  }

  /** Returns the other live nodes that keep values which specs name by reference. */
  storers(): NodeId[] {
    const entries = this.#entries;
    return [...entries.of(reportKey).keys()].filter((node) => node !== entries.self && !this.earlier.has(node));
  }

  #findEarlier(): ReadonlySet<NodeId> {
    const entries = this.#entries;
    const silent = [...entries.hiddenOf(reportKey)].filter(([node]) => entries.standing(node) === 'silent');
    const reports = new Map([...entries.of(reportKey), ...silent]);
    // The first release wrote no reports.
    const hosts = [...this.kinds()].flatMap((kind) => [...this.#hosts(kind).keys()]);
    const isEarlier = (node: NodeId): boolean => node !== entries.self && !v.is(readsStored, reports.get(node));
    return new Set([...reports.keys(), ...hosts].filter(isEarlier));
  }

  of(kind: string): readonly KindHost[] {
    return [...this.#hosts(kind).values()];
  }

  has(node: NodeId, kind: string): boolean {
    return this.#hosts(kind).has(node);
  }

  #hosts(kind: string): ReadonlyMap<NodeId, KindHost> {
    let hosts = this.#hostsByKind.get(kind);
    if (hosts === undefined) {
      hosts = new Map();
      for (const [node, value] of this.#entries.of(kindPrefix + kind)) {
        const read = this.#readKind(value);
        if (read !== undefined) hosts.set(node, { node, ...read });
      }
      // Misses are not cached: callers can ask for arbitrary kinds.
      if (hosts.size > 0) this.#hostsByKind.set(kind, hosts);
    }
    return hosts;
  }

  /** Publishes that this node hosts the kind. */
  offer(kind: string, { rules, ...facts }: Omit<KindHost, 'node'>): void {
    // A function cannot be replicated, so nodes that do not host the kind place agents without it.
    const { strategy, ...others } = rules;
    const published = typeof strategy === 'string' ? { ...others, strategy } : others;
    this.#entries.set(kindPrefix + kind, { ...facts, rules: published as Value });
  }

  withdraw(kind: string): void {
    this.#entries.delete(kindPrefix + kind);
  }
}

const readsStored = v.object({ readsStored: v.literal(true) });
const kindSchema = v.object({
  isLeaving: v.boolean(),
  isMeasured: v.boolean(),
  rules: placementRules,
  capabilities: v.optional(v.array(v.string()), []),
  sleeps: v.optional(v.boolean()),
  timeoutMs: v.optional(numberFrom(1, maxTimeoutMs)),
});

function readKind(value: Value): Omit<KindHost, 'node'> | undefined {
  const parsed = v.safeParse(kindSchema, value);
  return parsed.success ? (parsed.output as Omit<KindHost, 'node'>) : undefined;
}
