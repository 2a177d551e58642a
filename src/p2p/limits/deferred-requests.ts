/**
 * Holds a few requests of each peer that has used up its share, until it may ask again. A busy client then waits only
 * as long as it must. If its request were dropped, it would wait for its timeout, and the validator would be idle.
 */
import type { NodeId } from '../../base/identity/node-id.ts';
import { Alarm } from '../../base/runtime/alarm.ts';
import type { Clock } from '../../base/runtime/clock.ts';
import type { InboundBudget } from './inbound-budget.ts';

const maxDeferred = 128;
const maxDeferredBytes = 1 << 20;
const deferMs = 4;

interface Line {
  readonly requests: (readonly [bytes: number, run: () => void])[];
  bytes: number;
}

export class DeferredRequests {
  readonly #budget: Pick<InboundBudget, 'allows' | 'measure'>;
  readonly #clock: Clock;
  readonly #alarm: Alarm;
  readonly #lines = new Map<NodeId, Line>();

  constructor(budget: Pick<InboundBudget, 'allows' | 'measure'>, clock: Clock) {
    this.#budget = budget;
    this.#clock = clock;
    this.#alarm = new Alarm(clock, () => this.#resume());
  }

  /** Runs a request now or soon, in the order of arrival. Returns false if it is dropped. */
  serve(peer: NodeId, bytes: number, run: () => void): boolean {
    if (!this.#lines.has(peer) && this.#budget.allows(peer)) {
      this.#budget.measure(peer, run);
      return true;
    }
    const line = this.#lines.get(peer) ?? { requests: [], bytes: 0 };
    if (line.requests.length === maxDeferred || line.bytes + bytes > maxDeferredBytes) return false;
    line.requests.push([bytes, run]);
    line.bytes += bytes;
    this.#lines.set(peer, line);
    this.#alarm.setBy(this.#clock.now() + deferMs);
    return true;
  }

  stop(): void {
    this.#alarm.cancel();
    this.#lines.clear();
  }

  #resume(): void {
    for (const [peer, line] of this.#lines) {
      while (this.#lines.has(peer) && this.#budget.allows(peer)) {
        const [bytes, run] = line.requests.shift() as Line['requests'][number];
        line.bytes -= bytes;
        if (line.requests.length === 0) this.#lines.delete(peer);
        this.#budget.measure(peer, run);
      }
    }
    if (this.#lines.size > 0) this.#alarm.set(this.#clock.now() + deferMs);
  }
}
