/** What health says about a group that still decides, but has nothing in reserve. Pure. */
import { type Finding, needed, warn } from '../../base/reporting/finding.ts';
import type { OrderingStatus } from '../../protocols/store/status.ts';

type Seats = Pick<
  OrderingStatus,
  'validators' | 'present' | 'quorum' | 'unheard' | 'hasShrunk' | 'staysSmall' | 'fork'
>;

/** Warns if one more failure would stop a group that once survived one. */
export function* ofMargin(seats: Seats, nameOf: (node: string) => string): Generator<Finding> {
  const { validators, present, quorum, unheard = [], hasShrunk = false, staysSmall = false, fork } = seats;
  const working = present.filter((id) => !unheard.includes(id));
  if (present.length < quorum || working.length > quorum) return;
  const names = (ids: readonly string[]): string => ids.map(nameOf).sort().join(', ');
  const risk = 'one more failure would stop all writes';
  if (validators.length > quorum) {
    const missing = names(validators.filter((id) => !working.includes(id)));
    const found = `${risk}: ${working.length} of ${validators.length} validators are there, ${needed(quorum)}`;
    // A validator that runs and casts no vote may have the only intact copy, which only its own health shows.
    const remedy =
      fork === undefined
        ? `Start these again, or repair the network to them: ${missing}. If one runs, follow the advice of its own health. Replace one only if it is lost.`
        : `Follow the advice of the finding 'votes', and do not replace ${nameOf(fork.intact)}.`;
    yield warn('margin', found, `${remedy} Until then, stop no other validator.`);
  } else if (hasShrunk && !staysSmall) {
    const loss = validators.length === 1 ? ', so one disk holds everything' : '';
    const advice =
      'Run three machines again, so that there can be three validators. If one is enough, set coordination.promoteUpTo: 1.';
    yield warn('margin', `${risk}: the validators have shrunk to ${names(validators)}${loss}`, advice);
  }
}
