/** What health says about the machines that have a group's seats, and about their options. Pure. */
import { type Finding, warn } from '../../base/reporting/finding.ts';
import type { OrderingStatus } from '../../protocols/store/status.ts';

export function* ofSeats(status: OrderingStatus, nameOf: (node: string) => string): Generator<Finding> {
  const { validators, keepAtLeast, keepingFewer, intermittent, awaited } = status;
  const names = (ids: readonly string[]): string => ids.map(nameOf).sort().join(', ');
  if (intermittent !== undefined) {
    const found = `machines that come and go hold the quorum, so writes stop while they are away: ${names(intermittent)}`;
    const advice =
      "If they are laptops, restart every node with coordination.promoteUpTo: 1. Then, while they run, use 'quorate validators remove' on each that is still a validator. Laptops that work offline should be sites. If these machines are meant to decide, set coordination.keepAtLeast: 3 on every node.";
    yield warn('seats', found, advice);
  } else if (keepingFewer !== undefined) {
    const found = `only some validators keep ${keepAtLeast} seats through stops, and these do not: ${names(keepingFewer)}`;
    const advice = `Restart those with coordination.keepAtLeast: ${keepAtLeast}. Upgrade one that does not know the option.`;
    yield warn('seats', found, advice);
  } else if (keepAtLeast !== undefined && validators.length < keepAtLeast && awaited === undefined) {
    const state = validators.length === 1 ? 'one disk holds everything' : `there are ${validators.length}`;
    const found = `coordination.keepAtLeast asks for ${keepAtLeast} validators, but ${state}: ${names(validators)}`;
    yield warn('seats', found, `Run ${keepAtLeast} machines at the same time, until all are validators.`);
  }
}
