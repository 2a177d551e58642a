/** The options of `shared`. */
import * as v from 'valibot';
import { checkOptions, custom, functionOf, numberFrom, oneOf, text } from '../../base/checks/arguments.ts';
import type { BreakerOptions } from '../../index.ts';
import type { CallParams } from './token-count.ts';

/** Use the same options on all nodes. */
export interface SharedOptions {
  /**
   * Calls a minute, of all nodes together. They are spread over the minute. Default: no limit. A second's calls may
   * come at once.
   */
  readonly perMinute?: number | undefined;
  /** Input and output tokens a minute. Default: no limit. A minute's tokens may come at once. */
  readonly tokensPerMinute?: number | undefined;
  /** The budget: input and output tokens in each period. Default: no limit. */
  readonly tokens?: number | undefined;
  /** The period of `tokens`. Default `day`. */
  readonly per?: 'hour' | 'day' | 'month' | undefined;
  /** The time zone in which the periods begin. Default UTC. */
  readonly timeZone?: string | undefined;
  /** The longest wait for each limit. Then the call fails with `RATE_LIMITED`. Default 60,000. */
  readonly timeoutMs?: number | undefined;
  /** The longest pause that a `Retry-After` can cause. Default 600,000. */
  readonly maxPauseMs?: number | undefined;
  /**
   * Returns the tokens to reserve. Default: a guess at the prompt, plus `maxOutputTokens` or 1,000. The part for the
   * output is at most 5 % of the limit.
   */
  readonly estimate?: ((params: CallParams) => number) | undefined;
  /**
   * Tunes the circuit breaker, or leaves it out. By default it opens after five failures in a minute. It counts 5xx,
   * 408, lost connections and broken streams. It ignores other 4xx and aborts, including the SDK's `timeout`.
   */
  readonly breaker?:
    | false
    | Pick<BreakerOptions, 'failureThreshold' | 'failureRatio' | 'windowMs' | 'recoveryTimeMs' | 'maxRecoveryTimeMs'>
    | undefined;
}

const dayMs = 86_400_000;
const schema = v.strictObject({
  name: text(100),
  perMinute: v.optional(numberFrom(0.001, 1e9)),
  tokensPerMinute: v.optional(numberFrom(1, 1e9)),
  tokens: v.optional(numberFrom(1, Number.MAX_SAFE_INTEGER)),
  per: v.optional(oneOf('hour', 'day', 'month')),
  timeZone: v.optional(text(100)),
  timeoutMs: v.optional(numberFrom(1, dayMs), 60_000),
  maxPauseMs: v.optional(numberFrom(0, dayMs), 600_000),
  estimate: v.optional(functionOf<NonNullable<SharedOptions['estimate']>>()),
  breaker: v.optional(
    custom<NonNullable<SharedOptions['breaker']>>((given) =>
      given === false || (typeof given === 'object' && given !== null) ? undefined : 'must be false or an object',
    ),
  ),
});

export interface SharedConfig extends SharedOptions {
  readonly name: string;
  readonly timeoutMs: number;
  readonly maxPauseMs: number;
}

/** Throws `INVALID_ARGUMENT`, which names every invalid field. */
export function sharedConfig(name: string, options: SharedOptions): SharedConfig {
  return checkOptions('shared model', schema, { ...options, name }, ({ per, timeZone }) =>
    options.tokens === undefined && (per ?? timeZone) !== undefined
      ? { tokens: 'must be given with per or timeZone, which describe its periods' }
      : {},
  );
}
