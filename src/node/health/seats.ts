/** What health says about the machines that have a group's seats, and about their options. Pure. */
import { type Finding, warn } from '../../base/reporting/finding.ts';
import { fewest } from '../../protocols/store/group/seats.ts';
import type { OrderingStatus } from '../../protocols/store/status.ts';

const ifChosen = 'If these machines are meant to decide, set coordination.keepAtLeast: 3 on every node.';

export function* ofSeats(status: OrderingStatus, nameOf: (node: string) => string): Generator<Finding> {
  const { validators, keepAtLeast, keepingFewer, intermittent, awaited } = status;
  const names = (ids: readonly string[]): string => ids.map(nameOf).sort().join(', ');
  if (intermittent !== undefined && validators.length < fewest) {
    const found = `one disk holds everything, because machines that come and go get no seat: ${names(intermittent)}`;
    yield warn('seats', found, `If one disk is enough, set coordination.promoteUpTo: 1. ${ifChosen}`);
  } else if (intermittent !== undefined) {
    const found = `machines that come and go hold the quorum, so writes stop while they are away: ${names(intermittent)}`;
    const advice = `If they are laptops, restart every node with coordination.promoteUpTo: 1. Then, while they run, use 'quorate validators remove' on each that is still a validator. Laptops that work offline should be sites. ${ifChosen}`;
    yield warn('seats', found, advice);
  } else if (keepingFewer !== undefined) {
    const most = keepAtLeast ?? fewest;
    const found = `only some validators keep ${most} seats through stops, and these do not: ${names(keepingFewer)}`;
    yield warn('seats', found, `Give all the same coordination.keepAtLeast. Until then, ${most} holds.`);
  } else if (keepAtLeast !== undefined && validators.length < keepAtLeast && awaited === undefined) {
    const state = validators.length === 1 ? 'one disk holds everything' : `there are ${validators.length}`;
    const found = `coordination.keepAtLeast asks for ${keepAtLeast} validators, but ${state}: ${names(validators)}`;
    yield warn('seats', found, `Run ${keepAtLeast} machines at the same time, until all are validators.`);
  }
}
