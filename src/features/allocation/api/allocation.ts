/** An allocation collects bids in a round, plans who gets which lot, and offers each lot to its winner. */
import type { AgentId } from '../../../base/value.ts';
import type { Round, RoundOutcome } from '../../rounds/api/round.ts';

/** `lowestCost` awards as many lots as possible, at the lowest total. `highestBid` seeks the highest total. */
export type AllocationGoal = 'lowestCost' | 'highestBid';

export interface AllocateOptions<Lot = string> {
  /** Durable agents, by id or as a search has found them. The calling agent cannot be one of them. */
  readonly bidders: readonly (AgentId | { readonly id: AgentId } | { readonly agent: AgentId })[];
  /** The bidders get this list as their question. With `units`, the default is one lot: the allocation's name. */
  readonly lots?: readonly Lot[] | undefined;
  /** How many equal units there are of each lot. Each unit is priced and awarded separately. Default 1. */
  readonly units?: number | undefined;
  /** The most units of each lot that one bidder gets. With 1, they all go to different bidders. Default: no limit. */
  readonly unitsPerBidder?: number | undefined;
  readonly goal: AllocationGoal;
  /** The highest cost or the lowest bid that can win: one number for all lots, or one for each. Bidders are not told. */
  readonly reserve?: number | readonly number[] | undefined;
  /** The winners' action, which gets an `Award`. It declines by returning `false` or throwing. Default `'award'`. */
  readonly award?: string | undefined;
  /** How long to wait for bids. Default: a day. */
  readonly deadlineMs?: number | undefined;
  /** Each bidder's site keeps its bid until all are fixed, as with `sealed` of `flow.ask`. Default `false`. */
  readonly sealed?: boolean | undefined;
  /**
   * How long an award may take, including its time in the winner's queue. It is then cancelled. If it had not begun, its
   * lot goes to another bidder. If it had, or the winner's home does not say, the lot is `unknown`. Default: a day.
   */
  readonly awardMs?: number | undefined;
  /**
   * Budgets and sizes can make the best plan hard to find. The search then stops after about this long. If it ends
   * sooner, a second search has as long to confirm its plan. Default 1,000.
   */
  readonly solveMs?: number | undefined;
}

/** A bidder's answer. It has either `prices` or `price`. Prices may have fractions, and range from 0 to 10¹⁵. */
export interface AllocationBid {
  /** The price of one unit of each lot, in the order of the lots. `undefined` or `null` passes on that lot. */
  readonly prices?: readonly (number | null | undefined)[] | null | undefined;
  /** The same price for every lot. */
  readonly price?: number | null | undefined;
  /** How much of `capacity` one unit of each lot takes, such as hours. Each lot with a price needs one. Default: 1 each. */
  readonly sizes?: readonly (number | null | undefined)[] | null | undefined;
  /** The most awards that the bidder takes, or the most that their `sizes` may add up to. Default: no limit. */
  readonly capacity?: number | null | undefined;
  /** The most that the prices of its awards may add up to. Default: no limit. */
  readonly budget?: number | null | undefined;
}

/** One unit of a lot, at the price that its winner has bid. */
export interface Award<Lot = string> {
  readonly lot: Lot;
  /** The lot's position in `lots`. */
  readonly index: number;
  /** Counts the units of the lot from 0. */
  readonly unit: number;
  readonly agent: AgentId;
  readonly price: number;
  /** The id of the round in which the bid was made. */
  readonly round: string;
}

export interface AcceptedAward<Lot = string, Result = unknown> extends Award<Lot> {
  /** What the winner's action has returned. */
  readonly result: Result;
}

export interface UnawardedLot<Lot = string> extends Pick<Award<Lot>, 'lot' | 'index' | 'unit'> {
  /**
   * - `noBid`: nobody named a price.
   * - `reserve`: no price met the reserve.
   * - `noRoom`: its bidders had no capacity or budget left, or had reached `unitsPerBidder`.
   * - `declined`: a bidder declined, was gone or did not begin in time, and no other could take it.
   * - `unknown`: `agent` may have accepted it, so it was offered to nobody else.
   */
  readonly why: 'noBid' | 'reserve' | 'noRoom' | 'declined' | 'unknown';
  /** The same for people, with the cause. */
  readonly reason: string;
  readonly agent?: AgentId;
}

export interface Allocation<Lot = string, Result = unknown> extends RoundOutcome {
  /** Each unit is either here or in `unawarded`. Both are in the order of the lots. */
  readonly awards: readonly AcceptedAward<Lot, Result>[];
  readonly unawarded: readonly UnawardedLot<Lot>[];
  /** The sum of the prices in `awards`. */
  readonly total: number;
  /** How many awards were declined, or taken back before they began. */
  readonly declined: number;
  /** Whether each plan was proven the best for the lots that were then left. If not, `reason` says why. */
  readonly optimal: boolean;
  /** Has each bid, or the reason why there is none. */
  readonly round: Round<AllocationBid>;
}

export interface AllocationFlow {
  /**
   * Shares out lots to the lowest costs or the highest bids, within each bidder's capacity and budget. A bidder's function
   * `name` in `answers` gets the lots, and returns an `AllocationBid`. Each winner's action `award` then gets an `Award`.
   * If that returns `false` or throws, the lot goes to another bidder.
   *
   * @remarks
   * Accepted awards stand if this run later fails or is cancelled. After a lost `flow.race`, no further awards are sent,
   * but you do not learn of the earlier ones. So limit the time with `deadlineMs` and `awardMs` instead.
   *
   * @example
   * const { awards, unawarded } = await flow.allocate('jobs', { bidders: workers, lots: jobs, goal: 'lowestCost' });
   */
  allocate<Lot = string, Result = unknown>(
    name: string,
    options: AllocateOptions<Lot>,
  ): Promise<Allocation<Lot, Result>>;
}
