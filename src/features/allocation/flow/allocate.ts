/**
 * `flow.allocate`, as code on top of a flow: one round for the bids, and then *passes*. A pass plans the open units in a
 * step, and calls the winners. What they decline enters the next pass.
 */

import { hash } from 'node:crypto';
import * as v from 'valibot';
import { invitationsOf } from '../../../base/access/invited.ts';
import { isQuorateError, messageOf, rootCause } from '../../../base/errors.ts';
import { awardTag, type Messaging, messaging } from '../../../base/forwarding.ts';
import { type Clock, seededRng } from '../../../base/runtime/clock.ts';
import { wire } from '../../../base/served-calls.ts';
import type { AgentId } from '../../../base/value.ts';
import { kindAbove } from '../../../work/host-lists.ts';
import { waitBehind } from '../../../work/workflows/flow/flow.ts';
import { defineVerb, servedCall } from '../../../work/workflows/flow/verb.ts';
import type { MeshFlow } from '../../../work/workflows/mesh-flow.ts';
import { needsOfMessage } from '../../messages/flow/grants.ts';
import { keepForClient } from '../../rounds/flow/served.ts';
import type { Allocation, Award } from '../api/allocation.ts';
import { bidSchema } from '../planning/bids.ts';
import { Ledger, type Reply, type Win } from '../planning/ledger.ts';
import { plan } from '../planning/plan.ts';
import { reasonFor } from '../planning/reason.ts';
import { solverFor } from '../solver/solver.ts';
import { checkAllocate, refuseOwnBid, type Tender } from './allocate-arguments.ts';

/**
 * A winner gets so many awards at a time. They share a round trip, and a winner that is full wastes few calls. Open
 * runs replay with this number, so changing it needs a patch.
 */
const batchSize = 16;

type Flow = MeshFlow & { readonly [messaging]: Messaging };

export const allocateVerb = defineVerb({
  name: 'allocate',
  returns: 'wait',
  check: checkAllocate<unknown>,
  async perform(run, tender) {
    refuseOwnBid(tender, run.agent);
    run.assertOutsideOfSteps('allocate');
    return await allocate(run.flow as Flow, run.store.clock, tender);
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
          ...wire.unchecked('lots', 'units', 'reserve', 'deadlineMs', 'sealed', 'awardMs', 'solveMs'),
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

async function allocate<Lot>(flow: Flow, clock: Clock, tender: Tender<Lot>): Promise<Allocation<Lot>> {
  const { name, bidders, lots, deadlineMs, sealed, solveMs } = tender;
  const schema = bidSchema(lots.length);
  const asked = flow.ask(name, { participants: bidders, question: lots, schema, deadlineMs, sealed });
  const round = await asked;
  const bids = round.answers.map((answer) => ({
    agent: answer.agent as AgentId,
    bid: answer.state === 'answered' ? answer.value : undefined,
  }));
  const ledger = new Ledger(tender, lots.length, bids);
  const order = drawOrder(bids.length, round.id);
  const propose = ({ lot: index, unit, bidder, price }: Win): Promise<Reply> => {
    // Awards stop when the allocation loses a `flow.race`, which marks even an ended round's wait as withdrawn.
    const withdrawal = waitBehind(asked)?.withdrawal;
    if (withdrawal !== undefined) throw withdrawal;
    const agent = bids[bidder]?.agent as AgentId;
    return callWinner(flow, tender, { lot: lots[index], index, unit, agent, price, round: round.id });
  };

  let unproven: string | undefined;
  for (;;) {
    const planned = await flow.step('plan awards', ({ signal }) =>
      plan(ledger.market(order), { solve: solverFor(clock, signal), solveMs, pause: () => clock.bulk?.next(0) }),
    );
    unproven ??= planned.unproven;
    const expected = ledger.settled + planned.wins.length;
    const winners = Map.groupBy(ledger.withUnits(planned.wins), ({ bidder }) => bidder);
    await Promise.all(Array.from(winners, ([bidder, wins]) => proposeInBatches(ledger, bidder, wins, propose)));
    if (ledger.settled === expected) return conclude(tender, round, ledger, unproven);
  }
}

/** Each round has its own order of bidders, so that equal prices do not always favour the same one. */
function drawOrder(bidders: number, round: string): number[] {
  const rng = seededRng(Number.parseInt(hash('sha256', round).slice(0, 8), 16));
  const draws = Array.from({ length: bidders }, (_, bidder) => ({ bidder, draw: rng.float() }));
  return draws.sort((a, b) => a.draw - b.draw).map(({ bidder }) => bidder);
}

async function proposeInBatches(
  ledger: Ledger,
  bidder: number,
  wins: readonly Win[],
  propose: (win: Win) => Promise<Reply>,
): Promise<void> {
  for (let from = 0; from < wins.length; from += batchSize) {
    const batch = wins.slice(from, from + batchSize).filter((win) => ledger.mayAward(win));
    if (batch.length === 0) continue;
    ledger.record(bidder, await Promise.all(batch.map(async (win) => [win, await propose(win)] as const)));
  }
}

async function callWinner(flow: Flow, { award, awardMs }: Tender<unknown>, message: Award<unknown>): Promise<Reply> {
  const kind = kindAbove(message.agent);
  const key = message.agent.slice(kind.length + 1);
  const terms = { options: { timeoutMs: awardMs }, tag: awardTag, unlessGone: true, isFinal: true } as const;
  try {
    const result = await flow[messaging]('flow.call', { kind, key, method: award, message, ...terms });
    return result === false ? { kind: 'declined' } : { kind: 'accepted', result };
  } catch (error) {
    return { kind: meaningOf(error), cause: messageOf(rootCause(error)) };
  }
}

/** Reads the error of an award: `unknown` if the winner may still have accepted. Rethrows the allocator's own errors. */
function meaningOf(error: unknown): 'declined' | 'gone' | 'unknown' {
  // A timeout or a deadlock cancels the action, which may end before the cancellation arrives.
  if (isQuorateError(error, 'TIMED_OUT') || isQuorateError(error, 'CONFLICT')) return 'unknown';
  if (!isQuorateError(error, 'HANDLER_FAILED')) throw error;
  const { cause } = error;
  const lost = isQuorateError(cause, 'NOT_FOUND') ? cause.data['reason'] : undefined;
  if (isQuorateError(cause, 'UNKNOWN_OUTCOME') || lost === 'home-forgotten') return 'unknown';
  // A link may have carried the award, and refused only its result.
  if (isQuorateError(cause) && ['too-large', 'unsupported'].includes(String(cause.data['reason']))) return 'unknown';
  return lost === 'agent-deleted' || lost === 'agent-unknown' ? 'gone' : 'declined';
}

/** Records the outcome as the round's decision, and returns it. The record omits the lots, which the round has. */
function conclude<Lot>(
  { goal, lots, units, reserve }: Tender<Lot>,
  round: Allocation['round'],
  ledger: Ledger,
  unproven: string | undefined,
): Allocation<Lot> {
  const { declined } = ledger;
  const awards = ledger.awards();
  const unawarded = ledger.unawarded();
  const total = awards.reduce((sum, { price }) => sum + price, 0);
  const counts = { awarded: awards.length, available: lots.length * units };
  const reason = reasonFor({ goal, ...counts, total, declined, unproven }, round.answers);
  const summary = { reason, total, declined, optimal: unproven === undefined };
  round.decide({
    name: 'allocate',
    options: { goal, units, ...(reserve !== undefined && { reserve }) },
    decide: () => ({ ...summary, awards: awards.map(({ result: _, ...award }) => award), unawarded }),
  });
  return {
    ...summary,
    awards: awards.map((award) => ({ lot: lots[award.index] as Lot, ...award, round: round.id })),
    unawarded: unawarded.map((unit) => ({ lot: lots[unit.index] as Lot, ...unit })),
    round,
  };
}
