/**
 * What has become of each unit of an allocation. It is a function of the bids, plans and replies in the journal, so a
 * replay rebuilds it.
 *
 * Invariant: a unit is open until a bidder has accepted it or may have, and only open units enter a plan.
 */
import type { AgentId } from '../../../base/value.ts';
import type { AcceptedAward, AllocationBid, AllocationGoal, UnawardedLot } from '../api/allocation.ts';
import { type Market, occupy, type Quote, type Room, roomOf } from './assignment.ts';

export interface Terms {
  readonly goal: AllocationGoal;
  readonly units: number;
  readonly reserve?: number | readonly number[] | undefined;
}

/** A quote that a plan has chosen for one unit. */
export interface Win extends Quote {
  readonly unit: number;
}

export type Reply =
  | { readonly kind: 'accepted'; readonly result: unknown }
  | { readonly kind: 'declined' | 'gone' | 'unknown'; readonly cause?: string };

export type Awarded = Omit<AcceptedAward, 'lot' | 'round'>;
export type Unawarded = Omit<UnawardedLot, 'lot'>;

/**
 * A bidder that declines so many whole batches in a row is awarded no more. Its bid is out of date, and each further
 * lot would cost a pass. Open runs replay with this number, so changing it needs a patch.
 */
const maxDeclinedBatches = 3;

interface Bidder {
  readonly agent: AgentId;
  readonly bid: AllocationBid | undefined;
  readonly room: Room;
  /** The lots that it has declined, each with the reason. */
  readonly declined: Map<number, string>;
  declinedBatches: number;
  /** Why it is awarded nothing more. */
  out?: string;
}

const priceOf = ({ bid }: Bidder, lot: number): number | undefined => bid?.prices?.[lot] ?? bid?.price ?? undefined;
const sentence = (text: string, cause: string | undefined): string =>
  cause === undefined ? `${text}.` : `${text}: ${cause}`;

export class Ledger {
  readonly #terms: Terms;
  readonly #bidders: readonly Bidder[];
  /** The open units of each lot. */
  readonly #open: readonly Set<number>[];
  readonly #awards: Awarded[] = [];
  readonly #unknown: Unawarded[] = [];
  declined = 0;

  constructor(terms: Terms, lots: number, bidders: readonly Pick<Bidder, 'agent' | 'bid'>[]) {
    this.#terms = terms;
    this.#open = Array.from({ length: lots }, () => new Set(Array(terms.units).keys()));
    this.#bidders = bidders.map(({ agent, bid }) => ({
      agent,
      bid,
      room: roomOf(bid?.capacity ?? Number.POSITIVE_INFINITY, bid?.budget ?? Number.POSITIVE_INFINITY),
      declined: new Map(),
      declinedBatches: 0,
    }));
  }

  /** Returns what is left to plan. `order` lists the bidders as they come between equal prices. */
  market(order: readonly number[]): Market {
    const supply = this.#open.map(({ size }) => size);
    const quotes: Quote[] = [];
    for (const [lot, units] of supply.entries()) {
      if (units === 0) continue;
      for (const bidder of order) {
        const price = priceOf(this.#bidders[bidder] as Bidder, lot);
        if (this.#meetsReserve(price, lot) && this.mayAward({ lot, bidder })) quotes.push({ lot, bidder, price });
      }
    }
    return { goal: this.#terms.goal, supply, quotes, rooms: this.#bidders.map(({ room }) => room) };
  }

  /** Gives each of a plan's quotes a different open unit of its lot. */
  withUnits(quotes: readonly Quote[]): Win[] {
    const units = this.#open.map((open) => open.values());
    return quotes.map((quote) => ({ ...quote, unit: units[quote.lot]?.next().value as number }));
  }

  mayAward({ lot, bidder }: Omit<Quote, 'price'>): boolean {
    const { out, declined } = this.#bidders[bidder] as Bidder;
    return out === undefined && !declined.has(lot);
  }

  /** Records one bidder's replies to a batch of awards. */
  record(position: number, batch: readonly (readonly [Win, Reply])[]): void {
    const bidder = this.#bidders[position] as Bidder;
    for (const [win, reply] of batch) this.#recordOne(bidder, win, reply);
    bidder.declinedBatches = batch.some(([, { kind }]) => kind === 'accepted') ? 0 : bidder.declinedBatches + 1;
    if (bidder.declinedBatches >= maxDeclinedBatches) bidder.out ??= `'${bidder.agent}' kept declining other lots.`;
  }

  #recordOne(bidder: Bidder, { lot: index, unit, price }: Win, reply: Reply): void {
    const { agent } = bidder;
    if (reply.kind === 'declined' || reply.kind === 'gone') {
      this.declined += 1;
      if (reply.kind === 'gone') bidder.out = `'${agent}' was deleted.`;
      else bidder.declined.set(index, sentence(`'${agent}' declined it`, reply.cause));
      return;
    }
    this.#open[index]?.delete(unit);
    occupy(bidder.room, price, 1);
    if (reply.kind === 'accepted') this.#awards.push({ index, unit, agent, price, result: reply.result });
    else {
      const reason = sentence(`'${agent}' may have accepted it`, reply.cause);
      this.#unknown.push({ index, unit, agent, why: 'unknown', reason });
      bidder.out = `'${agent}' did not answer an earlier award.`;
    }
  }

  /** The units that are no longer open. */
  get settled(): number {
    return this.#awards.length + this.#unknown.length;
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

  #explain(lot: number): Pick<Unawarded, 'why' | 'reason'> {
    const bidders = this.#bidders.filter((bidder) => priceOf(bidder, lot) !== undefined);
    if (bidders.length === 0) return { why: 'noBid', reason: 'Nobody bid for it.' };
    const eligible = bidders.filter((bidder) => this.#meetsReserve(priceOf(bidder, lot), lot));
    if (eligible.length === 0) return { why: 'reserve', reason: `No bid met the reserve of ${this.#reserveOf(lot)}.` };
    const reasons = [...eligible.map(({ declined }) => declined.get(lot)), ...eligible.map(({ out }) => out)];
    const reason = reasons.find((one) => one !== undefined);
    if (reason !== undefined) return { why: 'declined', reason };
    return { why: 'noRoom', reason: 'Its bidders had no capacity or budget left for it.' };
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

type Place = Pick<Awarded, 'index' | 'unit'>;
const inOrderOfLots = (a: Place, b: Place): number => a.index - b.index || a.unit - b.unit;
