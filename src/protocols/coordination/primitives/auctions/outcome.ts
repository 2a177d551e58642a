/**
 * Decides which bid wins a sealed or English auction, and at what price.
 *
 * Second price (Vickrey, Journal of Finance 16, 1961): the winner pays max(second-highest bid, reserve), which does not
 * depend on its own bid. No bidder can therefore gain by bidding anything but its true value. Ties go to the bid that
 * is earlier in the log. That is no advantage, because the winner of a tie pays its full bid.
 */
import type { BidReceipt } from './auctions.ts';

/** A bid with a known amount. `order` is its unique position in the log. */
export interface StandingBid extends BidReceipt {
  readonly order: number;
}

export interface Sale {
  readonly winner: StandingBid;
  readonly price: number;
}

/** Sorts bids highest first, and equal bids earliest first. */
export function ranked(bids: readonly StandingBid[]): StandingBid[] {
  return [...bids].sort((a, b) => b.amount - a.amount || a.order - b.order);
}

/** Returns the sale, or undefined if no bid reaches the reserve. At second price, a sole bidder pays the reserve. */
export function decide(pricing: 'own' | 'second', reserve: number, bids: readonly StandingBid[]): Sale | undefined {
  const [winner, second] = ranked(bids);
  if (winner === undefined || winner.amount < reserve) return undefined;
  const price = pricing === 'own' ? winner.amount : Math.max(second?.amount ?? 0, reserve);
  return { winner, price };
}
