/** `flow.allocate`, as code on top of a flow: a round for the bids, steps that plan, and a call for each award. */

import { hash } from 'node:crypto';
import * as v from 'valibot';
import { invitationsOf } from '../../../base/access/invited.ts';
import { planStep, sizedPlanStep } from '../../../base/forwarding.ts';
import { seededRng } from '../../../base/runtime/clock.ts';
import { wire } from '../../../base/served-calls.ts';
import type { AgentId } from '../../../base/value.ts';
import { waitBehind } from '../../../work/workflows/flow/flow.ts';
import type { FlowRun } from '../../../work/workflows/flow/flow-run.ts';
import { defineVerb, servedCall } from '../../../work/workflows/flow/verb.ts';
import { needsOfMessage } from '../../messages/flow/grants.ts';
import { keepForClient } from '../../rounds/flow/served.ts';
import { areLenient } from '../../rounds/rules/options.ts';
import { asWritten } from '../../rounds/validator/opening.ts';
import type { Allocation } from '../api/allocation.ts';
import { bidSchema } from '../planning/bids.ts';
import { Ledger, type Reply, type Win } from '../planning/ledger.ts';
import { plan } from '../planning/plan.ts';
import { type Audience, explained, reasonFor } from '../planning/reason.ts';
import { solverFor } from '../solver/solver.ts';
import { checkAllocate, refuseOwnBid, type Tender } from './allocate-arguments.ts';
import { Awarding } from './awarding.ts';
import { callWinner, type Flow } from './call-winner.ts';

export const allocateVerb = defineVerb({
  name: 'allocate',
  returns: 'wait',
  check: checkAllocate<unknown>,
  async perform(run, tender) {
    refuseOwnBid(tender, run.agent);
    run.assertOutsideOfSteps('allocate');
    return await allocate(run, tender);
  },
  served: [
    servedCall({
      type: 'allocate',
      fields: {
        name: wire.text,
        options: v.strictObject({
          bidders: v.array(wire.text),
          goal: v.any(),
          award: v.optional(wire.text, 'award'),
          ...wire.unchecked('lots', 'units', 'unitsPerBidder', 'reserve', 'deadlineMs', 'sealed', 'awardMs', 'solveMs'),
        }),
      },
      needs: ({ options: { bidders, award } }, { client }) => [
        ...invitationsOf(bidders),
        ...bidders.flatMap((bidder) => needsOfMessage(client, bidder, award)),
      ],
      names: ({ options }) => ({ agent: options.bidders }),
      async perform({ name, options }, { flow, withdrawable }) {
        const allocation = await withdrawable(flow.allocate(name, options));
        return allocation && { ...allocation, round: keepForClient(flow, allocation.round) };
      },
    }),
  ],
});

const defaultAwardMs = 86_400_000;

async function allocate<Lot>(run: FlowRun, tender: Tender<Lot>): Promise<Allocation<Lot>> {
  const flow = run.flow as Flow;
  const { clock } = run.store;
  const { name, bidders, lots, deadlineMs, sealed, solveMs } = tender;
  const schema = bidSchema(lots.length);
  const asked = flow.ask(name, { participants: bidders, question: lots, schema, deadlineMs, sealed });
  const round = await asked;
  // Any bidder may still get a unit that another declines, so none must expire before the decision.
  run.piggyback(asWritten({ kind: 'round', act: 'holds', id: round.id }));
  const bids = round.answers.map((answer) => ({
    agent: answer.agent as AgentId,
    bid: answer.state === 'answered' ? answer.value : undefined,
  }));
  const ledger = new Ledger(tender, lots.length, bids);
  const order = drawOrder(bids.length, round.id);
  const { awardMs = areLenient(round.answers) ? undefined : defaultAwardMs } = tender;
  const propose = ({ lot: index, unit, bidder, price }: Win): Promise<Reply> => {
    // Awards stop when the allocation loses a `flow.race`, which marks even an ended round's wait as withdrawn.
    const withdrawal = waitBehind(asked)?.withdrawal;
    if (withdrawal !== undefined) throw withdrawal;
    const agent = bids[bidder]?.agent as AgentId;
    return callWinner(flow, { ...tender, awardMs }, { lot: lots[index], index, unit, agent, price, round: round.id });
  };

  const step = bids.some(({ bid }) => bid?.sizes) ? sizedPlanStep : planStep;
  const awarding = new Awarding(run, ledger, {
    gathering: `gather declines of step ${(waitBehind(asked)?.call ?? 0) + 1}`,
    plan: () =>
      flow.step(step, ({ signal }) =>
        plan(ledger.market(order), { solve: solverFor(clock, signal), solveMs, pause: () => clock.bulk?.next(0) }),
      ),
    propose,
  });
  return conclude(tender, round, ledger, await awarding.complete());
}

/** Each round has its own order of bidders, so that equal prices do not always favour the same one. */
function drawOrder(bidders: number, round: string): number[] {
  const rng = seededRng(Number.parseInt(hash('sha256', round).slice(0, 8), 16));
  const draws = Array.from({ length: bidders }, (_, bidder) => ({ bidder, draw: rng.float() }));
  return draws.sort((a, b) => a.draw - b.draw).map(({ bidder }) => bidder);
}

/** Records the outcome as the round's decision, and returns it. The record omits the lots, which the round has. */
function conclude<Lot>(
  { goal, lots, units, unitsPerBidder, reserve }: Tender<Lot>,
  round: Allocation['round'],
  ledger: Ledger,
  unproven: string | undefined,
): Allocation<Lot> {
  const { declined } = ledger;
  const awards = ledger.awards();
  const unawarded = ledger.unawarded();
  const total = awards.reduce((sum, { price }) => sum + price, 0);
  const counts = { awarded: awards.length, available: lots.length * units };
  const summaryFor = (audience: Audience): Pick<Allocation, 'reason' | 'total' | 'declined' | 'optimal'> => {
    const reason = reasonFor({ goal, ...counts, total, declined, unproven }, round.answers, audience);
    return { reason, total, declined, optimal: unproven === undefined };
  };
  round.decide({
    name: 'allocate',
    options: { goal, units, ...(unitsPerBidder && { unitsPerBidder }), ...(reserve !== undefined && { reserve }) },
    decide: () => ({
      ...summaryFor('record'),
      awards: awards.map(({ result: _, ...award }) => award),
      unawarded: unawarded.map((unit) => explained(unit, 'record')),
    }),
  });
  return {
    ...summaryFor('allocator'),
    awards: awards.map((award) => ({ lot: lots[award.index] as Lot, ...award, round: round.id })),
    unawarded: unawarded.map((unit) => ({ lot: lots[unit.index] as Lot, ...explained(unit, 'allocator') })),
    round,
  };
}
