/** What health says about a group that still decides, but has nothing in reserve. Pure. */
import { type Finding, needed, warn } from '../../base/reporting/finding.ts';
import type { OrderingStatus } from '../../protocols/store/status.ts';

type Seats = Pick<OrderingStatus, 'validators' | 'present' | 'quorum' | 'unheard' | 'hasShrunk'>;

/** Warns if one more failure would stop a group that once survived one. */
export function* ofMargin(seats: Seats, nameOf: (node: string) => string): Generator<Finding> {
  const { validators, present, quorum, unheard = [], hasShrunk = false } = seats;
  const working = present.filter((id) => !unheard.includes(id));
  if (present.length < quorum || working.length > quorum) return;
  const names = (ids: readonly string[]): string => ids.map(nameOf).sort().join(', ');
  const risk = 'one more failure would stop all writes';
  if (validators.length > quorum) {
    const missing = names(validators.filter((id) => !working.includes(id)));
    const found = `${risk}: ${working.length} of ${validators.length} validators are there, ${needed(quorum)}`;
    const advice = `Start these again, repair the network to them, or replace them: ${missing}. Until then, stop no other validator.`;
    yield warn('margin', found, advice);
  } else if (hasShrunk) {
    const advice = 'Run three machines again, so that there can be three validators.';
    yield warn('margin', `${risk}: the validators have shrunk to ${names(validators)}`, advice);
  }
}
