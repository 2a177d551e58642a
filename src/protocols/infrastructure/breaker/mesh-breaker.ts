/** One breaker: its options, and the state of each agent it protects. */

import { calledMethod, isRunOf } from '../../../base/access/owned-ids.ts';
import { ignorePromise } from '../../../base/catching.ts';
import { invalid, refuseUnknown } from '../../../base/checks/arguments.ts';
import { isDeclined, isQuorateError, isRateLimited, QuorateError } from '../../../base/errors.ts';
import { Emitter } from '../../../base/runtime/emitter.ts';
import type { AgentId } from '../../../base/value.ts';
import type { AttemptEnd, AttemptInfo } from '../../messaging/call-policy.ts';
import { type NotDeliveredReason, type RejectedReason, rejected, type UnknownReason } from '../../messaging/outcome.ts';
import { coversMethod, type ProtectedAgents, protectedAgents } from '../protected-agents.ts';
import type { InfrastructureTools } from '../tools.ts';
import { AgentBreaker, type AgentBreakerHost, type Passage } from './agent-breaker.ts';
import type {
  BreakerCall,
  BreakerChange,
  BreakerState,
  BreakerStatus,
  CallVerdict,
  CircuitBreaker,
} from './breaker.ts';
import type { BreakerConfig } from './options.ts';
import { StartedRuns } from './started-runs.ts';

/** The maximum number of agents that one breaker tracks. Idle agents are evicted first. */
const maxAgents = 10_000;
/** The number of agents at which departed ones are first dropped. */
const firstSweepAt = 64;

export class MeshBreaker implements CircuitBreaker {
  readonly id: string;
  readonly agents: ProtectedAgents;
  readonly #byAgent = new Map<AgentId, AgentBreaker>();
  readonly #emitter: Emitter<{ change: BreakerChange }>;
  readonly #host: AgentBreakerHost;
  readonly #onDispose: () => void;
  readonly #started: StartedRuns | undefined;
  #sweepAt = firstSweepAt;
  #disposed = false;
  #refused = 0;
  #fallbacks = 0;
  #probes = 0;

  constructor(
    tools: InfrastructureTools,
    config: BreakerConfig,
    onChange: (change: BreakerChange) => void,
    onDispose: () => void,
  ) {
    this.id = config.id;
    this.agents = protectedAgents(config.agent);
    this.#onDispose = onDispose;
    this.#started = tools.resultOf && new StartedRuns(tools.clock, tools.resultOf);
    this.#emitter = new Emitter((error) => tools.onError(error, `listener of breaker '${config.id}'`));
    const untold: BreakerChange[] = [];
    this.#host = {
      tools,
      options: config,
      onChange: (change) => {
        // A listener may cause the next change, which must wait until all listeners have heard of this one.
        if (untold.push(change) > 1) return;
        try {
          for (const next of untold) {
            onChange(next);
            this.#emitter.emit('change', next);
          }
        } finally {
          untold.length = 0;
        }
      },
    };
    if (this.agents.id !== undefined) this.#agentBreaker(this.agents.id);
  }

  covers(attempt: AttemptInfo): boolean {
    return !this.#disposed && coversMethod(this.#host.options.method, attempt);
  }

  admit(attempt: AttemptInfo): AttemptEnd | undefined {
    if (!this.covers(attempt)) return undefined;
    const breaker = this.#byAgent.get(attempt.agent) ?? this.#agentBreaker(attempt.agent);
    const startedAt = this.#host.tools.clock.now();
    const passage = this.#pass(breaker, attempt.deadlineAt);
    const end: AttemptEnd = (error) => breaker.ended(passage, this.#verdict(error, attempt, startedAt));
    const started = this.#started;
    if (started === undefined || !attempt.agent.includes('/')) return end;
    // A start, and the call of an alarm, are answered with the id of a run that has yet to end.
    return (error, reply) =>
      !this.#disposed && isRunOf(reply, attempt.agent, calledMethod(attempt))
        ? started.follow(reply, attempt, passage.probe !== undefined, end)
        : end(error);
  }

  begin(agent?: AgentId): BreakerCall {
    const { tools, options } = this.#host;
    const breaker = this.#named(agent);
    const startedAt = tools.clock.now();
    const passage = this.#pass(breaker, Infinity);
    let isOpen = true;
    const end = (verdict: CallVerdict): void => {
      if (!isVerdict(verdict)) throw wrongVerdict(verdict, 'verdict', 'be');
      if (!isOpen) return;
      isOpen = false;
      const isSlow = tools.clock.now() - startedAt > options.slowCallMs;
      breaker.ended(passage, verdict === 'success' && isSlow ? 'failure' : verdict);
    };
    return { end, [Symbol.dispose]: () => end('ignore') };
  }

  #pass(breaker: AgentBreaker, deadlineAt: number): Passage {
    const passage = breaker.pass(deadlineAt);
    if (passage === undefined) throw this.#refusal(breaker);
    if (passage.probe !== undefined) this.#probes += 1;
    return passage;
  }

  countFallback(): void {
    this.#fallbacks += 1;
  }

  state(agent?: AgentId): BreakerState {
    return this.#known(agent)?.state() ?? 'closed';
  }

  status(): BreakerStatus {
    return {
      id: this.id,
      scope: this.#host.options.scope,
      agents: [...this.#byAgent.values()].map((breaker) => breaker.status()),
      refused: this.#refused,
      fallbacks: this.#fallbacks,
      probes: this.#probes,
    };
  }

  reset(agent?: AgentId): void {
    this.#named(agent).reset();
  }

  trip(options: { readonly agent?: AgentId | undefined; readonly durationMs?: number | undefined } = {}): void {
    refuseUnknown('trip', options, { agent: true, durationMs: true });
    const { agent, durationMs } = options;
    if (durationMs !== undefined && !(Number.isFinite(durationMs) && durationMs > 0)) {
      throw new QuorateError(
        'INVALID_ARGUMENT',
        'Cannot trip the breaker: durationMs must be a finite number above 0.',
        {
          durationMs,
        },
      );
    }
    this.#named(agent).trip(durationMs ?? Infinity);
  }

  onChange(listener: (change: BreakerChange) => void): () => void {
    return this.#emitter.on('change', listener);
  }

  [Symbol.dispose](): void {
    if (this.#disposed) return;
    this.#disposed = true;
    for (const breaker of this.#byAgent.values()) breaker.stop();
    this.#byAgent.clear();
    this.#started?.stop();
    this.#onDispose();
  }

  /** Validates the agent argument and returns its breaker, creating it if needed. Returns undefined after disposal. */
  #known(agent: AgentId | undefined): AgentBreaker | undefined {
    const { id } = this.agents;
    const name = agent ?? id;
    if (name === undefined) throw wrongAgent('it selects agents by criteria, so pass the id of one');
    if (id !== undefined && name !== id) throw wrongAgent(`it protects agent ${id} and no other`);
    return this.#byAgent.get(name) ?? (this.#disposed ? undefined : this.#agentBreaker(name));
  }

  #named(agent: AgentId | undefined): AgentBreaker {
    const breaker = this.#known(agent);
    if (breaker !== undefined) return breaker;
    throw new QuorateError(
      'STOPPED',
      `Breaker '${this.id}' was disposed of, so it can no longer be used, tripped or reset.`,
    );
  }

  #agentBreaker(agent: AgentId): AgentBreaker {
    if (this.#byAgent.size >= this.#sweepAt) this.#dropDeparted();
    if (this.#byAgent.size >= maxAgents) this.#makeRoom();
    const breaker = new AgentBreaker(this.#host, agent);
    this.#byAgent.set(agent, breaker);
    return breaker;
  }

  /** Drops idle agents that have left the registry. Runs whenever the table has doubled, so its cost is amortized. */
  #dropDeparted(): void {
    const { registry } = this.#host.tools;
    for (const [agent, breaker] of this.#byAgent) {
      if (breaker.isIdle && registry.lookup(agent) === undefined) this.#forget(agent, breaker);
    }
    this.#sweepAt = Math.max(firstSweepAt, 2 * this.#byAgent.size);
  }

  /** Evicts all idle agents, then the oldest if still full. An evicted agent's state is recreated on its next call. */
  #makeRoom(): void {
    for (const [agent, breaker] of this.#byAgent) if (breaker.isIdle) this.#forget(agent, breaker);
    for (const [agent, breaker] of this.#byAgent) {
      if (this.#byAgent.size < maxAgents) return;
      this.#forget(agent, breaker);
    }
  }

  #forget(agent: AgentId, breaker: AgentBreaker): void {
    breaker.stop();
    this.#byAgent.delete(agent);
  }

  #verdict(error: unknown, attempt: AttemptInfo, startedAt: number): CallVerdict {
    const { classify, slowCallMs, method = calledMethod(attempt) } = this.#host.options;
    const { agent } = attempt;
    let verdict = classifyOutcome(error);
    const durationMs = this.#host.tools.clock.now() - startedAt;
    if (classify !== undefined) {
      try {
        const own = classify(error, { agent, method, durationMs });
        ignorePromise(own);
        if (isVerdict(own)) verdict = own;
        else throw wrongVerdict(own, 'classify', 'return');
      } catch (thrown) {
        this.#host.tools.onError(thrown, `classify of breaker '${this.id}'`);
      }
    }
    return verdict === 'success' && durationMs > slowCallMs ? 'failure' : verdict;
  }

  #refusal(breaker: AgentBreaker): QuorateError {
    this.#refused += 1;
    return rejected(breaker.agent, 'circuit-open', {
      breaker: this.id,
      retryAfterMs: breaker.retryAfterMs(),
      because: breaker.reason,
      fallbacks: this.#host.options.fallbackAgents,
    });
  }
}

const isVerdict = (given: unknown): given is CallVerdict =>
  given === 'success' || given === 'failure' || given === 'ignore';

function wrongVerdict(verdict: unknown, field: string, verb: string): QuorateError {
  const problem = `must ${verb} 'success', 'failure' or 'ignore', not ${String(verdict)}`;
  return invalid('This breaker cannot count the call', { [field]: problem });
}

function wrongAgent(why: string): QuorateError {
  return new QuorateError('INVALID_ARGUMENT', `Invalid agent for this breaker: ${why}.`);
}

/** Failures that are not the agent's fault: the caller cancelled, made a mistake, or was rejected by its own node. */
const notDeliveredIgnored: ReadonlySet<unknown> = new Set<NotDeliveredReason>(['cancelled', 'stopped']);
const rejectedIgnored: ReadonlySet<unknown> = new Set<RejectedReason>([
  'no-such-method',
  'invalid-message',
  'stream-limit',
  'circuit-open',
  'rate-limited',
]);
const unknownIgnored: ReadonlySet<unknown> = new Set<UnknownReason>(['cancelled', 'stopped', 'stalled']);

/** Returns the default verdict for the outcome of a call. The `classify` option can override it. */
export function classifyOutcome(error: unknown): CallVerdict {
  if (error === undefined) return 'success';
  if (!isQuorateError(error)) return 'ignore';
  const reason = error.data['reason'];
  switch (error.code) {
    case 'NOT_DELIVERED':
      return notDeliveredIgnored.has(reason) ? 'ignore' : 'failure';
    case 'REJECTED':
      return rejectedIgnored.has(reason) ? 'ignore' : 'failure';
    case 'UNKNOWN_OUTCOME':
      return unknownIgnored.has(reason) ? 'ignore' : 'failure';
    case 'HANDLER_FAILED':
      // Expecting a single reply from a streaming handler is the caller's mistake. A spent budget is no defect,
      // nor is declining a message.
      return reason === 'streamed-reply' || isRateLimited(error) || isDeclined(error) ? 'ignore' : 'failure';
    default:
      return 'ignore';
  }
}
