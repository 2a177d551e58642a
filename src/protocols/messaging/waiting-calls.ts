/**
 * The durable calls that wait for their node to admit them. They are not stored yet.
 *
 * A program's call counts as running, so it carries on when its caller gives up, as a stored call does. A subject's call
 * must not outlive its request, because its token may have ended. It is refused before it can time out.
 */
import { whenSettled } from '../../base/catching.ts';
import { addCount } from '../../base/collections/maps.ts';
import type { QuorateError } from '../../base/errors.ts';
import { type BacklogMeter, type Begin, patienceMsOf, userPatienceMs } from '../../base/load/admission.ts';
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

/** The calls of a lane are stored, and end, one after the other. */
export const laneOf = ({ agent, subject }: Invocation): string => `${agent}\t${subject ?? ''}`;

export class WaitingCalls {
  readonly #load: LoadControl;
  readonly #clock: Clock;
  readonly #byAgent = new Map<AgentId, Map<Invocation, Begin>>();
  /** The number of admitted calls in each lane that wait to be stored. */
  readonly #unstored = new Map<string, number>();

  constructor(load: LoadControl, clock: Clock) {
    this.#load = load;
    this.#clock = clock;
  }

  get admitted(): BacklogMeter {
    return this.#load.admitted;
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
    const refusal = isNew ? this.#refusalOf(invocation) : undefined;
    if (refusal !== undefined) return refusal;
    if (!isNew || this.#load.tryBegin()) return void run();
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

  /** Counts an admitted call until `storing` has settled. */
  onStoring(invocation: Invocation, storing: Promise<unknown>): void {
    const lane = laneOf(invocation);
    addCount(this.#unstored, lane, 1);
    this.#load.unstored.onJoined();
    const onSettled = (): void => {
      addCount(this.#unstored, lane, -1);
      this.#load.unstored.onServed();
    };
    void whenSettled(storing).then(onSettled);
  }

  /** The wait to be stored counts only for a call that would queue, so one agent cannot lock others out. */
  #refusalOf(invocation: Invocation): QuorateError | undefined {
    const patienceMs = patienceMsOf(invocation.remainingMs(), invocation.subject);
    const retryAfterMs = this.#load.retryAfterMs(patienceMs, this.#unstored.has(laneOf(invocation)));
    return retryAfterMs === undefined ? undefined : overloaded(invocation.agent, retryAfterMs);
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
