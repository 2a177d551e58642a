/**
 * Determines whether a dial answered with this node's own identity reached this node, or another process with its key.
 *
 * libp2p fails both cases with the same error. But in a self-dial, this node's listener also loses a connection during
 * the handshake, at the same moment. The address is not enough to decide, because DNS and NAT give a node addresses
 * that it does not know. A coincidence can make one dial look like a self-dial, but the next dial corrects that.
 */

import type { Clock } from '../../base/runtime/clock.ts';
import { within } from '../../base/runtime/waiting.ts';

/** How much later than the dialler the listener may fail. An estimate: both fail in the same handshake. */
const waitMs = 300;

export class SelfDials {
  readonly #clock: Clock;
  readonly #waiting = new Set<() => void>();
  #lastFailureAt = Number.NEGATIVE_INFINITY;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Resolves to true if the listener has lost a connection since `since`, or loses one shortly. */
  async explain(since: number): Promise<boolean> {
    if (this.#lastFailureAt >= since) return true;
    const failed = Promise.withResolvers<true>();
    const onFailure = (): void => failed.resolve(true);
    this.#waiting.add(onFailure);
    const hasFailed = await within(this.#clock, waitMs, failed.promise);
    this.#waiting.delete(onFailure);
    return hasFailed === true;
  }

  /** Records that the listener lost a connection in its handshake. Returns true if a dial was waiting for that. */
  inboundFailed(): boolean {
    this.#lastFailureAt = this.#clock.now();
    const waiting = [...this.#waiting];
    for (const onFailure of waiting) onFailure();
    return waiting.length > 0;
  }
}
