/** The schema of a bid. The round applies it, so a malformed bid fails its bidder alone, with the cause. */
import * as v from 'valibot';
import { custom, numberFrom } from '../../../base/checks/arguments.ts';
import type { AllocationBid } from '../api/allocation.ts';

export const price = numberFrom(0, 1e15);

const form = 'A bid is an object with prices or price, and optionally capacity and budget';
const isAmount = (given: unknown): given is number => typeof given === 'number' && given >= 0;
const budget = custom<number>((given) => (isAmount(given) ? undefined : 'must be a number from 0'));
const capacity = custom<number>((given) =>
  isAmount(given) && Math.floor(given) === given ? undefined : 'must be a whole number from 0',
);

export function bidSchema(lots: number): v.GenericSchema<unknown, AllocationBid> {
  const length = `must be an array of length ${lots}, with a price or undefined for each lot`;
  const prices = v.pipe(v.array(v.nullish(price), length), v.length(lots, length));
  const fields = {
    prices: v.nullish(prices),
    price: v.nullish(price),
    capacity: v.nullish(capacity),
    budget: v.nullish(budget),
  };
  const bid = v.pipe(
    v.strictObject(fields, form),
    v.check(
      (given) => Array.isArray(given.prices) !== (typeof given.price === 'number'),
      'A bid needs either prices or price. Return undefined to pass on all lots',
    ),
  );
  return v.config(bid, { abortEarly: true });
}
