/** Arranges the runs of a chain as a tree. Pure. */

import { failureIn } from '../../../work/workflows/failures.ts';
import type { RunInTree, RunTree } from '../api/chains.ts';
import type { ChainMember } from '../validator/queries.ts';

export interface TreeRequest {
  /** The id of a run that is shown even if it is not among the oldest. */
  readonly including: string;
  readonly limit: number;
  readonly isVisible: (id: string) => boolean;
}

const maxErrorLength = 300;

export function arrangeAsTree(
  members: readonly ChainMember[],
  request: TreeRequest,
): Pick<RunTree, 'runs' | 'hasMore'> {
  const all = [...new Map(members.map((run) => [run.id, run])).values()].sort((a, b) => a.startedAt - b.startedAt);
  const shown = all.filter(({ id }, index) => index < request.limit || id === request.including);
  const unplaced = new Set(shown.map(({ id }) => id));
  const childrenOf = Map.groupBy(shown, (run) =>
    [run.rerunOf, run.askedBy].find((id) => id !== undefined && unplaced.has(id)),
  );
  const runs: RunInTree[] = [];
  // Reused ids can make runs each other's parents, and such a cycle has no root. So after the roots, every run that is
  // still unplaced is tried as one.
  const stack = [...(childrenOf.get(undefined) ?? []), ...shown].map((run) => ({ run, level: 0 })).reverse();
  for (let next = stack.pop(); next !== undefined; next = stack.pop()) {
    const { run, level } = next;
    if (!unplaced.delete(run.id)) continue;
    runs.push(toRunInTree(run, level, request));
    for (const asked of childrenOf.get(run.id)?.toReversed() ?? []) stack.push({ run: asked, level: level + 1 });
  }
  return { runs, hasMore: shown.length < all.length };
}

function toRunInTree(
  { failure, agent, endedAt, askedBy, rerunOf, ...run }: ChainMember,
  level: number,
  { isVisible }: TreeRequest,
): RunInTree {
  const ifVisible = (id: string | undefined): string | undefined =>
    id !== undefined && isVisible(id) ? id : undefined;
  const error = failure && failureIn(failure).message.slice(0, maxErrorLength).toWellFormed();
  return { ...run, agent, endedAt, level, askedBy: ifVisible(askedBy), rerunOf: ifVisible(rerunOf), error };
}
