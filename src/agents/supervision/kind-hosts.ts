/** A typed view of the shared entries that list which nodes host each kind of agents. */
import * as v from 'valibot';
import type { NodeId } from '../../base/identity/node-id.ts';
import type { Value } from '../../base/value.ts';
import type { SharedEntries } from '../../protocols/sharing/shared-entries.ts';
import type { PlacementRules } from '../placement/placement.ts';
import { placementRules } from './kind-options.ts';
import { parseOnce } from './parse-once.ts';

const kindPrefix = 'kind ';

export const isKindKey = (key: string): boolean => key.startsWith(kindPrefix);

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
}

export class KindHosts {
  readonly #entries: SharedEntries;
  /** A cache, invalidated by each change of the kind. */
  readonly #hostsByKind = new Map<string, Map<NodeId, KindHost>>();
  readonly #readKind: (value: Value) => Omit<KindHost, 'node'> | undefined;

  constructor(entries: SharedEntries) {
    this.#entries = entries;
    entries.onAnyKey((key) => this.#hostsByKind.delete(key.slice(kindPrefix.length)));
    this.#readKind = parseOnce(readKind, () => entries.countMalformed());
  }

  /** Yields the kinds that live nodes host. */
  *kinds(): Iterable<string> {
    for (const key of this.#entries.keys()) if (isKindKey(key)) yield key.slice(kindPrefix.length);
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

const kindSchema = v.object({
  isLeaving: v.boolean(),
  isMeasured: v.boolean(),
  rules: placementRules,
  capabilities: v.optional(v.array(v.string()), []),
});

function readKind(value: Value): Omit<KindHost, 'node'> | undefined {
  const parsed = v.safeParse(kindSchema, value);
  return parsed.success ? (parsed.output as Omit<KindHost, 'node'>) : undefined;
}
