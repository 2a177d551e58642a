/**
 * What has become of each unit of an allocation. It is a function of the bids, plans and replies in the journal, so a
 * replay rebuilds it.
 *
 * Invariant: only open units enter a plan. A planned unit is open again only once its winner can no longer accept it.
 */
import type { AgentId } from '../../../base/value.ts';
import type { AcceptedAward, AllocationBid, AllocationGoal, UnawardedLot } from '../api/allocation.ts';
import { type Market, occupy, type Quote, type Room, roomOf, unitsThatFit } from './assignment.ts';
import { priceIn } from './bids.ts';

export interface Terms {
  readonly goal: AllocationGoal;
  readonly units: number;
  readonly unitsPerBidder?: number | undefined;
  readonly reserve?: number | readonly number[] | undefined;
}

/** A quote that a plan has chosen for one unit. */
export interface Win extends Quote {
  readonly unit: number;
}

export type Reply =
  | { readonly kind: 'accepted'; readonly result: unknown }
  | { readonly kind: 'declined' | 'unbegun' | 'gone' | 'unknown'; readonly cause?: string };

export type Awarded = Omit<AcceptedAward, 'lot' | 'round'>;
/** `cause` is the bidder's own error, which only the allocating run may see. */
export type Unawarded = Omit<UnawardedLot, 'lot'> & { readonly cause?: string | undefined };
type Explanation = Pick<Unawarded, 'reason' | 'cause'>;

/**
 * A winner gets so many awards at a time. They share a round trip, and a winner that is full wastes few calls. Open
 * runs replay with this number, so changing it needs a patch.
 */
export const batchSize = 16;
/**
 * A bidder that declines so many whole batches in a row is awarded no more. Its bid is out of date, and each further
 * lot would cost a plan. Open runs replay with this number, so changing it needs a patch.
 */
const maxDeclinedBatches = 3;

interface Bidder {
  readonly agent: AgentId;
  readonly bid: AllocationBid | undefined;
  /** The awards that it has accepted, may have accepted, or has yet to answer. */
  readonly wins: Set<Win>;
  /** The lots that it has declined, each with the reason. */
  readonly declined: Map<number, Explanation>;
  /** The awards and the batches that it has declined since it last accepted one. */
  streak: { awards: number; batches: number };
  /** Set once an award has not begun in time. */
  late?: string;
  /** Why it is awarded nothing more. */
  out?: string;
}

const priceOf = ({ bid }: Bidder, lot: number): number | undefined => priceIn(bid, lot);
const wholeRoomOf = ({ bid }: Bidder): Room =>
  roomOf(bid?.capacity ?? Number.POSITIVE_INFINITY, bid?.budget ?? Number.POSITIVE_INFINITY);

export class Ledger {
  readonly #terms: Terms;
  readonly #bidders: readonly Bidder[];
  /** The open units of each lot. */
  readonly #open: readonly Set<number>[];
  readonly #awards: Awarded[] = [];
  readonly #unknown: Unawarded[] = [];
  declined = 0;
  /** Set once plans are made while awards are out. Until then, bidders drop out by the rules that 0.4.0 replays. */
  isRolling = false;

  constructor(terms: Terms, lots: number, bidders: readonly Pick<Bidder, 'agent' | 'bid'>[]) {
    this.#terms = terms;
    this.#open = Array.from({ length: lots }, () => new Set(Array(terms.units).keys()));
    this.#bidders = bidders.map(({ agent, bid }) => ({
      agent,
      bid,
      wins: new Set(),
      declined: new Map(),
      streak: { awards: 0, batches: 0 },
    }));
  }

  /** Returns what is left to plan. `order` lists the bidders as they come between equal prices. */
  market(order: readonly number[]): Market {
    const supply = this.#open.map(({ size }) => size);
    const { goal, unitsPerBidder } = this.#terms;
    const held = this.#bidders.map(({ wins }) => Map.groupBy(wins, ({ lot }) => lot));
    const quotes: Quote[] = [];
    for (const [lot, units] of supply.entries()) {
      if (units === 0) continue;
      for (const bidder of order) {
        const { bid, late } = this.#bidders[bidder] as Bidder;
        const price = priceIn(bid, lot);
        if (!this.#meetsReserve(price, lot) || !this.mayAward({ lot, bidder }) || late !== undefined) continue;
        const most = unitsPerBidder && unitsPerBidder - (held[bidder]?.get(lot)?.length ?? 0);
        quotes.push({ lot, bidder, price, size: bid?.sizes?.[lot] ?? undefined, most });
      }
    }
    return { goal, supply, quotes, rooms: this.#bidders.map(roomLeftTo) };
  }

  /** Gives each of a plan's quotes the first open unit of its lot. A plan that a rerun reuses may find none. */
  reserve(quotes: readonly Quote[]): Win[] {
    const units = this.#open.map((open) => [...open].sort((a, b) => b - a));
    return quotes.flatMap((quote) => {
      const unit = units[quote.lot]?.pop();
      if (unit === undefined) return [];
      const win = { ...quote, unit };
      this.#open[win.lot]?.delete(unit);
      this.#bidders[win.bidder]?.wins.add(win);
      return win;
    });
  }

  release(win: Win): void {
    this.#open[win.lot]?.add(win.unit);
    this.#bidders[win.bidder]?.wins.delete(win);
  }

  mayAward({ lot, bidder }: Pick<Quote, 'lot' | 'bidder'>): boolean {
    const { out, late, declined } = this.#bidders[bidder] as Bidder;
    return out === undefined && !declined.has(lot) && !(this.isRolling && late !== undefined);
  }

  /** Records a winner's reply, and returns what its unit is now. */
  record(win: Win, reply: Reply): 'open' | 'settled' {
    const { lot: index, unit, price } = win;
    const bidder = this.#bidders[win.bidder] as Bidder;
    const { agent } = bidder;
    switch (reply.kind) {
      case 'accepted':
        this.#awards.push({ index, unit, agent, price, result: reply.result });
        return 'settled';
      case 'unknown': {
        const reason = `'${agent}' may have accepted it.`;
        this.#unknown.push({ index, unit, agent, why: 'unknown', reason, cause: reply.cause });
        bidder.out = `'${agent}' did not answer an earlier award.`;
        return 'settled';
      }
      case 'gone':
        bidder.out = `'${agent}' was deleted.`;
        break;
      case 'unbegun':
        bidder.late = `'${agent}' did not begin an award in time.`;
        bidder.declined.set(index, { reason: bidder.late });
        break;
      case 'declined':
        bidder.declined.set(index, { reason: `'${agent}' declined it.`, cause: reply.cause });
    }
    this.declined += 1;
    this.release(win);
    return 'open';
  }

  /** Drops the winner of a batch if it keeps declining. */
  endBatch(batch: readonly Win[], replies: readonly Reply[]): void {
    const first = batch[0] as Win;
    const bidder = this.#bidders[first.bidder] as Bidder;
    const { awards, batches } = bidder.streak;
    const hasAccepted = replies.some(({ kind }) => kind === 'accepted');
    bidder.streak = hasAccepted ? { awards: 0, batches: 0 } : { awards: awards + batch.length, batches: batches + 1 };
    // Units that come back one by one make small batches, which say less about a bidder than full ones.
    const fullBatch = this.isRolling ? Math.min(batchSize, unitsThatFit(wholeRoomOf(bidder), first)) : 1;
    if (Math.min(bidder.streak.batches, bidder.streak.awards / fullBatch) >= maxDeclinedBatches)
      bidder.out ??= `'${bidder.agent}' kept declining other lots.`;
  }

  awards(): Awarded[] {
    return this.#awards.toSorted(inOrderOfLots);
  }

  unawarded(): Unawarded[] {
    const open = this.#open.flatMap((units, index) => {
      if (units.size === 0) return [];
      const explanation = this.#explain(index);
      return Array.from(units, (unit) => ({ index, unit, ...explanation }));
    });
    return [...open, ...this.#unknown].sort(inOrderOfLots);
  }

  #explain(lot: number): Pick<Unawarded, 'why'> & Explanation {
    const bidders = this.#bidders.filter((bidder) => priceOf(bidder, lot) !== undefined);
    if (bidders.length === 0) return { why: 'noBid', reason: 'Nobody bid for it.' };
    const eligible = bidders.filter((bidder) => this.#meetsReserve(priceOf(bidder, lot), lot));
    if (eligible.length === 0) return { why: 'reserve', reason: `No bid met the reserve of ${this.#reserveOf(lot)}.` };
    const refusal = eligible.map(({ declined }) => declined.get(lot)).find((one) => one !== undefined);
    if (refusal !== undefined) return { why: 'declined', ...refusal };
    const reason = eligible.map(({ out, late }) => out ?? late).find((one) => one !== undefined);
    if (reason !== undefined) return { why: 'declined', reason };
    const orLimit = this.#terms.unitsPerBidder === undefined ? '' : ', or had reached unitsPerBidder';
    return { why: 'noRoom', reason: `Its bidders had no capacity or budget left for it${orLimit}.` };
  }

  #reserveOf(lot: number): number | undefined {
    const { reserve } = this.#terms;
    return typeof reserve === 'object' ? reserve[lot] : reserve;
  }

  #meetsReserve(price: number | undefined, lot: number): price is number {
    if (price === undefined) return false;
    const reserve = this.#reserveOf(lot) ?? price;
    return this.#terms.goal === 'lowestCost' ? price <= reserve : price >= reserve;
  }
}

function roomLeftTo(bidder: Bidder): Room {
  const room = wholeRoomOf(bidder);
  for (const win of bidder.wins) occupy(room, win, 1);
  return room;
}

type Place = Pick<Awarded, 'index' | 'unit'>;
const inOrderOfLots = (a: Place, b: Place): number => a.index - b.index || a.unit - b.unit;
