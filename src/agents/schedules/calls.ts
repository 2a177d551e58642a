/**
 * Makes the calls that schedules owe to agents. Each is a task, which gives it a lease, retries and an outcome. A node
 * works on their queue only while that has open tasks, so a mesh without such calls sends nothing.
 */
import * as v from 'valibot';
import { isQuorateError } from '../../base/errors.ts';
import { Alarm } from '../../base/runtime/alarm.ts';
import { OwnContext } from '../../base/runtime/own-context.ts';
import { understood } from '../../protocols/coordination/client/answers.ts';
import { isExpected } from '../../protocols/coordination/client/client.ts';
import type { CoordinationTools } from '../../protocols/coordination/client/tools.ts';
import type { Coordination } from '../../protocols/coordination/coordination.ts';
import { queuesPage, taskStates } from '../../protocols/coordination/primitives/tasks/commands.ts';
import type { Task } from '../../protocols/coordination/primitives/tasks/tasks.ts';
import type { Messaging } from '../../protocols/messaging/messaging.ts';
import { accepted, callsQueue } from './commands.ts';

const callSchema = v.object({
  agent: v.string(),
  method: v.optional(v.string()),
  timeoutMs: v.optional(v.number()),
  message: v.optional(v.unknown()),
});
/** The input of a task in `callsQueue`. */
export type Call = v.InferOutput<typeof callSchema>;

export interface CallerParts {
  readonly tools: CoordinationTools;
  readonly coordination: Pick<Coordination, 'tasks'>;
  readonly messaging: Pick<Messaging, 'call'>;
}

const concurrency = 100;
/** How often a node that makes calls checks whether any are left, and how soon it repeats a check that failed. */
const checkMs = 60_000;
const againMs = 2_000;
const endedStates: ReadonlySet<string> = new Set(['done', 'failed', 'cancelled']);

export class AgentCaller {
  readonly #parts: CallerParts;
  readonly #alarm: Alarm;
  /** Calls must not belong to the trace of whoever happened to wake the worker. */
  readonly #context = new OwnContext();
  #working: AbortController | undefined;
  /** Counts the news of calls, so that an older check does not stop the worker. */
  #news = 0;
  #isStopped = false;

  constructor(parts: CallerParts) {
    this.#parts = parts;
    this.#alarm = new Alarm(parts.tools.clock, () => void this.check());
  }

  /** Works on the queue, until a check finds nothing open. */
  wake(): void {
    if (this.#isStopped) return;
    this.#news += 1;
    this.#checkIn(checkMs);
    if (this.#working === undefined) void this.#context.run(this.#work, this);
  }

  /** Begins or ends the work, as the queue requires. Never rejects. */
  async check(): Promise<void> {
    const news = this.#news;
    try {
      if (await this.#hasOpenCalls()) this.wake();
      else if (news === this.#news) this.#rest();
    } catch (error) {
      if (this.#isStopped) return;
      if (!isExpected(error)) this.#parts.tools.onError(error, 'looking for scheduled calls');
      this.#checkIn(againMs);
    }
  }

  /** Takes no more calls. Those in progress go on like other tasks. */
  stop(): void {
    this.#isStopped = true;
    this.#alarm.cancel();
    this.#rest();
  }

  #checkIn(ms: number): void {
    if (!this.#isStopped) this.#alarm.setBy(this.#parts.tools.clock.now() + ms);
  }

  #rest(): void {
    this.#working?.abort();
    this.#working = undefined;
  }

  async #hasOpenCalls(): Promise<boolean> {
    const { client } = this.#parts.tools;
    const query = { kind: 'tasks.queues', after: callsQueue.slice(0, -1) };
    const { queues } = understood(queuesPage, accepted(await client.query(query)));
    const counts = queues.find(([name]) => name === callsQueue)?.[1] ?? [];
    return taskStates.some((state, index) => !endedStates.has(state) && (counts[index] ?? 0) > 0);
  }

  async #work(): Promise<void> {
    const { coordination, tools } = this.#parts;
    const working = new AbortController();
    this.#working = working;
    try {
      await coordination.tasks(callsQueue).work((task) => this.#call(task), { concurrency, signal: working.signal });
    } catch (error) {
      if (!isExpected(error)) tools.onError(error, 'making scheduled calls');
      this.#checkIn(againMs);
    }
    if (this.#working === working) this.#working = undefined;
  }

  async #call(task: Task): Promise<undefined> {
    const { agent, method, timeoutMs, message } = v.parse(callSchema, task.input);
    const given = { ...(method !== undefined && { method }), ...(timeoutMs !== undefined && { timeoutMs }) };
    try {
      await this.#parts.messaging.call(agent, message, { ...given, idempotencyKey: task.key, signal: task.signal });
    } catch (error) {
      // The agent has had its call. Another attempt with the same key would get the same answer.
      if (!isQuorateError(error, 'HANDLER_FAILED')) throw error;
      await task.fail(error, { retry: false });
    }
    return undefined;
  }
}
