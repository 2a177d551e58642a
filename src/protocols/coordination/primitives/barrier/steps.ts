/**
 * An arrival within a step. If the step's node is lost just as the barrier opens, the step runs again elsewhere. It must
 * then pass with the generation that has counted it, or it would wait alone in the next.
 *
 * That applies only while the step has arrived once. The repeat of a loop may begin at any of its rounds.
 */
import type { NodeId } from '../../../../base/identity/node-id.ts';
import { runScope } from '../../../../base/run-scope.ts';
import { type Outcome, type StepOfArrival, tagOf } from './commands.ts';
import type { CommandOf } from './core.ts';
import type { RowBarrier } from './row-barrier.ts';

/** The tags with which each attempt of a step has arrived. */
const arrivals = new WeakMap<object, Set<string>>();

/** Returns undefined outside of a step. `as` is the caller's option, because its default may differ between nodes. */
export function stepOfArrival(barrier: string, as: string | undefined): StepOfArrival | undefined {
  const { tenure, step } = runScope.getStore() ?? {};
  if (tenure === undefined || step === undefined || tenure.over.aborted) return undefined;
  const tag = tagOf(JSON.stringify([tenure.run.id, step.call, step.key, step.isUndo, barrier, as]));
  const tags = arrivals.get(step) ?? new Set();
  const isFirst = !tags.has(tag);
  arrivals.set(step, tags.add(tag));
  return { tag, token: tenure.run.token, isFirst };
}

type Arrive = CommandOf<'barrier.arrive'>;

/** No participant of a list can leave a note for another. */
const keyOf = ({ header }: RowBarrier, as: string, { tag }: StepOfArrival): string =>
  header.kind === 'list' ? tagOf(tag + as) : tag;

/** Returns the outcome of the generation that has opened with this step's arrival under an earlier owner of its run. */
export function earlierPassage(barrier: RowBarrier, { as, step }: Arrive): Outcome | undefined {
  const earlier = step?.isFirst ? barrier.steps.get(keyOf(barrier, as, step)) : undefined;
  if (earlier === undefined || earlier.token === step?.token) return undefined;
  const outcome = barrier.endedOf(earlier.generation)?.outcome;
  const wasCounted = barrier.wasCounted(earlier.generation, earlier.node, earlier.as, earlier.attempt);
  return wasCounted && outcome?.opened ? outcome : undefined;
}

/** Notes an arrival that was admitted. */
export function noteStep(barrier: RowBarrier, { at, as, attempt, step }: Arrive, node: NodeId): void {
  if (step === undefined) return;
  const { steps, header } = barrier;
  const key = keyOf(barrier, as, step);
  steps.delete(key);
  if (step.isFirst) steps.set(key, { generation: at.generation, node, as, attempt, token: step.token });
  // The others may already wait in the next generation.
  if (steps.size > 2 * header.expected) for (const [oldest] of steps.entries().take(1)) steps.delete(oldest);
}
