/** Explains the outcome of an allocation to people. */
import type { RoundAnswer } from '../../rounds/api/round.ts';
import type { AllocationGoal } from '../api/allocation.ts';
import type { Unawarded } from './ledger.ts';

interface Summary {
  readonly goal: AllocationGoal;
  readonly awarded: number;
  readonly available: number;
  readonly total: number;
  readonly declined: number;
  readonly unproven: string | undefined;
}

/** The allocating run is told the errors of bidders. The record has none, because their rivals can read it. */
export type Audience = 'allocator' | 'record';

export function explained({ cause, ...unit }: Unawarded, audience: Audience): Omit<Unawarded, 'cause'> {
  if (cause === undefined || audience === 'record') return unit;
  return { ...unit, reason: `${unit.reason.replace(/\.$/, '')}: ${cause}` };
}

function whyMissing(answer: RoundAnswer, audience: Audience): string {
  const hasThrown = answer.state === 'failed' && !('refused' in answer);
  if (hasThrown && audience === 'record') return `'${answer.agent}' has failed`;
  return `'${answer.agent}': ${'cause' in answer ? answer.cause : 'late'}`;
}

export function reasonFor(summary: Summary, answers: readonly RoundAnswer[], audience: Audience): string {
  const { goal, awarded, available, total, declined, unproven } = summary;
  const how = goal === 'lowestCost' ? 'by lowest cost' : 'by highest bid';
  const clauses = [`Awarded ${awarded} of ${available} ${how}, for a total of ${Number(total.toPrecision(12))}`];
  if (declined > 0) clauses.push(`${declined} ${declined === 1 ? 'award was' : 'awards were'} declined`);
  if (unproven !== undefined) clauses.push(`this is not proven optimal, because ${unproven}`);
  const without = answers.filter(({ state }) => state !== 'answered' && state !== 'abstained');
  const [first] = without;
  if (first !== undefined)
    clauses.push(`${without.length} of ${answers.length} bids are missing (${whyMissing(first, audience)})`);
  return `${clauses.join('; ')}.`;
}
