/** Explains the outcome of an allocation to people. */
import type { RoundAnswer } from '../../rounds/api/round.ts';
import type { AllocationGoal } from '../api/allocation.ts';

interface Summary {
  readonly goal: AllocationGoal;
  readonly awarded: number;
  readonly available: number;
  readonly total: number;
  readonly declined: number;
  readonly unproven: string | undefined;
}

export function reasonFor(summary: Summary, answers: readonly RoundAnswer[]): string {
  const { goal, awarded, available, total, declined, unproven } = summary;
  const how = goal === 'lowestCost' ? 'by lowest cost' : 'by highest bid';
  const clauses = [`Awarded ${awarded} of ${available} ${how}, for a total of ${Number(total.toPrecision(12))}`];
  if (declined > 0) clauses.push(`${declined} ${declined === 1 ? 'award was' : 'awards were'} declined`);
  if (unproven !== undefined) clauses.push(`this is not proven optimal, because ${unproven}`);
  const without = answers.filter(({ state }) => state !== 'answered' && state !== 'abstained');
  const [first] = without;
  if (first !== undefined) {
    const cause = 'cause' in first ? first.cause : 'late';
    clauses.push(`${without.length} of ${answers.length} bids are missing ('${first.agent}': ${cause})`);
  }
  return `${clauses.join('; ')}.`;
}
