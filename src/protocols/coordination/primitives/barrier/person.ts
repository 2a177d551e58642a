/**
 * The arrival of a person. It has no lease and belongs to no node, so it stays when the person's page is closed or the
 * node that served it is lost. Naming the generation makes it idempotent.
 */
import { QuorateError } from '../../../../base/errors.ts';
import { duration } from '../../../../base/reporting/figures.ts';
import type { OrderingOptions } from '../../../store/options.ts';
import type { Store } from '../../../store/store.ts';
import { type GenerationRef, type Outcome, topicOf } from './commands.ts';
import { standingIn } from './group-client.ts';

export async function arriveAsPerson(
  { client }: Store,
  at: GenerationRef,
  as: string,
  { signal, timeoutMs }: OrderingOptions,
): Promise<Outcome> {
  const { id: name, generation } = at;
  const outcomeIn = (answer: Parameters<typeof standingIn>[0]): Outcome | undefined => {
    const standing = standingIn(answer);
    if (standing.state !== 'forgotten') return standing.state === 'over' ? standing.outcome : undefined;
    const text = `The outcome of generation ${generation} of the barrier '${name}' is no longer stored. See its status.`;
    throw new QuorateError('UNKNOWN_OUTCOME', text, { name, generation });
  };
  const afterMs = client.timeoutOf(timeoutMs);
  const timedOut = (): Error =>
    new QuorateError(
      'TIMED_OUT',
      `The barrier '${name}' did not open within ${duration(afterMs)}. '${as}' still counts as arrived. To wait on, arrive again with generation ${generation}.`,
      { name, afterMs, generation, withdrawn: false },
    );
  return (
    outcomeIn(await client.repeat({ kind: 'barrier.enter', at, as }, { signal })) ??
    client.until<Outcome>({
      topic: topicOf(name),
      read: async (over) => outcomeIn(await client.query({ kind: 'barrier.outcome', at }, { signal: over })),
      signal,
      deadline: { afterMs, error: timedOut },
    })
  );
}
