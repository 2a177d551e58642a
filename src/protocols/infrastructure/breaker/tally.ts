/**
 * Decides when the votes of several nodes open a breaker for all of them. Pure: every node gets the same result.
 *
 * Failures on several independent nodes are the agent's fault; failures on one node are that node's fault. To tolerate
 * `liars` malicious nodes, each vote is capped at its share of the threshold.
 *
 * Invariants, with at most `liars` malicious nodes:
 * 1. The breaker opens only if an honest node voted for it, because more than `liars` nodes must report failures.
 * 2. False successes cannot keep it closed. The `liars` highest success counts are dropped, so the rest weigh no more
 * than those of the honest nodes.
 * 3. A node whose failure ratio is below `failureRatio` reports no failures, however many it has.
 */
import type { NodeId } from '../../../base/identity/node-id.ts';

export interface TallyOptions {
  readonly failureThreshold: number;
  readonly failureRatio: number;
  readonly liars: number;
}

/** The part of one node's call counts that counts for the scope. */
export interface Vote {
  readonly failures: number;
  readonly successes: number;
}

export const noVote: Vote = { failures: 0, successes: 0 };

export interface Tally {
  readonly opens: boolean;
  readonly failures: number;
  readonly successes: number;
  readonly reporters: readonly NodeId[];
}

export function voteCap({ failureThreshold, liars }: TallyOptions): number {
  return Math.ceil(failureThreshold / (liars + 1));
}

/** Returns a node's vote: its counts scaled down to the cap. It has no failures if the ratio is below the limit. */
export function voteOf(failures: number, successes: number, options: TallyOptions): Vote {
  const cap = voteCap(options);
  const accuses = failures > 0 && failures >= options.failureRatio * (failures + successes);
  if (!accuses) return { failures: 0, successes: Math.min(successes, cap) };
  const counted = Math.min(failures, cap);
  const beside = Math.min(cap, (successes * counted) / failures);
  // Round successes to quarters, because finer changes are not worth publishing.
  return { failures: counted, successes: Math.round(beside * 4) / 4 };
}

export function tally(votes: Iterable<readonly [NodeId, Vote]>, options: TallyOptions): Tally {
  const cap = voteCap(options);
  const reporters: NodeId[] = [];
  const claims: number[] = [];
  let failures = 0;
  for (const [node, vote] of votes) {
    if (vote.failures > 0) reporters.push(node);
    failures += Math.min(vote.failures, cap);
    claims.push(Math.min(vote.successes, cap));
  }
  claims.sort((a, b) => b - a);
  const successes = claims.slice(options.liars).reduce((sum, claim) => sum + claim, 0);
  const opens =
    reporters.length > options.liars &&
    failures >= options.failureThreshold &&
    failures >= options.failureRatio * (failures + successes);
  return { opens, failures, successes, reporters };
}

/** Returns the (liars + 1)-th highest value, which some honest value reaches. Undefined if there are too few. */
export function highestVouched(values: readonly number[], liars: number): number | undefined {
  return [...values].sort((a, b) => b - a)[liars];
}

/** Returns the (liars + 1)-th lowest value, which is at or above some honest value. Undefined if there are too few. */
export function lowestVouched(values: readonly number[], liars: number): number | undefined {
  return [...values].sort((a, b) => a - b)[liars];
}
