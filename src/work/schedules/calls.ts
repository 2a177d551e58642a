/**
 * Makes the calls that schedules owe to agents. Each is a task, which gives it a lease, retries and an outcome. A node
 * works on a queue of them only while that has open tasks, so a mesh without such calls sends nothing.
 */

import * as v from 'valibot';
import { runIdOf } from '../../base/access/owned-ids.ts';
import { isQuorateError } from '../../base/errors.ts';
import { fillsHeap } from '../../base/load/heap.ts';
import { errorGroupOf } from '../../base/reporting/error-group.ts';
import type { Logger } from '../../base/reporting/log.ts';
import { Alarm } from '../../base/runtime/alarm.ts';
import { backoffDelay } from '../../base/runtime/backoff.ts';
import { OwnContext } from '../../base/runtime/own-context.ts';
import { untilAborted } from '../../base/runtime/waiting.ts';
import { describeThrown, isNonRetryable } from '../../base/thrown.ts';
import type { Coordination } from '../../protocols/coordination/coordination.ts';
import { maxBackoffMs, queuesPage, taskStates } from '../../protocols/coordination/primitives/tasks/commands.ts';
import type { Task } from '../../protocols/coordination/primitives/tasks/tasks.ts';
import type { Messaging } from '../../protocols/messaging/messaging.ts';
import { isExpected, parseReply, type Store } from '../../protocols/store/store.ts';
import { kindAbove } from '../host-lists.ts';
import { failureIn } from '../workflows/failures.ts';
import { alarmsPrefix } from './alarm-names.ts';
import { accepted, alarmsQueue, callBackoffMs, failedAnswer, foundSchedule } from './commands.ts';
import { type Deploy, hasten } from './hasten.ts';
import { followCall, senderOfAlarm } from './ringing.ts';
import type { FailingCalls } from './schedules.ts';
import { tickOf } from './tick-id.ts';

const callSchema = v.object({
  agent: v.string(),
  method: v.optional(v.string()),
  timeoutMs: v.optional(v.number()),
  message: v.optional(v.unknown()),
  /** From this attempt on, an alarm whose handler throws is given up. */
  lastThrow: v.optional(v.number()),
});
/** The input of a task in `callsQueue` or `alarmsQueue`. */
export type Call = v.InferOutput<typeof callSchema>;

export interface CallerParts {
  readonly store: Store;
  readonly coordination: Pick<Coordination, 'tasks'>;
  readonly messaging: Pick<Messaging, 'call'>;
  readonly logger: Pick<Logger, 'warn' | 'info'>;
}

/** Each worker begins with a command, so there are few at first. Their number doubles whenever all are busy. */
const firstWorkers = 16;
const maxWorkers = 4_096;
/** Their number stops growing at this share of the heap. The agents that they wake need the rest. */
const heapShare = 0.1;
/** After this many attempts, a failing alarm is logged, and a recurring one may give way to its next tick. */
const quickAttempts = 5;
/** How often a node that makes calls checks whether any are left, and how soon it repeats a check that failed. */
const checkMs = 60_000;
const againMs = 2_000;
/** More deploys than this count as one of all agents. */
const maxDeploys = 100;
const endedStates: ReadonlySet<string> = new Set(['done', 'failed', 'cancelled']);

/** The agent of a call in progress, and a deploy that came after the call began. */
interface Called {
  readonly agent: string;
  missed?: Deploy;
}

const ofAnyAgent: Deploy = () => true;

export class AgentCaller {
  /** As of the last check. Only for alarms. */
  failing: FailingCalls | undefined;
  readonly #parts: CallerParts;
  readonly #queue: string;
  readonly #alarm: Alarm;
  /** The calls in progress, by the keys of their tasks. */
  readonly #calls = new Map<string, AbortController>();
  /** Those of them that have failed before. */
  readonly #retried = new Set<string>();
  readonly #called = new Set<Called>();
  /** The deploys whose calls have yet to be hastened. A new validator may have missed any. */
  #deploys = [ofAnyAgent];
  #workers = 0;
  /** Calls must not belong to the trace of whoever happened to wake the worker. */
  readonly #context = new OwnContext();
  #working: AbortController | undefined;
  /** Counts the news of calls, so that an older check does not stop the worker. */
  #news = 0;
  readonly #stopping = new AbortController();

  constructor(parts: CallerParts, queue: string) {
    this.#parts = parts;
    this.#queue = queue;
    this.#alarm = new Alarm(parts.store.clock, () => void this.check());
  }

  /** Works on the queue, until a check finds nothing open. */
  wake(): void {
    if (this.#stopping.signal.aborted) return;
    this.#news += 1;
    this.#checkIn(checkMs);
    if (this.#working === undefined) void this.#context.run(this.#work, this);
  }

  /** Begins or ends the work, as the queue requires. Never rejects. */
  async check(): Promise<void> {
    const [news, known] = [this.#news, this.#deploys.length];
    try {
      const counts = await this.#counts();
      const waiting = counts[taskStates.indexOf('waiting')] ?? 0;
      if (this.#queue === alarmsQueue) this.failing = await this.#failing(waiting);
      if (taskStates.some((state, index) => !endedStates.has(state) && (counts[index] ?? 0) > 0)) this.wake();
      else if (news === this.#news) this.#rest();
      if (this.failing !== undefined) this.#checkIn(checkMs);
      const deploys = this.#deploys.splice(0, known);
      if (waiting > 0 && deploys.length > 0) await this.#hasten((agent) => deploys.some((one) => one(agent)));
    } catch (error) {
      if (this.#stopping.signal.aborted) return;
      if (!isExpected(error)) this.#parts.store.onError(error, 'looking for scheduled calls');
      this.#checkIn(againMs);
    }
  }

  /** Many alarms may fail at once, and one check serves them all. */
  checkSoon(): void {
    this.#checkIn(againMs);
  }

  /** Has the failing calls of the agents in this deploy made again soon, however long their pauses have grown. */
  onDeploy(deploy: Deploy): void {
    // Without a worker, there is no open call.
    if (this.#working === undefined) return;
    for (const call of this.#called) if (deploy(call.agent)) call.missed = deploy;
    this.#deploys = this.#deploys.length < maxDeploys ? [...this.#deploys, deploy] : [ofAnyAgent];
    this.#checkIn(againMs);
  }

  /** Gives up a call now. Its lease would tell only after seconds, in which the call could wake a deleted agent. */
  withdraw(key: string): void {
    this.#calls.get(key)?.abort();
  }

  /** Takes no more calls. Those in progress go on like other tasks. */
  stop(): void {
    this.#stopping.abort();
    this.#alarm.cancel();
    this.#rest();
  }

  #checkIn(ms: number): void {
    if (!this.#stopping.signal.aborted) this.#alarm.setBy(this.#parts.store.clock.now() + ms);
  }

  #rest(): void {
    this.#working?.abort();
    this.#working = undefined;
  }

  /** Returns the number of calls in each of `taskStates`. */
  async #counts(): Promise<readonly number[]> {
    const { client } = this.#parts.store;
    const query = { kind: 'tasks.queues', after: this.#queue.slice(0, -1) };
    const { queues } = parseReply(queuesPage, accepted(await client.query(query)));
    return queues.find(([name]) => name === this.#queue)?.[1] ?? [];
  }

  /** A call waits only in the pause after a failure. */
  async #failing(waiting: number): Promise<FailingCalls | undefined> {
    const { store, coordination } = this.#parts;
    const answer = await store.client.query({ kind: 'schedules.failed' });
    const failed = parseReply(failedAnswer, accepted(answer));
    const final = failed?.count ?? 0;
    const counts = { count: waiting + this.#retried.size + final, final };
    const queue = coordination.tasks(this.#queue);
    const [key] = failed === undefined ? this.#retried : [failed.key];
    if (key !== undefined) {
      const error = failed?.failure ? failureIn(failed.failure).message : (await queue.get(key))?.error;
      return { ...counts, key, error };
    }
    if (waiting === 0) return undefined;
    for await (const { key, error } of queue.list({ state: 'waiting', largeValues: false }))
      return { ...counts, key, error };
    return undefined;
  }

  /** What cannot be done now is left to the next check. */
  async #hasten(deploy: Deploy): Promise<void> {
    const { store, coordination } = this.#parts;
    const queue = this.#queue;
    try {
      await hasten(store, { queue, tasks: coordination.tasks(queue) }, deploy, this.#stopping.signal);
    } catch (error) {
      this.#deploys = [ofAnyAgent];
      throw error;
    }
  }

  async #work(): Promise<void> {
    const { coordination, store } = this.#parts;
    const concurrency = this.#working === undefined ? firstWorkers : this.#workers;
    this.#workers = this.#working === undefined ? concurrency : 2 * concurrency;
    const working = this.#working ?? new AbortController();
    this.#working = working;
    try {
      await coordination.tasks(this.#queue).work((task) => this.#call(task), { concurrency, signal: working.signal });
    } catch (error) {
      if (!isExpected(error)) store.onError(error, 'making scheduled calls');
      this.#checkIn(againMs);
    }
    if (this.#working === working) this.#rest();
  }

  async #call(task: Task): Promise<undefined> {
    const { agent, method, timeoutMs, message, lastThrow } = v.parse(callSchema, task.input);
    const given = { ...(method !== undefined && { method }), ...(timeoutMs !== undefined && { timeoutMs }) };
    // The handler of an alarm may throw only because its agent moves, so it runs again. A key would repeat its answer.
    const isAlarm = this.#queue === alarmsQueue;
    const withdrawn = new AbortController();
    const signal = AbortSignal.any([task.signal, withdrawn.signal]);
    this.#calls.set(task.key, withdrawn);
    if (task.failures > 0) this.#retried.add(task.key);
    const called: Called = { agent };
    this.#called.add(called);
    const isBusy =
      this.#calls.size >= this.#workers && this.#workers < maxWorkers && !fillsHeap(this.#workers, heapShare);
    if (isBusy && this.#working !== undefined) void this.#context.run(this.#work, this);
    try {
      const learning = this.#parts.store.sleepers?.learn(agent);
      if (learning !== undefined) await untilAborted(learning, signal);
      const reply = await this.#parts.messaging.call(agent, message, {
        ...given,
        ...(isAlarm ? { from: senderOfAlarm(task.key) } : { idempotencyKey: task.key }),
        signal,
      });
      const isRun =
        isAlarm &&
        typeof reply === 'string' &&
        reply === runIdOf(agent, method?.replace(/\.start$/, '') ?? '', senderOfAlarm(task.key));
      if (isRun) await followCall(this.#parts.store.client, task.key, reply);
    } catch (error) {
      // The replaced code may have caused this failure.
      if (called.missed !== undefined) this.onDeploy(called.missed);
      if (isAlarm && !signal.aborted) await this.#failAlarm(task, { agent, method, lastThrow }, error);
      else if (isQuorateError(error, 'HANDLER_FAILED')) await task.fail(error, { retry: false });
      else throw error;
    } finally {
      if (this.#calls.get(task.key) === withdrawn) this.#calls.delete(task.key);
      this.#retried.delete(task.key);
      this.#called.delete(called);
      if (isAlarm && task.failures > 0) this.#checkIn(againMs);
    }
    return undefined;
  }

  async #failAlarm(task: Task, { lastThrow = Number.POSITIVE_INFINITY, ...call }: Call, error: unknown): Promise<void> {
    const { logger, coordination } = this.#parts;
    // The text names no agent, so that the log counts one error of many agents as repeats of one line.
    const why = errorGroupOf(describeThrown(error));
    const warn = (what: string): void =>
      logger.warn(`An alarm of '${kindAbove(call.agent) || call.agent}' ${what}. ${why}`, { alarm: call });
    const isSpent = isQuorateError(error, 'HANDLER_FAILED') && task.failures + 1 >= lastThrow;
    const isFinal = isSpent || isNonRetryable(error);
    if (isSpent) warn('is given up');
    else if (isFinal) warn('has failed with an error that forbids another attempt');
    else if (task.failures + 1 === quickAttempts) warn('keeps failing');
    const retry = !isFinal && !(isQuorateError(error, 'HANDLER_FAILED') && (await this.#isOvertaken(task)));
    await task.fail(error, { retry });
    if (!retry) await followCall(this.#parts.store.client, task.key);
    this.#checkIn(againMs);
    if (!retry || task.failures + 1 < quickAttempts) return;
    // A task has a last attempt, and an alarm has none.
    const queue = coordination.tasks(this.#queue);
    if ((await queue.get(task.key))?.state === 'failed' && (await queue.retry(task.key)))
      warn(`has failed ${task.failures + 1} times, and begins again`);
  }

  /** Whether the next tick of a recurring alarm comes before this call's next attempt, for which it would be skipped. */
  async #isOvertaken({ key, failures }: Task): Promise<boolean> {
    if (failures + 1 < quickAttempts) return false;
    const { client, clock } = this.#parts.store;
    const query = { kind: 'schedules.get', name: alarmsPrefix + (tickOf(key)?.schedule ?? '') };
    const alarm = parseReply(foundSchedule, accepted(await client.query(query)));
    const againAt = clock.wallNow() + backoffDelay(failures, callBackoffMs, maxBackoffMs);
    return alarm?.definition.overlap === 'skip' && alarm.next !== undefined && alarm.next <= againAt;
  }
}
