/**
 * Computes the lifetime of a quota and the capacity of the validators' bucket.
 *
 * Tokens are used within `lifetimeMs` of their grant in agreed time. So the tokens used in one second were granted
 * within `1 s + lifetime`, and number at most `capacity + rate × (1 + lifetime)`. With a capacity of
 * `burst − rate × lifetime`, that is `rate + burst`. Up to half of the burst is spent on the lifetime.
 *
 * A quota can last longer if its node also takes, and does not use, the tokens that are added in the further time.
 * The earliest quota that is used in a second has then paid for all that the longer span adds.
 *
 * A bucket holds at least one token, so with `burst` below 2 the bound is exceeded by less than half a request.
 */
/** Longer than a healthy round of agreement. */
const longestLifetimeMs = 250;
/** Agreement takes a few milliseconds on one machine, and tens of milliseconds over a wide area. */
export const leastLifetimeMs = 25;

export interface QuotaSizing {
  readonly lifetimeMs: number;
  readonly capacity: number;
}

export function quotaSizing({ rate, burst }: { readonly rate: number; readonly burst: number }): QuotaSizing {
  const lifetimeMs = Math.min(longestLifetimeMs, (burst / (2 * rate)) * 1_000);
  return { lifetimeMs, capacity: Math.max(1, Math.floor(burst - (rate * lifetimeMs) / 1_000)) };
}
