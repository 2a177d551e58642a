/** Combines a node's breakers, limits and monitors into the public interface and the policy applied to every call. */

import type { Fill } from '../../base/reporting/caps.ts';
import type { Clock } from '../../base/runtime/clock.ts';
import { callListener } from '../../base/runtime/emitter.ts';
import { type AttemptEnd, type AttemptInfo, bothEnds, type CallPolicy } from '../messaging/call-policy.ts';
import type { Repeats } from '../messaging/repeats.ts';
import type { BreakerOptions, CircuitBreaker } from './breaker/breaker.ts';
import type { Breakers } from './breaker/breakers.ts';
import type { EndedCall, Infrastructure, InfrastructureStatus } from './infrastructure.ts';
import type { RateLimiter, RateLimiterOptions, SharedLimit } from './limiter/limiter.ts';
import type { Limiters } from './limiter/limiters.ts';
import type { Monitor, MonitorOptions } from './monitor/monitor.ts';
import type { Monitors } from './monitor/monitors.ts';

interface InfrastructureParts {
  readonly breakers: Breakers;
  readonly limiters: Limiters;
  readonly monitors: Monitors;
  readonly repeats: Repeats;
  readonly clock: Pick<Clock, 'now'>;
  /** Receives exceptions from listeners. */
  readonly onError: (error: unknown) => void;
}

export class MeshInfrastructure implements Infrastructure, CallPolicy {
  readonly #parts: InfrastructureParts;
  readonly #setPolicy: (policy: CallPolicy | undefined) => void;
  readonly #onCall = new Set<(call: EndedCall) => void>();
  #protects = false;

  /** `setPolicy` installs this object as the call policy. It is installed only when something needs to see calls. */
  constructor(parts: InfrastructureParts, setPolicy: (policy: CallPolicy | undefined) => void) {
    this.#parts = parts;
    this.#setPolicy = setPolicy;
  }

  circuitBreaker(options: BreakerOptions): CircuitBreaker {
    const breaker = this.#parts.breakers.circuitBreaker(options);
    this.#protect();
    return breaker;
  }

  breaker(id: string): CircuitBreaker | undefined {
    return this.#parts.breakers.get(id);
  }

  rateLimiter(options: RateLimiterOptions): RateLimiter {
    const limiter = this.#parts.limiters.rateLimiter(options);
    if (options.agent !== undefined) this.#protect();
    return limiter;
  }

  limits(): Promise<readonly SharedLimit[]> {
    return this.#parts.limiters.shared();
  }

  limiter(id: string): RateLimiter | undefined {
    return this.#parts.limiters.get(id);
  }

  monitor(options: MonitorOptions): Monitor {
    const monitor = this.#parts.monitors.monitor(options);
    if (options.metric === 'callLatency') this.#protect();
    return monitor;
  }

  fills(): Fill[] {
    const { breakers, limiters, monitors } = this.#parts;
    return [breakers.fill, ...limiters.fills(), monitors.fill];
  }

  onCall(listener: (call: EndedCall) => void): () => void {
    this.#onCall.add(listener);
    this.#setPolicy(this);
    return () => {
      this.#onCall.delete(listener);
      if (!this.#protects && this.#onCall.size === 0) this.#setPolicy(undefined);
    };
  }

  status(): InfrastructureStatus {
    return {
      breakers: this.#parts.breakers.status(),
      limiters: this.#parts.limiters.status(),
      monitors: this.#parts.monitors.status(),
    };
  }

  /** Stops protecting and sharing. Idempotent. */
  stop(): void {
    this.#onCall.clear();
    this.#setPolicy(undefined);
    this.#parts.monitors.stop();
    this.#parts.limiters.stop();
    this.#parts.breakers.stop();
  }

  get repeats(): Repeats | undefined {
    return this.#protects ? this.#parts.repeats : undefined;
  }

  mayRefuse(attempt: AttemptInfo): boolean {
    return this.#parts.breakers.mayRefuse(attempt) || this.#parts.limiters.mayRefuse(attempt);
  }

  needsRecord(attempt: AttemptInfo): boolean {
    return this.#parts.breakers.needsRecord(attempt) || this.#parts.limiters.needsRecord(attempt);
  }

  /**
   * Admits an attempt. Breakers come first, so that a rejected call uses no tokens.
   * Monitors come last, so that waiting for a limit does not count as the agent's latency.
   */
  admit(attempt: AttemptInfo): AttemptEnd | undefined | Promise<AttemptEnd | undefined> {
    const { breakers, limiters, monitors } = this.#parts;
    const ended = attempt.isRepeat ? undefined : breakers.admit(attempt);
    const admitted = (): AttemptEnd | undefined =>
      bothEnds(bothEnds(ended, monitors.admit(attempt)), this.#reportEnd(attempt));
    const refused = (error: unknown): never => {
      ended?.(error);
      throw error;
    };
    let turn: Promise<void> | undefined;
    try {
      turn = attempt.isRepeat ? undefined : limiters.admit(attempt);
    } catch (error) {
      return refused(error);
    }
    return turn === undefined ? admitted() : turn.then(admitted, refused);
  }

  #protect(): void {
    this.#protects = true;
    this.#setPolicy(this);
  }

  #reportEnd({ agent, method }: AttemptInfo): AttemptEnd | undefined {
    if (this.#onCall.size === 0) return undefined;
    const { clock, onError } = this.#parts;
    const startedAt = clock.now();
    return (error) => {
      const call = { agent, method, durationMs: clock.now() - startedAt, error };
      for (const listener of this.#onCall) callListener(listener, [call], onError);
    };
  }
}
