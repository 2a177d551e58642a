/** A market, and an assignment of its units that never exceeds a supply, capacity or budget. */
import type { AllocationGoal } from '../api/allocation.ts';

/** `lot` and `bidder` are positions in the market's lists. */
export interface Quote {
  readonly lot: number;
  readonly bidder: number;
  readonly price: number;
}

/** What a bidder can still take. `capacity` and `budget` may be infinite. */
export interface Room {
  capacity: number;
  budget: number;
  /** The units that it already has. */
  held: number;
}

export interface Market {
  readonly goal: AllocationGoal;
  /** The units of each lot. */
  readonly supply: readonly number[];
  readonly rooms: readonly Readonly<Room>[];
  /** Between equal prices, the earlier quote comes first. */
  readonly quotes: readonly Quote[];
}

/** In floating point, 0.1 + 0.2 exceeds 0.3. A budget allows for that much, and no more. */
const roundingSlack = 1e-13;

export const roomOf = (capacity: number, budget: number): Room => ({
  capacity,
  budget: budget * (1 + roundingSlack),
  held: 0,
});

/** Returns how many units at this price fit into a room. */
export const unitsThatFit = ({ capacity, budget }: Readonly<Room>, price: number): number =>
  price === 0 ? capacity : Math.min(capacity, Math.floor(budget / price));

/** Charges units at a price to a bidder's capacity and budget. Negative `units` are given back. */
export function occupy(room: Room, price: number, units: number): void {
  room.capacity -= units;
  room.budget -= price * units;
  room.held += units;
}

export class Assignment {
  /** The units that each quote wins. */
  readonly units: Float64Array;
  readonly #market: Market;
  readonly #supply: number[];
  readonly #rooms: Room[];
  count = 0;
  total = 0;

  /** Takes as much of `wanted` as fits, and then whatever else fits, both in the order of the quotes. */
  constructor(market: Market, wanted?: Float64Array) {
    this.#market = market;
    this.#supply = [...market.supply];
    this.#rooms = market.rooms.map((room) => ({ ...room }));
    this.units = new Float64Array(market.quotes.length);
    if (wanted !== undefined) this.#fill(wanted);
    this.#fill();
  }

  isBetterThan(other: Assignment): boolean {
    if (this.#market.goal === 'highestBid') return this.total > other.total;
    return this.count === other.count ? this.total < other.total : this.count > other.count;
  }

  /**
   * Moves units until none could go at the same price to a bidder with room that has at least two fewer. Each move
   * lowers the sum of the squared loads, so this ends.
   */
  spread(): void {
    const ties = this.#ties();
    for (let hasMoved = true; hasMoved; ) {
      hasMoved = false;
      for (const tie of ties) while (this.#moveWithin(tie)) hasMoved = true;
    }
    // In a plan that is not optimal, the moves may have made room.
    this.#fill();
  }

  /** Returns the groups of quotes with the same lot and price, of which one has won. */
  #ties(): number[][] {
    const { quotes, supply } = this.#market;
    const byLot = supply.map(() => new Map<number, number[]>());
    for (const [at, { lot, price }] of quotes.entries()) if (this.units[at] !== 0) byLot[lot]?.set(price, []);
    for (const [at, { lot, price }] of quotes.entries()) byLot[lot]?.get(price)?.push(at);
    return byLot.flatMap((byPrice) => [...byPrice.values()]);
  }

  #moveWithin(tie: readonly number[]): boolean {
    let from = { at: -1, held: 0 };
    let to = { at: -1, held: Number.POSITIVE_INFINITY };
    for (const at of tie) {
      const { bidder, price } = this.#market.quotes[at] as Quote;
      const room = this.#rooms[bidder] as Room;
      if (room.held > from.held && this.units[at] !== 0) from = { at, held: room.held };
      if (room.held < to.held && unitsThatFit(room, price) > 0) to = { at, held: room.held };
    }
    if (from.held - to.held < 2) return false;
    this.#add(from.at, -1);
    this.#add(to.at, 1);
    return true;
  }

  #fill(most?: Float64Array): void {
    for (const [at, { lot, bidder, price }] of this.#market.quotes.entries()) {
      const left = this.#supply[lot] as number;
      const units = Math.min(left, most?.[at] ?? left, unitsThatFit(this.#rooms[bidder] as Room, price));
      if (units > 0) this.#add(at, units);
    }
  }

  #add(at: number, units: number): void {
    const { lot, bidder, price } = this.#market.quotes[at] as Quote;
    (this.units[at] as number) += units;
    (this.#supply[lot] as number) -= units;
    occupy(this.#rooms[bidder] as Room, price, units);
    this.count += units;
    this.total += price * units;
  }
}
