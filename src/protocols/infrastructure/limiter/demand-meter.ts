/**
 * Estimates the demand on a limiter in requests per second. The estimate changes only when the change is significant.
 *
 * Arrivals are counted in 100 ms slots. A large change is accepted after 300 ms, a smaller one within two seconds.
 * Arrivals are modelled as a Poisson process, so n arrivals have a noise of √n.
 *
 * Invariants: without arrivals, the demand is 0 after two seconds. A steady rate is accurate to 10 % or to the noise of
 * two seconds, whichever is larger.
 */
export const slotMs = 100;
const fastSlots = 3;
const slots = 20;
/** The minimum number of slots needed to accept a small change. */
const leastSlowSlots = 10;
/** Smaller relative changes are ignored. */
const materialChange = 0.1;

export class DemandMeter {
  readonly #counts = new Array<number>(slots).fill(0);
  #slot: number;
  #current = 0;
  /** The number of slots since the start or the last sudden change, up to `slots`. */
  #seen = 0;
  #demand = 0;

  constructor(now: number) {
    this.#slot = Math.floor(now / slotMs);
  }

  count(requests: number): void {
    this.#current += requests;
  }

  get demand(): number {
    return this.#demand;
  }

  /** Restarts the measurement after an idle period without calls of `look`. */
  begin(now: number): void {
    this.#counts.fill(0);
    this.#slot = Math.floor(now / slotMs);
    this.#current = 0;
    this.#seen = 0;
  }

  get isIdle(): boolean {
    return this.#current === 0 && this.#demand === 0 && this.#counts.every((count) => count === 0);
  }

  /** Updates and returns the demand; call it every `slotMs`. `backlog` is queued requests, due within a second. */
  look(now: number, backlog: number): number {
    const passed = this.#advance(now);
    // After a process stall the arrival times are unknown, so keep the estimate until the next call.
    if (this.#seen === 0 || passed > fastSlots) return this.#demand;
    const fast = this.#within(fastSlots);
    const slow = this.#within(slots);
    if (this.#differs(fast, backlog, 3)) {
      this.#demand = rateOf(fast) + backlog;
      // Discard the slots from before the change.
      this.#seen = Math.min(this.#seen, fastSlots);
    } else if (this.#seen >= leastSlowSlots && this.#differs(slow, backlog, 1)) {
      this.#demand = rateOf(slow) + backlog;
    }
    return this.#demand;
  }

  #differs(seen: Counted, backlog: number, deviations: number): boolean {
    const demand = rateOf(seen) + backlog;
    if (Math.abs(demand - this.#demand) <= materialChange * this.#demand) return false;
    const expected = (this.#demand * seen.ms) / 1_000;
    const got = (demand * seen.ms) / 1_000;
    return Math.abs(got - expected) >= deviations * Math.sqrt(Math.max(got, expected));
  }

  #within(span: number): Counted {
    const covered = Math.min(span, this.#seen);
    let requests = 0;
    for (let back = 1; back <= covered; back++) requests += this.#counts[modulo(this.#slot - back)] as number;
    return { requests, ms: covered * slotMs };
  }

  #advance(now: number): number {
    const slot = Math.floor(now / slotMs);
    const passed = slot - this.#slot;
    if (passed <= 0) return 0;
    // Spread the new arrivals evenly over the elapsed slots, so that a process stall does not look like a peak.
    const over = Math.min(passed, slots);
    for (let step = 0; step < over; step++) this.#counts[modulo(slot - 1 - step)] = this.#current / over;
    this.#current = 0;
    this.#slot = slot;
    this.#seen = Math.min(slots, this.#seen + passed);
    return passed;
  }
}

interface Counted {
  readonly requests: number;
  readonly ms: number;
}

const modulo = (slot: number): number => ((slot % slots) + slots) % slots;
const rateOf = ({ requests, ms }: Counted): number => (requests * 1_000) / ms;
