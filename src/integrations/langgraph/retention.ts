/**
 * Decides which checkpoints a pruned thread keeps.
 *
 * Each namespace shows its newest checkpoints. One call of a subgraph has a namespace of its own, which goes with the
 * checkpoint that it was called from. A delta channel is rebuilt from the writes since its last snapshot, so those
 * ancestors stay too, unseen.
 */
import type { CheckpointMetadata } from '@langchain/langgraph-checkpoint';

/** What matters here of a checkpoint. */
export interface Outline {
  readonly id: string;
  readonly parent: string | undefined;
  /** The checkpoints of the graphs around it, by namespace. */
  readonly callers: Readonly<Record<string, string>>;
  readonly deltaChannels: readonly string[];
  /** The channels whose values it holds. */
  readonly held: ReadonlySet<string>;
  /** The channels that its tasks wrote to. */
  readonly written: ReadonlySet<string>;
  /** Before LangGraph's format 4, sends were kept only as writes of the parent. */
  readonly needsParent: boolean;
}

/** The checkpoints of each namespace, newest first. */
export type Namespaces = ReadonlyMap<string, readonly Outline[]>;

/** The delta channels that a checkpoint has no snapshot of. */
export const deltaChannelsOf = (metadata: CheckpointMetadata): string[] =>
  Object.keys(metadata.counters_since_delta_snapshot ?? {});

/** Returns the id below which each namespace is pruned, or ''. A horizon never moves back. */
export function horizonsOf(all: Namespaces, keep: number, before: (namespace: string) => string): Map<string, string> {
  const horizons = new Map<string, string>();
  const ended = new Set<string>();
  // A caller's namespace is shorter than that of its subgraph.
  for (const [namespace, checkpoints] of [...all].sort(([one], [other]) => one.length - other.length)) {
    const newest = checkpoints[0] as Outline;
    const [caller] = Object.entries(newest.callers)
      .filter(([other]) => other !== namespace && namespace.startsWith(other))
      .sort(([one], [other]) => other.length - one.length);
    // A subgraph that remembers its earlier calls has no task's id in its namespace.
    if (caller !== undefined && namespace.includes(':')) {
      const [outer, id] = caller;
      if (ended.has(outer) || id < (horizons.get(outer) ?? before(outer))) ended.add(namespace);
    }
    const oldest = checkpoints.length > keep ? (checkpoints[keep - 1] as Outline).id : '';
    const horizon = ended.has(namespace) ? `${newest.id}!` : oldest;
    horizons.set(namespace, [horizon, before(namespace)].sort()[1] as string);
  }
  return horizons;
}

/** Returns the ids of the checkpoints of a namespace that are `shown`, and of those that are needed to read them. */
export function neededOf(checkpoints: readonly Outline[], shown: readonly Outline[]): Set<string> {
  const byId = new Map(checkpoints.map((one) => [one.id, one]));
  const parentOf = ({ parent }: Outline): Outline | undefined => (parent === undefined ? undefined : byId.get(parent));
  const needed = new Set(shown.flatMap(({ id, parent, needsParent }) => (needsParent && parent ? [id, parent] : [id])));
  for (const channel of new Set(checkpoints.flatMap(({ deltaChannels }) => deltaChannels))) {
    /** Whether a checkpoint or its ancestors add anything to the channel. */
    const adds = new Map<string, boolean>();
    for (const start of shown.filter(({ held }) => !held.has(channel))) {
      const path: Outline[] = [];
      let at = parentOf(start);
      while (at !== undefined && !adds.has(at.id)) {
        adds.set(at.id, false);
        path.push(at);
        at = at.held.has(channel) ? undefined : parentOf(at);
      }
      let isNeeded = at !== undefined && adds.get(at.id) === true;
      for (const { id, held, written } of path.reverse()) {
        isNeeded ||= held.has(channel) || written.has(channel);
        adds.set(id, isNeeded);
        if (isNeeded) needed.add(id);
      }
    }
  }
  return needed;
}
