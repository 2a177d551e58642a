/**
 * Tracks the lease of a lock that a node holds for this process, using this process's own clocks. This is needed
 * because a frozen node neither renews the lock nor reports its loss.
 */

import { setTimeout as pause } from 'node:timers/promises';
import { ignoring, warnUnless } from '../base/catching.ts';
import { isQuorateError } from '../base/errors.ts';
import type { ControlClient } from '../control/client.ts';

/**
 * A deadline on two clocks, of which the earlier counts. The monotonic clock stops while the machine is suspended, and
 * the wall clock can be changed.
 */
interface Deadline {
  readonly steady: number;
  readonly wall: number;
}

const leftMs = ({ steady, wall }: Deadline): number => Math.min(steady - performance.now(), wall - Date.now());

/** The pause between two polls of the node is the remaining time divided by this number. */
const questions = 4;
const shortestPauseMs = 20;

export class NodeLease {
  readonly #client: ControlClient;
  readonly #lock: { readonly name: string; readonly token: number };
  #until: Deadline = { steady: 0, wall: 0 };
  #isAsking = false;

  private constructor(client: ControlClient, lock: { readonly name: string; readonly token: number }) {
    this.#client = client;
    this.#lock = lock;
  }

  /** Resolves once the node has reported how long the lease lasts. Rejects if the request fails. */
  static async of(client: ControlClient, lock: { readonly name: string; readonly token: number }): Promise<NodeLease> {
    const lease = new NodeLease(client, lock);
    await lease.#ask();
    return lease;
  }

  /** Resolves when the lease may have expired, or when `signal` aborts. */
  async ended(signal: AbortSignal): Promise<void> {
    for (let left = leftMs(this.#until); left > 0 && !signal.aborted; left = leftMs(this.#until)) {
      // If the node has lost the lock, it also fails the request that acquired it.
      if (!this.#isAsking) this.#ask().catch(warnUnless('asking for the lease', isQuorateError));
      const waitMs = Math.min(left, Math.max(shortestPauseMs, left / questions));
      await pause(waitMs, undefined, { signal }).catch(ignoring('ABORT_ERR'));
    }
  }

  async #ask(): Promise<void> {
    const [steady, wall] = [performance.now(), Date.now()];
    this.#isAsking = true;
    try {
      const ms = Number(await this.#client.request('lock held', this.#lock));
      // Measured from before the request, so that the lease is never overestimated.
      if (ms > 0) this.#until = { steady: steady + ms, wall: wall + ms };
    } finally {
      this.#isAsking = false;
    }
  }
}
