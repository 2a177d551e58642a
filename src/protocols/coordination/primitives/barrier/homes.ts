/**
 * The nodes on which the named participants of one barrier live. Only a participant's home may arrive in its name.
 *
 * The agreed state has no registry. So each node states what its own registry says when it opens the barrier, as a
 * proposer does for voters. Unlike a proposal, a barrier outlives the moves of its agents, and anyone may open it first.
 * So a statement that contradicts the record is a dispute, which the validators settle from their own registries.
 *
 * Invariants:
 * - The first statement about a participant sets its home. After that, only the validators change it.
 * - A change needs more than a third of the validators, so at least one of them is honest.
 * - A report counts only for a short time after the dispute that it answers, however late it is executed.
 * - An honest node does not arrive while it disputes a home (`known-barrier.ts`). So a false first statement cannot
 *   make it pass.
 * - A change also changes the barrier's nonce, which arrivals name. So no node arrives without having seen the change.
 */
import type { NodeId } from '../../../../base/identity/node-id.ts';
import { maxFaulty } from '../../../pbft/quorum.ts';
import type { Context } from '../../machine/context.ts';
import { tagOf } from './commands.ts';

/** How long a report counts, in milliseconds. Nodes repeat a dispute every second, and so the validators report anew. */
const reportMs = 10_000;

/** The home that a validator has seen, and the agreed time of the dispute that it answers. */
type Report = readonly [home: string, time: number];

export class Homes {
  /** The tag of each participant's node. A name that no node knows as an agent has none. */
  readonly recorded = new Map<string, string>();
  /** By participant and validator: the other home that the validator has seen. */
  readonly witnessed = new Map<string, Map<string, Report>>();

  admits(agent: string, node: NodeId): boolean {
    const home = this.recorded.get(agent);
    return home === undefined || home === tagOf(node);
  }

  /** Notes what a validator has seen. Returns true if enough validators agree to change the home. */
  witness(agent: string, by: NodeId, report: Report, { time, validators }: Context): boolean {
    const [home] = report;
    const seen = new Map(this.witnessed.get(agent)).set(by, report);
    if (home === this.recorded.get(agent)) seen.delete(by);
    for (const [one, [, since]] of seen) {
      if (since + reportMs <= time || !validators.includes(one as NodeId)) seen.delete(one);
    }
    const isProved = [...seen.values()].filter(([one]) => one === home).length > maxFaulty(validators.length);
    if (isProved || seen.size === 0) this.witnessed.delete(agent);
    else this.witnessed.set(agent, seen);
    return isProved;
  }
}
