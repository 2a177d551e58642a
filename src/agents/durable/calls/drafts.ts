/** The draft in which one execution of a durable call changes its agent. */

import type { Value } from '../../../base/value.ts';
import type { Execution } from '../../../work/workflows/run/execution.ts';
import type { Commit, Draft, Memory } from '../../shared/instance/memory.ts';
import { copyOfChanges } from '../../shared/lists/list-changes.ts';

/** The execution runs in the context of its draft, so it is made afterwards. */
export const newDraft = (memory: Memory, execution: () => Execution | undefined, after?: Commit): Draft => ({
  memory,
  after,
  lists: after === undefined ? new Map() : copyOfChanges(after.changes),
  uses: 0,
  step: () => execution()?.currentStep,
  isRunning: () => execution()?.isOver === false,
});

/** Returns what a draft would commit, for comparing it with another. */
export function changesIn({ state, lists }: Draft): Value {
  const added = [...lists].map(([name, { from, items }]) => [name, { from, items: items.flat() }]);
  return { state, lists: Object.fromEntries(added) } as Value;
}
