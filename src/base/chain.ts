/**
 * A *chain* is a run with all the runs that it has asked for, directly or through others. It begins anew after a *rest*,
 * which is a long sleep or delay. Hosts and validators share these rules. Pure.
 */

/** Bounds a chain from one definition on. The limits apply to its runs, and to all that those ask for. */
export type ChainLimits = {
  /** How many calls may lie between the run that began the chain and any other. At least 1. */
  readonly maxDepth?: number | undefined;
  /** How many runs the chain may begin in each home. Its first run does not count. At least 1. */
  readonly maxCalls?: number | undefined;
};

/** The place of a run in its chain, with the limits that it has inherited. */
export type Chain = ChainLimits & {
  /** The id of the run that began the chain. */
  readonly origin: string;
  /** The date at which the chain began. An id can begin several: after each rest, and when it is used again. */
  readonly since: number;
  readonly depth: number;
  readonly askedBy?: string | undefined;
};

/**
 * A sleep or a delay of at least this length begins a new chain of calls.
 * @limit Workflows
 */
export const restMs = 60_000;

/** A step may be named `sleep` too, but it has `tries`. */
export const endsSleep = (entry: { kind: string; name?: string | undefined; tries?: number | undefined }): boolean =>
  entry.kind === 'done' && entry.name === 'sleep' && entry.tries === undefined;

export const newChain = (origin: string, date: number): Chain => ({ origin, since: Math.floor(date), depth: 0 });

/** Returns the lower of each limit. Those that neither has are left out. */
export function stricter(one: ChainLimits, other: ChainLimits = {}): ChainLimits {
  const maxDepth = Math.min(one.maxDepth ?? Infinity, other.maxDepth ?? Infinity);
  const maxCalls = Math.min(one.maxCalls ?? Infinity, other.maxCalls ?? Infinity);
  return { ...(maxDepth < Infinity && { maxDepth }), ...(maxCalls < Infinity && { maxCalls }) };
}

/** Returns the place of what a run asks for. `limits` are those of that run. */
export function below(chain: Chain, limits: ChainLimits | undefined): Chain {
  const { origin, since, depth } = chain;
  return { origin, since, depth: Math.min(depth + 1, Number.MAX_SAFE_INTEGER), ...stricter(chain, limits) };
}
