import * as v from 'valibot';
import {
  checkOptions,
  functionOf,
  numberFrom,
  oneOf,
  type Problems,
  text,
  wholeFrom,
} from '../../../base/checks/arguments.ts';
import { knownZone, timeZoneName } from '../../../base/checks/time-zones.ts';
import { maxFillMs } from '../../coordination/primitives/quotas/buckets.ts';
import { maxTotal, periods } from '../../coordination/primitives/quotas/totals.ts';
import { scope } from '../../sharing/scope.ts';
import { agents } from '../protected-agents.ts';
import { hasCalendar } from './calendar.ts';
import { maxRate } from './limit-entries.ts';
import type { RateLimiterOptions } from './limiter.ts';
import { leastLifetimeMs, quotaSizing } from './quota-sizing.ts';

/** One request in twelve days. */
const leastRate = 1e-6;

const schema = v.strictObject({
  id: text(128),
  requestsPerSecond: v.optional(numberFrom(leastRate, maxRate)),
  burst: v.optional(numberFrom(1, maxRate)),
  total: v.optional(numberFrom(leastRate, maxTotal)),
  per: v.optional(oneOf(...periods), 'day'),
  timeZone: v.optional(v.pipe(timeZoneName, v.check(hasCalendar, "must be a time zone such as 'Europe/Berlin'"))),
  scope,
  distribution: v.optional(oneOf('weightedByCapacity', 'equal', 'byDemand'), 'byDemand'),
  capacityName: v.optional(text(128), 'cpu'),
  key: v.optional(functionOf<NonNullable<RateLimiterOptions['key']>>()),
  maxKeys: v.optional(wholeFrom(1, 1_000_000)),
  agent: v.optional(agents),
  method: v.optional(text(256)),
  whenExceeded: v.optional(oneOf('reject', 'wait'), 'reject'),
  maxQueue: v.optional(wholeFrom(0, 1_000_000), 1_000),
  strict: v.optional(v.boolean('must be true or false'), false),
});

export type LimiterConfig = ReturnType<typeof limiterConfig>;

/** Validates the options. Throws `INVALID_ARGUMENT` with `data.fields`. */
export function limiterConfig(options: RateLimiterOptions) {
  const {
    requestsPerSecond,
    burst,
    timeZone: zone,
    ...config
  } = checkOptions('rate limiter', schema, options, problemsBetween);
  const rate = requestsPerSecond ?? maxRate;
  // The validators compute the periods of UTC themselves.
  const timeZone = zone === undefined || knownZone(zone) === 'UTC' ? undefined : zone;
  return { ...config, timeZone, hasRate: requestsPerSecond !== undefined, rate, burst: burst ?? usualBurst(rate) };
}

const usualBurst = (rate: number): number => Math.max(1, rate / 10);

function problemsBetween(options: Partial<v.InferOutput<typeof schema>>): Problems {
  const { strict, total, scope: within = 'cluster', requestsPerSecond: rate = Number.NaN } = options;
  const { burst = usualBurst(rate) } = options;
  const problems: Problems = {};
  // An option that failed validation is absent here, and must not also be reported as missing.
  if ('requestsPerSecond' in options && Number.isNaN(rate) && 'total' in options && total === undefined) {
    problems['requestsPerSecond'] = 'is required unless total is set';
  }
  if (options.timeZone !== undefined && 'total' in options && total === undefined) {
    problems['timeZone'] = 'applies to the periods of a total, so it needs total';
  }
  if (!strict && total === undefined) return problems;
  if (within !== 'cluster')
    problems['scope'] = 'must be cluster with strict or a total: the validators count for the whole mesh only';
  if (strict && (quotaSizing({ rate, burst }).capacity * 1_000) / rate > maxFillMs) {
    problems['requestsPerSecond'] =
      'must fill the burst within a day with strict; for a lower rate, give a total per month';
  }
  if (strict && quotaSizing({ rate, burst }).lifetimeMs < leastLifetimeMs) {
    const least = Math.ceil((rate * leastLifetimeMs) / 500);
    problems['burst'] = `must be at least ${least} with strict, or quotas would end before they reach a node`;
  }
  return problems;
}
