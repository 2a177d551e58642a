/**
 * The durable calls that wait for their node to admit them. Nothing of them is stored yet.
 *
 * A program's call counts as running, so it carries on when its caller gives up, as a stored call does. A subject's call
 * must not outlive its request, because a revocation finds only stored work. It is refused before it can time out.
 */
import type { QuorateError } from '../../base/errors.ts';
import { type Begin, userPatienceMs } from '../../base/load/admission.ts';
import type { LoadControl } from '../../base/load/load-control.ts';
import { overloaded } from '../../base/load/overloaded.ts';
import type { Clock, Timer } from '../../base/runtime/clock.ts';
import type { AgentId } from '../../base/value.ts';
import type { Invocation } from './invocation.ts';

/** Running work sends all other calls, and an invitation (`$`) belongs to an open vote. A cast is confirmed already. */
const isNewWork = ({ hasBegun, nested, callerAgent, expectsReply, method }: Invocation): boolean =>
  expectsReply && !hasBegun && !nested && callerAgent === undefined && !method.startsWith('$');

/** A subject's call waits for at most this part of its timeout, so that its refusal arrives in time. */
const longestShare = 0.9;

export class WaitingCalls {
  readonly #load: LoadControl;
  readonly #clock: Clock;
  readonly #byAgent = new Map<AgentId, Map<Invocation, Begin>>();

  constructor(load: LoadControl, clock: Clock) {
    this.#load = load;
    this.#clock = clock;
  }

  has(agent: AgentId): boolean {
    return this.#byAgent.has(agent);
  }

  /** Calls `run` now or later, or returns a refusal. */
  admit(invocation: Invocation, run: () => void): QuorateError | undefined {
    const { agent, subject } = invocation;
    const isNew = isNewWork(invocation);
    // An agent gets its calls in the order of their arrival, so one that must not wait takes the earlier ones along.
    if (!isNew) this.release(agent);
    if (!isNew || this.#load.tryBegin()) return void run();
    const patienceMs = Math.min(invocation.remainingMs(), subject === undefined ? Infinity : userPatienceMs);
    const retryAfterMs = this.#load.retryAfterMs(patienceMs);
    if (retryAfterMs !== undefined) return overloaded(agent, retryAfterMs);
    const calls = this.#byAgent.get(agent) ?? new Map<Invocation, Begin>();
    if (subject === undefined) invocation.phase = 'running';
    const refusing = subject === undefined ? undefined : this.#refuseInTime(invocation);
    const begin = (): boolean => {
      refusing?.cancel();
      calls.delete(invocation);
      if (calls.size === 0) this.#byAgent.delete(agent);
      const { isWanted } = invocation;
      invocation.disarm();
      if (isWanted) run();
      else invocation.end();
      return isWanted;
    };
    this.#byAgent.set(agent, calls.set(invocation, begin));
    this.#load.enqueue(begin);
    invocation.arm();
    return undefined;
  }

  #refuseInTime(invocation: Invocation): Timer | undefined {
    const waitMs = Math.ceil(longestShare * invocation.remainingMs());
    const refuse = (): void => invocation.fail(overloaded(invocation.agent, Math.min(waitMs, userPatienceMs)));
    return Number.isFinite(waitMs) ? this.#clock.after(waitMs, refuse) : undefined;
  }

  /** Ends the wait of an agent's calls. They run, unless `answer` has ended them. */
  release(agent: AgentId, answer?: (invocation: Invocation) => void): void {
    for (const [invocation, begin] of [...(this.#byAgent.get(agent) ?? [])]) {
      this.#load.withdraw(begin);
      answer?.(invocation);
      begin();
    }
  }

  releaseAll(): void {
    for (const agent of [...this.#byAgent.keys()]) this.release(agent);
  }
}
