/**
 * Follows durable calls from their arrival to their answer, so that overload refuses those that would be late.
 *
 * A call is refused on arrival if its expected wait is too long. That is a prediction, so a call in a backlog is also
 * refused when its time is nearly over and its storing has not begun. Either way it has not run.
 *
 * Otherwise a program's call carries on when its caller gives up, as a stored call does. A subject's call must not be
 * admitted after its request has ended, because its token may have ended too.
 */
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

/** A call is refused after this part of its timeout. The rest is for its work, or for the refusal to arrive. */
const longestShare = 0.9;

/** The calls of a lane are stored, and end, one after the other. */
export const laneOf = ({ agent, subject }: Invocation): string => `${agent}\t${subject ?? ''}`;

/** Whether the caller waits for the result of this action, and not only for the call to be stored. */
export const awaitsResult = (invocation: Invocation, method: string): boolean =>
  method === invocation.method && (invocation.expectsReply || invocation.takesStream);

/** Each lane has its own pace, so a slow agent or a busy subject gets no other's calls refused. */
interface Lane {
  /** The calls from their arrival until they are stored. */
  readonly unstored: BacklogMeter;
  /** The calls whose result is awaited, from their arrival until their answer. */
  readonly unanswered: BacklogMeter;
  open: number;
}

/** An accepted call. It keeps the meters of its lane and its node in step with its progress. */
export class OpenCall {
  stage: 'waiting' | 'admitted' | 'taken' | 'stored' | 'gone' = 'waiting';
  /** Refuses the call, unless it is taken first. */
  timer: Timer | undefined;
  readonly #load: LoadControl;
  readonly #lane: Lane;
  readonly #unanswered: BacklogMeter | undefined;
  #refusal: QuorateError | undefined;

  constructor(load: LoadControl, lane: Lane, isAwaited: boolean) {
    this.#load = load;
    this.#lane = lane;
    this.#unanswered = isAwaited ? lane.unanswered : undefined;
    this.#unanswered?.onJoined();
    lane.unstored.onJoined();
  }

  onAdmitted(): void {
    this.stage = 'admitted';
    this.#load.unstored.onJoined();
  }

  /** See `DurableCall.take`. */
  readonly take = (): QuorateError | undefined => {
    if (this.stage !== 'admitted') return this.#refusal;
    this.stage = 'taken';
    this.timer?.cancel();
    this.#load.storing.onJoined();
    return undefined;
  };

  onStored(): void {
    this.#leaveUnstored(true);
    this.stage = 'stored';
  }

  onRefused(refusal: QuorateError): void {
    this.#refusal = refusal;
    this.leave(false);
  }

  /** Takes the call out of all queues. Only the first time counts. */
  leave(isServed: boolean): void {
    if (this.stage === 'gone') return;
    if (this.stage !== 'stored') this.#leaveUnstored(isServed);
    this.#unanswered?.onLeft(isServed);
    this.stage = 'gone';
  }

  #leaveUnstored(isServed: boolean): void {
    this.timer?.cancel();
    this.#lane.unstored.onLeft(isServed);
    if (this.stage !== 'waiting') this.#load.unstored.onLeft(isServed);
    if (this.stage === 'taken') this.#load.storing.onLeft(isServed);
  }
}

export class WaitingCalls {
  readonly #load: LoadControl;
  readonly #clock: Clock;
  /** The calls that wait for admission. */
  readonly #byAgent = new Map<AgentId, Map<Invocation, Begin>>();
  /** A lane exists only while it has an open call. */
  readonly #lanes = new Map<string, Lane>();

  constructor(load: LoadControl, clock: Clock) {
    this.#load = load;
    this.#clock = clock;
  }

  has(agent: AgentId): boolean {
    return this.#byAgent.has(agent);
  }

  /** Calls `run` now or later, or returns a refusal. `onEnded` must follow each `run`. */
  admit(invocation: Invocation, isAwaited: boolean, run: (call: OpenCall) => void): QuorateError | undefined {
    const isNew = isNewWork(invocation);
    // An agent gets its calls in the order of their arrival, so one that must not wait takes the earlier ones along.
    if (!isNew) this.release(invocation.agent);
    const name = laneOf(invocation);
    const refusal = isNew ? this.#refusalOf(invocation, this.#lanes.get(name), isAwaited) : undefined;
    if (refusal !== undefined) return refusal;
    const lane = this.#lanes.getOrInsertComputed(name, () => this.#newLane());
    lane.open += 1;
    const call = new OpenCall(this.#load, lane, isAwaited);
    const mustWait = isNew && !this.#load.tryBegin();
    // A lone call is taken at once, and is spared the cost of a timer.
    if (mustWait || (isNew && this.#load.unstored.waiting > 0)) this.#refuseInTime(invocation, call);
    if (mustWait) this.#enqueue(invocation, call, run);
    else this.#begin(call, run);
    return undefined;
  }

  onEnded(invocation: Invocation, call: OpenCall): void {
    const isServed = call.stage !== 'gone' && invocation.abortedWith === undefined;
    this.#load.admitted.onLeft(isServed);
    this.#close(invocation, call, isServed);
  }

  #newLane(): Lane {
    const load = this.#load;
    return { unstored: load.newMeter(load.unstored), unanswered: load.newMeter(), open: 0 };
  }

  #refusalOf(invocation: Invocation, lane: Lane | undefined, isAwaited: boolean): QuorateError | undefined {
    const patienceMs = patienceMsOf(invocation.remainingMs(), invocation.subject);
    const queues = lane && (isAwaited ? [lane.unstored, lane.unanswered] : [lane.unstored]);
    const retryAfterMs = this.#load.retryAfterMs(patienceMs, this.#clock.now() - invocation.beganAt, queues);
    return retryAfterMs === undefined ? undefined : overloaded(invocation.agent, retryAfterMs);
  }

  #enqueue(invocation: Invocation, call: OpenCall, run: (call: OpenCall) => void): void {
    const { agent, subject } = invocation;
    const calls = this.#byAgent.getOrInsertComputed(agent, () => new Map<Invocation, Begin>());
    if (subject === undefined) invocation.phase = 'running';
    const begin = (): boolean => {
      this.#load.withdraw(begin);
      calls.delete(invocation);
      if (calls.size === 0) this.#byAgent.delete(agent);
      const isWanted = invocation.isWanted && call.stage === 'waiting';
      invocation.disarm();
      if (isWanted) this.#begin(call, run);
      else {
        invocation.end();
        this.#close(invocation, call, false);
      }
      return isWanted;
    };
    calls.set(invocation, begin);
    this.#load.enqueue(begin);
    invocation.arm();
  }

  #begin(call: OpenCall, run: (call: OpenCall) => void): void {
    this.#load.admitted.onJoined();
    call.onAdmitted();
    run(call);
  }

  #close(invocation: Invocation, call: OpenCall, isServed: boolean): void {
    call.leave(isServed);
    const name = laneOf(invocation);
    if (--(this.#lanes.get(name) as Lane).open === 0) this.#lanes.delete(name);
  }

  #refuseInTime(invocation: Invocation, call: OpenCall): void {
    const { agent, subject, beganAt, deadlineAt } = invocation;
    const longestMs = longestShare * (deadlineAt - beganAt);
    if (!Number.isFinite(longestMs)) return;
    call.timer = this.#clock.after(Math.ceil(beganAt + longestMs - this.#clock.now()), () => {
      const mayOutliveToken = subject !== undefined && call.stage === 'waiting';
      if (invocation.answered || !(mayOutliveToken || this.#load.hadBacklogWithin(longestMs))) return;
      const refusal = overloaded(agent, this.#load.withJitter(Math.min(longestMs, userPatienceMs)));
      call.onRefused(refusal);
      invocation.fail(refusal);
      const endWait = this.#byAgent.get(agent)?.get(invocation);
      endWait?.();
    });
  }

  /** Ends the wait of an agent's calls. They run, unless `answer` has ended them. */
  release(agent: AgentId, answer?: (invocation: Invocation) => void): void {
    for (const [invocation, begin] of [...(this.#byAgent.get(agent) ?? [])]) {
      answer?.(invocation);
      begin();
    }
  }

  releaseAll(): void {
    for (const agent of [...this.#byAgent.keys()]) this.release(agent);
  }
}
