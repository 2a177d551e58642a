/**
 * The nodes on which the named participants of one barrier live. Only that node may arrive in a participant's name.
 * On the wire, the locations are `homes`, and a validator's report is `barrier.witness`.
 *
 * The agreed state has no registry. So each node states what its own registry says when it opens the barrier, as a
 * proposer does for voters. Unlike a proposal, a barrier outlives the moves of its agents, and anyone may open it first.
 * So a statement that contradicts the record is a dispute, which the validators settle from their own registries.
 *
 * Invariants:
 * - The first statement about a participant sets its location. After that, only the validators change it.
 * - A change needs more than a third of the validators, so at least one of them is honest.
 * - A report counts only for a short time after the dispute that it answers, however late it is executed.
 * - An honest node does not arrive while it disputes a location (`barrier-view.ts`). So a false first statement cannot
 *   make it pass.
 * - A change also changes the barrier's nonce, which arrivals name. So no node arrives without having seen the change.
 */
import type { NodeId } from '../../../../base/identity/node-id.ts';
import { maxFaulty } from '../../../pbft/group.ts';
import type { Context } from '../../../store/declare.ts';

/** How long a report counts, in milliseconds. Nodes repeat a dispute every second, and so the validators report anew. */
const reportMs = 10_000;

/** The location that a validator has seen, and the agreed time of the dispute that it answers. */
export type LocationReport = readonly [validator: NodeId, location: string, time: number];

/** Adds a report about one participant. Returns the reports that still count, or `proved` if it has moved. */
export function addReport(
  earlier: readonly LocationReport[],
  report: LocationReport,
  recorded: string | undefined,
  { time, validators }: Pick<Context, 'time' | 'validators'>,
): readonly LocationReport[] | 'proved' {
  const [by, location] = report;
  const latest = new Map(earlier.map((one) => [one[0], one])).set(by, report);
  if (location === recorded) latest.delete(by);
  const valid = [...latest.values()].filter(([one, , since]) => since + reportMs > time && validators.includes(one));
  return valid.filter(([, one]) => one === location).length > maxFaulty(validators.length) ? 'proved' : valid;
}
