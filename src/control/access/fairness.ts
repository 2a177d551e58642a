/** Counts what each subject uses of one node, over all transports and tokens. */

import type { ClientLimits, Principal } from '../../base/access/access.ts';
import { defaultLimits } from '../../base/access/grant.ts';
import { addCount, keepNewest } from '../../base/collections/maps.ts';
import { QuorateError } from '../../base/errors.ts';
import { type Clock, realClock } from '../../base/runtime/clock.ts';
import { TokenBucket } from '../../base/runtime/token-bucket.ts';
import type { Mesh } from '../../node/mesh.ts';

/** A place is the share of its subject's limits that one connection or request holds. */
export interface Place {
  /** Counts bytes of the request. Throws `PAYLOAD_TOO_LARGE` or `RATE_LIMITED`. */
  take(bytes: number): void;
  /** Frees the place. A second call does nothing. */
  leave(): void;
}

type Counted = 'connections' | 'openRequests';
type Client = Pick<Principal, 'subject' | 'limits'>;

const burstSeconds = 10;
/** With more subjects than this, the oldest one's bucket is dropped, which gives it a fresh burst. */
const maxSubjects = 50_000;
/** `bytesPerSecond` spares requests up to this size, so that a page goes on working after an upload. */
const smallBytes = 64 * 1024;
const mostOfWorker = 16_384;

function beyond({ limits }: Client, limit: keyof ClientLimits, retryAfterMs = 1_000): QuorateError {
  const text = `This subject has reached its limit '${limit}' of ${limits[limit]}. Nothing was done: try again later, or ask for a grant with higher limits.`;
  return new QuorateError('RATE_LIMITED', text, { reason: 'client-limit', limit, retryAfterMs });
}

export class Fairness {
  readonly #clock: Pick<Clock, 'now'>;
  readonly #open = new Map<string, Record<Counted | 'bytes', number>>();
  /** The subjects' token buckets outlast connections, so that connecting again gives no fresh burst. */
  readonly #rates = new Map<string, TokenBucket>();
  /** When each subject may send its next large request. */
  readonly #paidAt = new Map<string, number>();
  /** How many sessions each subject serves. */
  readonly #workers = new Map<string, number>();

  constructor(clock: Pick<Clock, 'now'>) {
    this.#clock = clock;
  }

  /** Lifts the default limits, which are meant for users, for this subject until the returned function is called. */
  markAsWorker({ subject }: Client): () => void {
    addCount(this.#workers, subject, 1);
    return () => void addCount(this.#workers, subject, -1);
  }

  #isLifted({ subject, limits }: Client, limit: keyof ClientLimits): boolean {
    return this.#workers.has(subject) && limits[limit] === defaultLimits[limit];
  }

  /** Counts one message against the rate. Throws `RATE_LIMITED`. */
  pace(client: Client): void {
    if (this.#isLifted(client, 'requestsPerSecond')) return;
    const [rate, now] = [client.limits.requestsPerSecond, this.#clock.now()];
    const capacity = rate * burstSeconds;
    let bucket = this.#rates.get(client.subject);
    if (bucket === undefined) {
      bucket = new TokenBucket({ rate, capacity, tokens: capacity, now });
      keepNewest(this.#rates, client.subject, bucket, maxSubjects);
    }
    bucket.reshape(rate, capacity, now);
    if (!bucket.take(1, now)) throw beyond(client, 'requestsPerSecond', Math.ceil(bucket.waitMs(1, 0, now)));
  }

  /** Counts further bytes of a request that had `before`. Only its first large piece can be refused. */
  #paceBytes(client: Client, before: number, bytes: number): void {
    const rate = client.limits.bytesPerSecond;
    if (rate === undefined || before + bytes <= smallBytes) return;
    const now = this.#clock.now();
    const paidAt = Math.max(now, this.#paidAt.get(client.subject) ?? now);
    const isFirst = before <= smallBytes;
    if (isFirst && paidAt > now) throw beyond(client, 'bytesPerSecond', Math.ceil(paidAt - now));
    keepNewest(this.#paidAt, client.subject, paidAt + (1_000 * (isFirst ? before + bytes : bytes)) / rate, maxSubjects);
  }

  /** Admits a connection or a request. Throws `RATE_LIMITED`. */
  enter(client: Client, what: Counted): Place {
    const { subject, limits } = client;
    const used = this.#open.get(subject) ?? { connections: 0, openRequests: 0, bytes: 0 };
    if (used[what] >= (this.#isLifted(client, what) ? mostOfWorker : limits[what])) throw beyond(client, what);
    this.pace(client);
    this.#open.set(subject, used);
    used[what] += 1;
    let held: number | undefined = 0;
    return {
      take: (bytes) => {
        if (held === undefined) return;
        if (held + bytes > limits.maxBytes) {
          const text = `This request is too large: its grant allows ${limits.maxBytes} bytes. Send less, or ask for a higher 'maxBytes'.`;
          throw new QuorateError('PAYLOAD_TOO_LARGE', text, { limit: limits.maxBytes });
        }
        if (used.bytes + bytes > 4 * limits.maxBytes) throw beyond(client, 'maxBytes');
        this.#paceBytes(client, held, bytes);
        held += bytes;
        used.bytes += bytes;
      },
      leave: () => {
        if (held === undefined) return;
        used[what] -= 1;
        used.bytes -= held;
        held = undefined;
        if (used.connections + used.openRequests === 0) this.#open.delete(subject);
      },
    };
  }
}

const byNode = new WeakMap<Mesh['access'], Fairness>();

export function fairnessOf({ access }: Pick<Mesh, 'access'>): Fairness {
  return byNode.getOrInsertComputed(access, () => new Fairness(realClock));
}
