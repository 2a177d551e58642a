/**
 * Serves the requests of peers so that each gets its share at once, and no time goes unused.
 *
 * Intuition: a peer that has used up its share is served in spare time, which is a short slice of each turn of the
 * event loop. All other work is done between two slices, so it waits for one slice at most. Requests that do not fit
 * wait in a queue. A peer that overflows its queue is flooding, and gets only its share until the queue is empty.
 */
import type { NodeId } from '../../base/identity/node-id.ts';
import { Alarm } from '../../base/runtime/alarm.ts';
import type { Clock } from '../../base/runtime/clock.ts';
import { turnBudget } from '../../base/runtime/slices.ts';
import type { InboundBudget } from './inbound-budget.ts';

/**
 * Requests of one node that wait at a busy validator, such as a read for each of its agents. Further ones are
 * dropped, and sent again until their `timeoutMs`.
 * @limit Nodes
 */
const maxDeferred = 2_048;
/**
 * The total size of one node's requests that wait at a busy validator. To add many tasks, pass a list to one `add`.
 * @limit Nodes
 */
const maxDeferredBytes = 1 << 20;
const deferMs = 4;

export type RequestHandler = (peer: NodeId, request: Uint8Array) => void;

interface PeerQueue {
  readonly requests: (readonly [request: Uint8Array, run: RequestHandler])[];
  bytes: number;
  hasOverflowed: boolean;
}

export class DeferredRequests {
  readonly #budget: InboundBudget;
  readonly #clock: Clock;
  readonly #defer: (run: () => void) => void;
  readonly #alarm: Alarm;
  readonly #queues = new Map<NodeId, PeerQueue>();
  /** When the slice of this turn began. */
  #sliceAt: number | undefined;

  /** `defer` runs a function after the current turn of the event loop. */
  constructor(budget: InboundBudget, clock: Clock, defer = (run: () => void): void => void setImmediate(run)) {
    this.#budget = budget;
    this.#clock = clock;
    this.#defer = defer;
    this.#alarm = new Alarm(clock, () => this.#resume());
  }

  /** Runs a request now or soon, in the order of arrival. Returns false if it is dropped. */
  serve(peer: NodeId, request: Uint8Array, run: RequestHandler): boolean {
    if (!this.#queues.has(peer) && this.allows(peer)) {
      this.#budget.measure(peer, () => run(peer, request));
      return true;
    }
    const queue = this.#queues.get(peer) ?? { requests: [], bytes: 0, hasOverflowed: false };
    if (queue.requests.length === maxDeferred || queue.bytes + request.length > maxDeferredBytes) {
      queue.hasOverflowed = true;
      return false;
    }
    // A copy, because a view would keep all that arrived with it in memory.
    queue.requests.push([new Uint8Array(request), run]);
    queue.bytes += request.length;
    this.#queues.set(peer, queue);
    this.#alarm.setBy(this.#clock.now() + deferMs);
    return true;
  }

  /** Returns whether work for the peer may begin now. Work that cannot wait may ask for a longer slice. */
  allows(peer: NodeId, withinMs: number = turnBudget.spareMs): boolean {
    if (this.#budget.allows(peer)) return true;
    if (this.#queues.get(peer)?.hasOverflowed === true || !this.#budget.hasSpareTime()) return false;
    const now = this.#clock.now();
    if (this.#sliceAt !== undefined) return now < this.#sliceAt + withinMs;
    this.#sliceAt = now;
    this.#defer(() => {
      this.#sliceAt = undefined;
      this.#resume();
    });
    return true;
  }

  stop(): void {
    this.#alarm.cancel();
    this.#queues.clear();
  }

  /** A peer that is served moves to the end of the map, so the peers take turns. */
  #resume(): void {
    for (const [peer, queue] of this.#queues) {
      if (!this.allows(peer)) continue;
      const [request, run] = queue.requests.shift() as PeerQueue['requests'][number];
      queue.bytes -= request.length;
      this.#queues.delete(peer);
      if (queue.requests.length > 0) this.#queues.set(peer, queue);
      this.#budget.measure(peer, () => run(peer, request));
    }
    this.#alarm.set(this.#queues.size > 0 ? this.#clock.now() + deferMs : Number.POSITIVE_INFINITY);
  }
}
