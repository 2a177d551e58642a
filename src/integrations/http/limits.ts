/** Bounds what the clients of one handler make it do at once. */

import { realClock } from '../../base/runtime/clock.ts';
import { TokenBucket } from '../../base/runtime/token-bucket.ts';
import type { Place } from '../../control/access/fairness.ts';
import { HeapShare } from '../web/heap-share.ts';
import type { Settings } from './options.ts';
import { type Refusal, refusal } from './problems.ts';

/** The share of one request. */
export interface Permit extends Place {
  readonly share: HeapShare;
}

const busy = (why: string, limit: keyof Settings, retryAfterMs = 1_000): Refusal =>
  refusal(429, 'RATE_LIMITED', `${why}. Nothing was done: try again later.`, { limit, retryAfterMs });

export class Limits {
  readonly #settings: Settings;
  readonly #rate: TokenBucket;
  readonly #places = new Set<Permit>();
  #bytes = 0;

  constructor(settings: Settings) {
    const rate = settings.requestsPerSecond;
    this.#settings = settings;
    this.#rate = new TokenBucket({ rate, capacity: rate, tokens: rate, now: realClock.now() });
  }

  /** Admits a request, or throws the refusal. */
  enter(ofSubject?: Place): Permit {
    try {
      return this.#enter(ofSubject);
    } catch (error) {
      ofSubject?.leave();
      throw error;
    }
  }

  #enter(ofSubject: Place | undefined): Permit {
    const { maxRequests, maxBodyBytes, requestsPerSecond } = this.#settings;
    const now = realClock.now();
    if (this.#places.size >= maxRequests) throw busy(`${maxRequests} requests are in progress`, 'maxRequests');
    if (!this.#rate.take(1, now)) {
      const waitMs = Math.ceil(this.#rate.waitMs(1, 0, now));
      throw busy(`There are more than ${requestsPerSecond} requests in a second`, 'requestsPerSecond', waitMs);
    }
    let held = 0;
    const permit: Permit = {
      share: new HeapShare(),
      take: (bytes) => {
        ofSubject?.take(bytes);
        if (this.#bytes + bytes > 4 * maxBodyBytes) throw busy('Too many large bodies are in progress', 'maxBodyBytes');
        this.#bytes += bytes;
        held += bytes;
      },
      leave: () => {
        ofSubject?.leave();
        if (this.#places.delete(permit)) this.#bytes -= held;
        permit.share.release();
      },
    };
    this.#places.add(permit);
    return permit;
  }
}
