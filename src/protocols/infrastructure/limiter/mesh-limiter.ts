import { refuseUnknown } from '../../../base/checks/arguments.ts';
import { QuorateError } from '../../../base/errors.ts';
import type { NodeId } from '../../../base/identity/node-id.ts';
import { parseRetryAfter } from '../../../base/moments.ts';
import type { Fill } from '../../../base/reporting/caps.ts';
import type { Clock } from '../../../base/runtime/clock.ts';
import { within } from '../../../base/runtime/waiting.ts';
import type { SharedEntries } from '../../sharing/shared-entries.ts';
import { SharedFold } from '../../sharing/shared-fold.ts';
import { type ProtectedAgents, protectedAgents } from '../protected-agents.ts';
import type { LimitersTools } from '../tools.ts';
import { calendarOf } from './calendar.ts';
import type { WaitOptions } from './lane.ts';
import { Lanes } from './lanes.ts';
import {
  configKey,
  differenceOf,
  foldPauses,
  maxPauseMs,
  type PauseEntry,
  parseConfig,
  parsePause,
  pauseKey,
  type SharedConfig,
} from './limit-entries.ts';
import type { RateDecision, RateLimiter, RateLimiterStatus, Reservation } from './limiter.ts';
import type { LimiterConfig } from './limiter-options.ts';
import { quotaSizing } from './quota-sizing.ts';
import { TotalLane } from './total-lane.ts';

const takeNames = { tokens: true, key: true } as const;
const acquireNames = { ...takeNames, timeoutMs: true, wait: true, signal: true } as const;
const defaultTimeoutMs = 5_000;
/** How long a request with `wait: false` waits for the validators to report the total, in milliseconds. */
export const answerWithinMs = 1_000;
const maxKeyLength = 256;

export class MeshLimiter implements RateLimiter {
  readonly id: string;
  readonly config: LimiterConfig;
  /** Undefined if the limiter does not apply to calls. */
  readonly agents: ProtectedAgents | undefined;
  readonly #clock: Clock;
  readonly #lanes: Lanes;
  /** The lanes that count the total, if there is one. */
  readonly #totals: Lanes | undefined;
  /** The pause entries of the other nodes. */
  readonly #pauses: SharedFold<PauseEntry, readonly PauseEntry[]>;
  #ownPause: PauseEntry | undefined;
  /** The timestamp of the latest pause or resume applied here. */
  #pausedAt = 0;
  /** The options of the other nodes, folded into a description of any conflict. */
  readonly #others: SharedFold<SharedConfig, string | undefined>;
  readonly #onDisposed: () => void;
  readonly #most: number;
  #admitted = 0;
  #refused = 0;
  #stopped = false;
  #reported: string | undefined;

  constructor(tools: LimitersTools, config: LimiterConfig, onDisposed: () => void) {
    this.id = config.id;
    this.config = config;
    this.agents = config.agent === undefined ? undefined : protectedAgents(config.agent);
    const { strict, hasRate, total, per, timeZone } = config;
    this.#most = Math.min(total ?? Infinity, strict && hasRate ? quotaSizing(config).capacity : config.burst);
    this.#onDisposed = onDisposed;
    this.#clock = tools.clock;
    this.#lanes = new Lanes(tools, hasRate ? config : { ...config, scope: 'node', strict: false });
    if (total !== undefined) {
      const calendar = timeZone === undefined ? undefined : calendarOf(per, timeZone);
      this.#totals = new Lanes(tools, config, (parts) => new TotalLane(parts, { total, per, calendar }));
    }
    this.#pauses = new SharedFold(tools, {
      key: pauseKey(config.id),
      scope: config.scope,
      parse: (value) => parsePause(value, this.#clock.wallNow() + maxPauseMs),
      fold: (said) => [...said.values()],
      onChange: () => this.#applyPause(),
    });
    this.#applyPause();
    const said = sharedConfig(config);
    this.#others = new SharedFold(tools, {
      key: configKey(config.id),
      scope: config.scope,
      parse: parseConfig,
      fold: (all) => conflictOf(said, all, tools.entries),
      onChange: () => this.#reportConflict(tools),
    });
    this.#others.tryWrite(said);
    this.#reportConflict(tools);
  }

  /** Reports a conflict of options, once per distinct conflict. */
  #reportConflict({ onError }: LimitersTools): void {
    const { value } = this.#others;
    if (value !== undefined && value !== this.#reported) {
      onError(new QuorateError('DEFINITION_CONFLICT', value, { limit: this.id }), 'rate limits');
    }
    this.#reported = value;
  }

  tryAcquire(options?: { readonly tokens?: number | undefined; readonly key?: string | undefined }): RateDecision {
    refuseUnknown('tryAcquire', options, takeNames);
    const { tokens = 1, key = '' } = options ?? {};
    const decision = this.tryReserve(tokens, key);
    if (decision.allowed) this.keep(tokens);
    return decision;
  }

  /** Takes tokens without counting them as admitted. If they are granted, the caller must call `keep` or `refund`. */
  tryReserve(tokens: number, key: string): RateDecision {
    this.#check(tokens, key);
    const decision = this.#totals === undefined ? this.#lanes.of(key).tryTake(tokens) : this.#tryBoth(tokens, key);
    if (!decision.allowed) this.#refused += tokens;
    return decision;
  }

  /** Counts tokens from `tryReserve` as admitted. */
  keep(tokens: number): void {
    this.#admitted += tokens;
  }

  #tryBoth(tokens: number, key: string): RateDecision {
    if (this.config.strict) throw invalid('a strict total needs acquire or reserve', { limit: this.id });
    const total = this.#totals?.of(key);
    const first = total?.tryTake(tokens);
    if (first?.allowed === false) return first;
    const decision = this.#lanes.of(key).tryTake(tokens);
    total?.settle(tokens, decision.allowed ? tokens : 0);
    if (!decision.allowed || first === undefined) return decision;
    return { allowed: true, remaining: Math.min(first.remaining, decision.remaining) };
  }

  async acquire(options?: Parameters<RateLimiter['acquire']>[0]): Promise<void> {
    const { tokens, key } = await this.#wait('acquire', options);
    this.#settle(key, tokens, tokens);
  }

  async reserve(options?: Parameters<RateLimiter['acquire']>[0]): Promise<Reservation> {
    const { tokens, key } = await this.#wait('reserve', options);
    let isOpen = true;
    let unsettled = 0;
    const settle = (used = tokens): void => {
      // The work was done, so a cost that cannot be read must not make it free.
      unsettled = tokens;
      if (!(typeof used === 'number' && used >= 0 && used <= Number.MAX_SAFE_INTEGER)) {
        throw invalid(`the number of tokens used must be at least 0, not ${String(used)}`, { limit: this.id, used });
      }
      if (isOpen) this.#settle(key, tokens, used);
      isOpen = false;
    };
    return { tokens, settle, [Symbol.dispose]: () => settle(unsettled) };
  }

  pause(time: number | Date | string): void {
    if (this.#stopped) throw this.#stoppedError();
    const asked = typeof time === 'number' ? time : waitMsOf(time, this.#clock.wallNow());
    if (!(asked >= 0))
      throw invalid(`a pause must be at least 0 ms, or a valid date, not ${String(time)}`, { ms: asked });
    const ms = Math.min(asked, maxPauseMs);
    if (ms <= this.#lanes.pausedMs) return;
    this.#lanes.pause(this.#clock.now() + ms);
    this.#publishPause(Math.ceil(this.#clock.wallNow() + ms));
  }

  resume(): void {
    if (this.#stopped) throw this.#stoppedError();
    this.#lanes.resume();
    this.#publishPause(0);
  }

  #publishPause(until: number): void {
    this.#pausedAt = Math.max(Math.ceil(this.#clock.wallNow()), this.#pausedAt + 1);
    this.#ownPause = { until, at: this.#pausedAt };
    this.#pauses.tryWrite([until, this.#pausedAt]);
  }

  async #wait(
    name: string,
    options: Parameters<RateLimiter['acquire']>[0] = {},
  ): Promise<{ readonly tokens: number; readonly key: string }> {
    refuseUnknown(name, options, acquireNames);
    const { tokens = 1, key = '', timeoutMs = defaultTimeoutMs, wait = true, signal } = options;
    this.#check(tokens, key);
    if (!(timeoutMs > 0 && timeoutMs <= longestWaitMs)) {
      const text = `timeoutMs must be above 0 and at most ${longestWaitMs}, not ${String(timeoutMs)}`;
      throw invalid(`${text}; to avoid waiting, pass wait: false`, { timeoutMs });
    }
    const maxWaitMs = wait ? timeoutMs : 0;
    const latest = this.#clock.now() + maxWaitMs;
    try {
      if (this.#totals !== undefined) {
        const waitOptions = wait ? { maxWaitMs } : { maxWaitMs: Math.min(timeoutMs, answerWithinMs), isBrief: true };
        await this.#totals.of(key).wait({ tokens, ...waitOptions, signal });
      }
      if (this.#needsRateLane(key)) {
        await this.#waitForRate({ tokens, maxWaitMs: Math.max(0, latest - this.#clock.now()), signal }, key);
      }
    } catch (error) {
      this.#refused += tokens;
      throw error;
    }
    return { tokens, key };
  }

  /** Without a rate, a lane only measures the demand for `status`, which has no keys, and waits out a pause. */
  #needsRateLane(key: string): boolean {
    return this.config.hasRate || key === '' || this.#lanes.pausedMs > 0;
  }

  async #waitForRate(options: WaitOptions, key: string): Promise<void> {
    try {
      await this.#lanes.of(key).wait(options);
    } catch (error) {
      if (!this.#stopped) this.#totals?.of(key).refund(options.tokens);
      throw error;
    }
  }

  #settle(key: string, reserved: number, used: number): void {
    if (this.#stopped) return;
    this.#admitted += used;
    if (used !== reserved && this.#needsRateLane(key)) this.#lanes.of(key).settle(reserved, used);
    this.#totals?.of(key).settle(reserved, used);
  }

  #applyPause(): void {
    const own = this.#ownPause;
    const { until, at, endedAt } = foldPauses([...this.#pauses.value, ...(own === undefined ? [] : [own])]);
    if (endedAt > this.#pausedAt) this.#lanes.resume();
    if (own !== undefined && own.at < endedAt) {
      this.#ownPause = undefined;
      this.#pauses.withdraw(); // Otherwise it would apply again once the resuming node has left.
    }
    this.#pausedAt = Math.max(this.#pausedAt, at);
    this.#lanes.pause(this.#clock.now() + until - this.#clock.wallNow());
  }

  /** Returns tokens from `tryReserve`, for a call that another limit then rejected. */
  refund(tokens: number, key: string, takenAt: number): void {
    if (this.#stopped) return;
    this.#lanes.of(key).refund(tokens, takenAt);
  }

  /** Fetches the usage of the total from the validators, for `status`. Times out after a second. */
  async refresh(): Promise<void> {
    const total = this.#totals?.whole as TotalLane | undefined;
    if (total !== undefined && !this.#stopped) await within(this.#clock, answerWithinMs, total.ask());
  }

  /** The active keys on this node, and their cap. Undefined if evicting a key would lose nothing. */
  get fill(): Fill | undefined {
    return this.config.hasRate ? this.#lanes.fill : undefined;
  }

  status(): RateLimiterStatus {
    const { scope, strict, hasRate, rate, total, per, timeZone } = this.config;
    const lane = this.#lanes.whole;
    const { spent = 0, reserved = 0 } = (this.#totals?.whole as TotalLane | undefined)?.known ?? {};
    return {
      id: this.id,
      scope,
      strict,
      requestsPerSecond: hasRate ? rate : undefined,
      total: total === undefined ? undefined : { tokens: total, per, ...(timeZone && { timeZone }), spent, reserved },
      share: this.#lanes.share,
      demand: lane.demand,
      shares: this.#lanes.shares(),
      admitted: this.#admitted,
      refused: this.#refused,
      waiting: this.#lanes.waiting,
      keys: Math.max(this.#lanes.keys, this.#totals?.keys ?? 0),
      pausedMs: Math.ceil(this.#lanes.pausedMs),
      conflict: this.#others.value,
    };
  }

  [Symbol.dispose](): void {
    if (this.#stopped) return;
    this.#stopped = true;
    for (const shared of [this.#pauses, this.#others]) {
      shared.stop();
      shared.withdraw();
    }
    this.#totals?.stop(this.#stoppedError());
    this.#lanes.stop(this.#stoppedError());
    this.#onDisposed();
  }

  #check(tokens: number, key: string): void {
    if (this.#stopped) throw this.#stoppedError();
    if (!(tokens > 0 && tokens <= this.#most)) {
      const { total, strict } = this.config;
      const most = strict ? 'what the validators hold at once, about half of its burst' : 'its burst';
      const why = this.#most === total ? 'its total' : most;
      throw invalid(
        `tokens must be more than 0 and at most ${this.#most}, which is ${why}: more would never pass; not ${String(tokens)}`,
        { limit: this.id, tokens, most: this.#most },
      );
    }
    if (typeof key !== 'string' || key.length > maxKeyLength) {
      throw invalid(`a key must be a string of at most ${maxKeyLength} characters`, { limit: this.id });
    }
  }

  #stoppedError(): QuorateError {
    return new QuorateError('STOPPED', `The rate limiter '${this.id}' was disposed of, or its mesh has stopped.`, {
      limit: this.id,
    });
  }
}

const longestWaitMs = 2 ** 31 - 1;

const sharedConfig = ({ id, hasRate, rate, burst, total, per, timeZone, strict }: LimiterConfig): SharedConfig => ({
  id,
  strict,
  ...(hasRate && { requestsPerSecond: rate, burst }),
  ...(total !== undefined && { total, per }),
  ...(timeZone && { timeZone }),
});

/** Describes the difference from the first node whose options differ. */
function conflictOf(
  here: SharedConfig,
  others: ReadonlyMap<NodeId, SharedConfig>,
  entries: Pick<SharedEntries, 'nameOf'>,
): string | undefined {
  for (const [node, there] of others) {
    const difference = differenceOf(here, there);
    if (difference === '') continue;
    return `The limit '${here.id}' has different options on node ${entries.nameOf(node)}: ${difference}. Use the same options in all programs.`;
  }
  return undefined;
}

/** Returns the delay given by a date or a `Retry-After` value. Invalid text yields 0, since it comes from a server. */
function waitMsOf(time: Date | string, wallNow: number): number {
  return time instanceof Date ? Math.max(0, time.getTime() - wallNow) : (parseRetryAfter(time, wallNow) ?? 0);
}

const invalid = (why: string, data: Readonly<Record<string, unknown>>): QuorateError =>
  new QuorateError('INVALID_ARGUMENT', `Invalid request to a rate limiter: ${why}.`, data);
