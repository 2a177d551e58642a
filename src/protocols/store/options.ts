/** The options that users give to operations on the store. */

/**
 * How fresh a read is. A `linearizable` read sees every command acknowledged before it began. A `local` read is
 * cheaper, but may return an older state.
 */
export type ReadConsistency = 'linearizable' | 'local';

export interface OrderingOptions {
  readonly signal?: AbortSignal | undefined;
  /** Default: `coordination.timeoutMs` of the mesh. */
  readonly timeoutMs?: number | undefined;
}

export interface ForSubject {
  /**
   * The user for whom this is stored. `mesh.access` finds it for export and erasure. It counts against their limits,
   * which do not refuse it inside an action or a workflow of the same subject.
   */
  readonly subject?: string | undefined;
}

export interface ReadOptions extends OrderingOptions {
  /** Default `linearizable`. */
  readonly consistency?: ReadConsistency | undefined;
}

/** The option that selects where a lock, counter or other named object applies. */
export interface InScope {
  /**
   * - `cluster` (default): one object for the whole mesh.
   * - `home`: one object for each home, which works while the rest of the mesh is unreachable. Its full name is
   *   `zone/<home>/<name>`, and you can also access it by that name. A node without a home uses the name of its zone.
   * - `zone`: the same, unless this node's `zone` and `home` differ. It then has the zone's name, and is not in the home.
   */
  readonly scope?: 'home' | 'zone' | 'cluster' | undefined;
}
