/** The public types of chains. A chain is a run with all that it has asked for, directly or through others. */

import type { AcrossHomes } from '../../../work/homes/listing-options.ts';

export interface Chains {
  /**
   * Returns who has asked whom in the chain of any run, across all homes. Throws `NOT_FOUND` if neither this run nor a
   * run with this origin is kept.
   *
   * @example
   * const { runs } = await mesh.workflows.tree(id);
   * for (const { level, workflow, state } of runs) console.log('  '.repeat(level), workflow, state);
   */
  tree(id: string, options?: RunTreeOptions): Promise<RunTree>;
  /**
   * Stops the chain that the run `origin` has begun. For 30 days, each new run of it is cancelled before its code runs.
   * Runs that are already stored stay open: cancel those next. It is safe to repeat.
   */
  stopChain(origin: string, options?: ChainOptions): Promise<void>;
}

export interface ChainOptions extends AcrossHomes {
  readonly signal?: AbortSignal | undefined;
  /** The longest time to wait for each answer of a home, in milliseconds. */
  readonly timeoutMs?: number | undefined;
}

export interface RunTreeOptions extends ChainOptions {
  /** The most runs to show, besides the one that you have named. Default 200, and at most 5,000. */
  readonly limit?: number | undefined;
  /** Runs for which this returns false are left out, and no other run names them. @internal */
  readonly isVisible?: ((id: string) => boolean) | undefined;
}

export interface RunTree {
  /** The id of the run that began the chain. It may have expired. Undefined if a grant hides it. */
  readonly origin: string | undefined;
  /** The oldest runs of the chain. Each is followed by those that it has asked for, oldest first. */
  readonly runs: readonly RunInTree[];
  /** The chain has runs beyond `limit`. */
  readonly hasMore: boolean;
  readonly isStopped: boolean;
}

export interface RunInTree {
  readonly id: string;
  readonly workflow: string;
  /** The agent, if the run is a durable call. */
  readonly agent: string | undefined;
  readonly state: 'waiting' | 'running' | 'paused' | 'stuck' | 'undoing' | 'done' | 'failed' | 'cancelled';
  /** Milliseconds since 1970. */
  readonly startedAt: number;
  readonly endedAt: number | undefined;
  /** How far to indent the run. It is 0 if the tree has neither the run that has asked for it, nor the one that it reruns. */
  readonly level: number;
  /** The id of the run that has asked for this one. The tree lacks that run if it has expired or was left out. */
  readonly askedBy: string | undefined;
  readonly rerunOf: string | undefined;
  /** The start of the error's message, if the run has failed. */
  readonly error: string | undefined;
}
