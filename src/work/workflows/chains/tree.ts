/** Arranges the runs of a chain as a tree. Pure. */

import type { RunInTree, RunTree } from '../chains.ts';
import { failureIn } from '../failures.ts';
import type { ChainMember } from '../journal/chain-queries.ts';

export interface Wanted {
  /** This run is shown even if it is not among the oldest. */
  readonly including: string;
  readonly limit: number;
  readonly isVisible: (id: string) => boolean;
}

const maxErrorLength = 300;

export function arrange(members: readonly ChainMember[], wanted: Wanted): Pick<RunTree, 'runs' | 'hasMore'> {
  const all = [...new Map(members.map((run) => [run.id, run])).values()].sort((a, b) => a.startedAt - b.startedAt);
  const shown = all.filter(({ id }, index) => index < wanted.limit || id === wanted.including);
  const unplaced = new Set(shown.map(({ id }) => id));
  const below = Map.groupBy(shown, (run) =>
    [run.rerunOf, run.askedBy].find((id) => id !== undefined && unplaced.has(id)),
  );
  const runs: RunInTree[] = [];
  // Ids that were used again can form a cycle, which has no top. So every run gets a turn after the tops.
  const stack = [...(below.get(undefined) ?? []), ...shown].map((run) => ({ run, level: 0 })).reverse();
  for (let next = stack.pop(); next !== undefined; next = stack.pop()) {
    const { run, level } = next;
    if (!unplaced.delete(run.id)) continue;
    runs.push(inTree(run, level, wanted));
    for (const asked of below.get(run.id)?.toReversed() ?? []) stack.push({ run: asked, level: level + 1 });
  }
  return { runs, hasMore: shown.length < all.length };
}

function inTree(
  { failure, agent, endedAt, askedBy, rerunOf, ...run }: ChainMember,
  level: number,
  { isVisible }: Wanted,
): RunInTree {
  const ifVisible = (id: string | undefined): string | undefined =>
    id !== undefined && isVisible(id) ? id : undefined;
  const error = failure && failureIn(failure).message.slice(0, maxErrorLength).toWellFormed();
  return { ...run, agent, endedAt, level, askedBy: ifVisible(askedBy), rerunOf: ifVisible(rerunOf), error };
}
