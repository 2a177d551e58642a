/**
 * Finds the best assignment in a market. With capacities alone, that is a transportation problem, whose linear program
 * has a solution in whole numbers. Budgets make it a generalized assignment problem, which is NP-hard.
 *
 * The search starts from a greedy assignment, so there is a plan however early the solver stops. What the solver
 * returns passes through `Assignment`, so its tolerances cannot exceed a budget.
 */

import type { Program, Solve } from '../solver/program.ts';
import { Assignment, type Market, type Quote, type Room, unitsThatFit } from './assignment.ts';

export interface Plan {
  /** One for each unit that is assigned. */
  readonly wins: readonly Quote[];
  /** Why the plan is not proven optimal. */
  readonly unproven?: string | undefined;
}

interface Solver {
  readonly solve: Solve;
  /** The time for searches in whole numbers. */
  readonly solveMs: number;
  /** Lets the event loop run between two passes over the quotes. */
  readonly pause?: () => Promise<void> | undefined;
}

interface Search {
  readonly best: Assignment;
  readonly unproven?: string | undefined;
}

/**
 * How long the solver of `flow.allocate` works on one linear program. After that, the plan is not `optimal`.
 * @limit Workflows
 */
const maxLinearMs = 60_000;
/** A value this close to a whole number counts as one. */
const tolerance = 1e-6;
/** The solver's tolerances are absolute, so a typical price and each budget are scaled to this size. */
const typicalSize = 1_000;
/** The solver takes costs from 10²⁰ for infinite. */
const largestCost = 1e15;

export async function plan(given: Market, solver: Solver): Promise<Plan> {
  await solver.pause?.();
  const market = tightened(given);
  await solver.pause?.();
  const greedy = new Assignment(market);
  const { best, unproven } = hasBestPrices(market, greedy) ? { best: greedy } : await optimize(market, greedy, solver);
  await solver.pause?.();
  best.spread();
  const wins: Quote[] = [];
  for (const [at, quote] of market.quotes.entries())
    for (let left = best.units[at] as number; left > 0; left--) wins.push(quote);
  return { wins, unproven };
}

/** Keeps the quotes that can win, the best first, and lowers each supply and capacity to what those can use. */
function tightened({ goal, supply, rooms, quotes: all }: Market): Market {
  const sign = goal === 'lowestCost' ? 1 : -1;
  const quotes = all
    .filter(({ lot, bidder, price }) => supply[lot] !== 0 && unitsThatFit(rooms[bidder] as Room, price) > 0)
    .sort((a, b) => sign * (a.price - b.price))
    // The copies lie in memory in their new order, which makes each later pass several times quicker.
    .map(({ lot, bidder, price }) => ({ lot, bidder, price }));
  const wanted = supply.map(() => 0);
  const cheapest = rooms.map(() => Number.POSITIVE_INFINITY);
  for (const { lot, bidder, price } of quotes) {
    wanted[lot] = supply[lot] as number;
    cheapest[bidder] = Math.min(cheapest[bidder] as number, price);
  }
  const usable = (room: Room, price: number): number => (Number.isFinite(price) ? unitsThatFit(room, price) : 0);
  return {
    goal,
    quotes,
    supply: wanted,
    rooms: rooms.map((room, at) => ({ ...room, capacity: usable(room, cheapest[at] as number) })),
  };
}

const sum = (numbers: readonly number[]): number => numbers.reduce((total, one) => total + one, 0);

/** Nothing beats an assignment that gives every unit its best price, so that needs no solver. */
function hasBestPrices({ supply, quotes }: Market, { units, count }: Assignment): boolean {
  const best: number[] = [];
  for (const { lot, price } of quotes) best[lot] ??= price;
  return count === sum(supply) && quotes.every(({ lot, price }, at) => units[at] === 0 || price === best[lot]);
}

/** Maximizes the units assigned, and then minimizes their cost. One combined objective would round the prices away. */
async function optimize(market: Market, greedy: Assignment, solver: Solver): Promise<Search> {
  const { goal, quotes, rooms, supply } = market;
  const costs = costsOf(market);
  await solver.pause?.();
  if (goal === 'highestBid') return improve(market, greedy, programOf(market, costs, 0), solver);
  const mostUnits = Math.min(sum(supply), sum(rooms.map(({ capacity }) => capacity)));
  if (greedy.count === mostUnits) return improve(market, greedy, programOf(market, costs, mostUnits), solver);
  const half = { ...solver, solveMs: solver.solveMs / 2 };
  const most = await improve(market, greedy, programOf(market, new Float64Array(quotes.length).fill(-1), 0), half);
  const cheapest = await improve(market, most.best, programOf(market, costs, most.best.count), half);
  return { best: cheapest.best, unproven: most.unproven ?? cheapest.unproven };
}

/** Solves the linear relaxation first. That is much quicker, often enough, and otherwise a good start when rounded. */
async function improve(market: Market, start: Assignment, program: Program, solver: Solver): Promise<Search> {
  const { solve, solveMs } = solver;
  let best = start;
  const attempts = [() => solve(program, maxLinearMs), () => solve({ ...program, incumbent: best.units }, solveMs)];
  for (const attempt of attempts) {
    const { values, unproven } = await attempt();
    const rounded = values?.map((value) => Math.floor(value + tolerance));
    const found = new Assignment(market, rounded);
    if (found.isBetterThan(best)) best = found;
    const isKept = values?.every((value, at) => value - tolerance <= (found.units[at] as number));
    if (isKept || unproven !== undefined) return { best, unproven };
  }
  return { best, unproven: "the solver's plan exceeded a budget by a rounding error" };
}

function costsOf({ goal, quotes }: Market): Float64Array {
  const prices = quotes.map(({ price }) => price);
  const positive = new Float64Array(prices.filter((price) => price > 0)).sort();
  // A low quantile, because bidders name huge costs for the lots that they do not want, and those may be most.
  const typical = positive[Math.floor(positive.length / 64)] ?? 1;
  const unit = Math.max(typical / typicalSize, (positive.at(-1) ?? 1) / largestCost, Number.MIN_VALUE);
  return new Float64Array(prices).map((price) => (goal === 'lowestCost' ? price : -price) / unit);
}

/** Builds the linear program: a column for each quote, and rows for supplies, capacities, budgets and the least count. */
function programOf({ supply, rooms, quotes }: Market, costs: Float64Array, leastCount: number): Program {
  const capacities = rooms.map(({ capacity }) => capacity);
  const rowUpper = Float64Array.from([...supply, ...capacities, ...rooms.map(() => typicalSize), sum(supply)]);
  const rowLower = new Float64Array(rowUpper.length).fill(Number.NEGATIVE_INFINITY);
  // A row with every column slows the simplex method, and the supplies can say the same if all are used.
  const usesAll = leastCount === sum(supply);
  const countRow = usesAll || leastCount === 0 ? undefined : rowUpper.length - 1;
  if (usesAll) rowLower.set(supply);
  if (countRow !== undefined) rowLower[countRow] = leastCount;

  const starts = [0];
  const indices: number[] = [];
  const values: number[] = [];
  const put = (row: number, value: number): void => {
    indices.push(row);
    values.push(value);
  };
  for (const { lot, bidder, price } of quotes) {
    const part = price / (rooms[bidder] as Room).budget;
    put(lot, 1);
    put(supply.length + bidder, 1);
    if (part > 0) put(supply.length + rooms.length + bidder, part * typicalSize);
    if (countRow !== undefined) put(countRow, 1);
    starts.push(indices.length);
  }
  const matrix = { starts: new Int32Array(starts), indices: new Int32Array(indices), values: new Float64Array(values) };
  return { costs, upper: new Float64Array(quotes.map(({ lot }) => supply[lot] as number)), rowLower, rowUpper, matrix };
}
