/** Holds a node's rate limiters and applies them to protected calls. */

import { calledMethod } from '../../../base/access/owned-ids.ts';
import { reportUnless } from '../../../base/catching.ts';
import { warnOfZone } from '../../../base/checks/time-zones.ts';
import { isQuorateError, QuorateError } from '../../../base/errors.ts';
import type { Fill } from '../../../base/reporting/caps.ts';
import type { Warn } from '../../../base/reporting/warn-once.ts';
import { within } from '../../../base/runtime/waiting.ts';
import type { TotalState } from '../../coordination/primitives/quotas/quotas.ts';
import type { AttemptInfo } from '../../messaging/call-policy.ts';
import { rejected } from '../../messaging/outcome.ts';
import { Instances } from '../../sharing/instances.ts';
import { coversMethod, knownOf } from '../protected-agents.ts';
import type { LimitersTools } from '../tools.ts';
import { calendarOf, hasCalendar } from './calendar.ts';
import { configKey, configPrefix, limitKey, parseConfig, type SharedConfig } from './limit-entries.ts';
import type { RateLimiter, RateLimiterOptions, RateLimiterStatus, Reservation, SharedLimit } from './limiter.ts';
import { limiterConfig } from './limiter-options.ts';
import { answerWithinMs, MeshLimiter } from './mesh-limiter.ts';

/** The maximum number of limits that `shared` returns. */
const maxShared = 100;
/** The longest time that a protected call waits for tokens. */
const maxWaitMs = 5_000;

interface Token {
  readonly limiter: MeshLimiter;
  readonly key: string;
}

interface Taken extends Token {
  /** On the monotonic clock. */
  readonly at: number;
}

export class Limiters {
  readonly #tools: LimitersTools;
  readonly #warn: Warn | undefined;
  readonly #limiters = new Instances<MeshLimiter>('rate limiter', () => this.#index());
  /** In-flight queries to the validators, for totals that only other nodes use. */
  readonly #asked = new Map<string, Promise<TotalState | undefined>>();
  /** The limiters that apply to calls. Rejecting ones come first, so that no call waits only to be rejected. */
  #onCalls: readonly MeshLimiter[] = [];

  constructor(tools: LimitersTools, warn?: Warn) {
    this.#warn = warn;
    this.#tools = tools;
  }

  rateLimiter(options: RateLimiterOptions): RateLimiter {
    const config = limiterConfig(options);
    return this.#limiters.obtain(config.id, config, () => {
      warnOfZone(options.timeZone, this.#warn);
      return new MeshLimiter(this.#tools, config, () => this.#limiters.forget(config.id));
    });
  }

  get(id: string): RateLimiter | undefined {
    return this.#limiters.get(id);
  }

  /** Returns the limits that live nodes share, with the current usage of their totals. */
  async shared(): Promise<readonly SharedLimit[]> {
    const { entries } = this.#tools;
    const keys = [...entries.keys()].filter((key) => key.startsWith(configPrefix)).sort();
    const found = keys.flatMap((key) => {
      const said = [...entries.of(key)].flatMap(([node, value]) => {
        const config = parseConfig(value);
        return config === undefined || configKey(config.id) !== key ? [] : [{ node, config }];
      });
      return said[0] === undefined ? [] : [{ config: said[0].config, nodes: said.map(({ node }) => node) }];
    });
    return Promise.all(
      found.slice(0, maxShared).map(async ({ config: { id, strict, requestsPerSecond, ...config }, nodes }) => {
        return { id, strict, requestsPerSecond, nodes, total: await this.#totalOf(id, config) };
      }),
    );
  }

  async #totalOf(
    id: string,
    { total: tokens, per = 'day', timeZone }: Pick<SharedConfig, 'total' | 'per' | 'timeZone'>,
  ) {
    const own = this.#limiters.get(id);
    await own?.refresh();
    if (own !== undefined || tokens === undefined) return own?.status().total;
    // Even an empty report may begin a period, so it must follow the zone.
    if (timeZone !== undefined && !hasCalendar(timeZone)) return undefined;
    const calendar = timeZone === undefined ? undefined : calendarOf(per, timeZone);
    const limit = limitKey(id, '');
    const nothing = { spent: 0, reserved: 0, wants: [] };
    const asked =
      this.#asked.get(limit) ??
      this.#tools.quotas
        ?.report({ limit, per, calendar, total: tokens, ...nothing })
        .catch(reportUnless(this.#tools.onError, 'reading a total', 'STOPPED', 'LIMIT_EXCEEDED'))
        .finally(() => this.#asked.delete(limit));
    if (asked === undefined) return undefined;
    this.#asked.set(limit, asked);
    const known = await within(this.#tools.clock, answerWithinMs, asked);
    return known && { tokens, per, ...(timeZone && { timeZone }), spent: known.spent, reserved: known.reserved };
  }

  /**
   * Admits one attempt of a call, cast or stream. Returns a promise if the attempt must wait.
   * Throws or rejects with `REJECTED` (reason `rate-limited`).
   */
  admit(attempt: AttemptInfo): Promise<void> | undefined {
    if (this.#onCalls.length === 0) return undefined;
    const wanted: readonly Token[] = this.#onCalls
      .filter((limiter) => this.#applies(limiter, attempt) === true)
      .map((limiter) => ({ limiter, key: keyOf(limiter, attempt) }));
    const taken: Taken[] = [];
    try {
      for (const token of wanted) {
        const { limiter, key } = token;
        if (limiter.config.whenExceeded === 'wait' || limiter.config.total !== undefined)
          return this.#admitInTurn(attempt, wanted, taken);
        const decision = limiter.tryReserve(1, key);
        if (!decision.allowed) {
          const { retryAfterMs } = decision;
          throw rejected(attempt.agent, 'rate-limited', { limit: limiter.id, retryAfterMs });
        }
        taken.push({ ...token, at: this.#tools.clock.now() });
      }
    } catch (error) {
      giveBack(taken);
      throw error;
    }
    keep(taken);
    return undefined;
  }

  /** See `CallPolicy.mayRefuse`. */
  mayRefuse(attempt: AttemptInfo): boolean {
    return this.#onCalls.some((limiter) => this.#applies(limiter, attempt) !== false);
  }

  /** See `CallPolicy.needsRecord`. */
  needsRecord(attempt: AttemptInfo): boolean {
    return this.#onCalls.some((limiter) => this.#applies(limiter, attempt) === undefined);
  }

  status(): RateLimiterStatus[] {
    return this.#limiters.all().map((limiter) => limiter.status());
  }

  fills(): Fill[] {
    return [this.#limiters.fill, ...this.#limiters.all().flatMap(({ fill }) => fill ?? [])];
  }

  /** Disposes of all limiters and withdraws their entries. Waiting requests fail with `STOPPED`. Idempotent. */
  stop(): void {
    for (const limiter of this.#limiters.stop()) limiter[Symbol.dispose]();
  }

  async #admitInTurn(attempt: AttemptInfo, wanted: readonly Token[], taken: Taken[]): Promise<void> {
    const reserved: Reservation[] = [];
    /** The end of a reservation returns nothing to a strict rate. */
    const strict: Taken[] = [];
    try {
      for (const { limiter, key } of wanted.slice(taken.length)) {
        const left = Math.max(0, Math.min(maxWaitMs, attempt.deadlineAt - this.#tools.clock.now()));
        const wait = limiter.config.whenExceeded === 'wait' && left > 0;
        reserved.push(await limiter.reserve({ key, ...(wait && { timeoutMs: left }), wait, signal: attempt.signal }));
        if (limiter.config.strict && limiter.config.hasRate) strict.push({ limiter, key, at: this.#tools.clock.now() });
      }
      for (const one of reserved) one.settle(one.tokens);
      keep(taken);
    } catch (error) {
      for (const one of reserved) one[Symbol.dispose]();
      giveBack([...taken, ...strict]);
      if (!isQuorateError(error, 'RATE_LIMITED')) throw error;
      throw rejected(attempt.agent, 'rate-limited', error.data);
    }
  }

  /** Returns undefined if only the agent's record can tell. */
  #applies({ config, agents }: MeshLimiter, attempt: AttemptInfo): boolean | undefined {
    if (agents === undefined || !coversMethod(config.method, attempt)) return false;
    return agents.id === undefined ? agents.includes(knownOf(this.#tools, attempt.agent)) : agents.id === attempt.agent;
  }

  #index(): void {
    const onCalls = this.#limiters.all().filter(({ agents }) => agents !== undefined);
    const { reject = [], wait = [] } = Object.groupBy(onCalls, ({ config }) => config.whenExceeded);
    this.#onCalls = [...reject, ...wait];
  }
}

function keyOf({ config, id }: MeshLimiter, attempt: AttemptInfo): string {
  if (config.key === undefined) return '';
  const { agent } = attempt;
  let key: unknown;
  try {
    key = config.key({ agent, method: config.method ?? calledMethod(attempt) });
  } catch (cause) {
    const text = `The function 'key' of the rate limiter '${id}' threw, so the message to agent ${agent} was not sent: ${String(cause)}`;
    throw new QuorateError('INVALID_ARGUMENT', text, { limit: id }, { cause });
  }
  if (typeof key === 'string') return key;
  throw new QuorateError('INVALID_ARGUMENT', `The function 'key' of the rate limiter '${id}' must return a string.`, {
    limit: id,
  });
}

function keep(taken: readonly Token[]): void {
  for (const { limiter } of taken) limiter.keep(1);
}

function giveBack(taken: readonly Taken[]): void {
  for (const { limiter, key, at } of taken) limiter.refund(1, key, at);
}
