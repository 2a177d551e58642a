/**
 * The operations of A2A, for one request to one agent. The SDK's own handler cannot serve them: it runs a task in the
 * process that got the message, and stores the whole task again for each chunk.
 */
import {
  type AgentCard,
  type CancelTaskRequest,
  type GetTaskRequest,
  type ListTasksRequest,
  type ListTasksResponse,
  Message,
  type SendMessageRequest,
  StreamResponse,
  type SubscribeToTaskRequest,
  Task,
} from '@a2a-js/sdk';
import {
  PushNotificationNotSupportedError,
  RequestMalformedError,
  TaskNotCancelableError,
  TaskNotFoundError,
  UnsupportedOperationError,
} from '@a2a-js/sdk/errors';
import type { A2ARequestHandler } from '@a2a-js/sdk/server';
import { QuorateError } from '../../base/errors.ts';
import { demand } from '../../control/access/guard.ts';
import type { Mesh } from '../../index.ts';
import { methodOf, onlyMethodOf, type ServedAgent } from './card.ts';
import type { Jobs } from './jobs.ts';
import type { Listing } from './listing.ts';
import { hasContent } from './replies.ts';
import { digestOf, isLogName, logPrefix, TaskLog, type TaskOwner, taskIdOf, uuidOf } from './task-log.ts';
import type { MessageJson } from './task-state.ts';

/** What all requests to a handler share. */
export interface Service {
  readonly mesh: Pick<Mesh, 'streams' | 'access'>;
  readonly jobs: Jobs;
  readonly listing: Listing;
  readonly method: string | undefined;
  readonly attempts: number;
  readonly waitMs: number;
  readonly deduplicate: boolean;
}

const noPush = (): Promise<never> => Promise.reject(new PushNotificationNotSupportedError());

export class AgentRequests implements A2ARequestHandler {
  readonly createTaskPushNotificationConfig: () => Promise<never> = noPush;
  readonly getTaskPushNotificationConfig: () => Promise<never> = noPush;
  readonly listTaskPushNotificationConfigs: () => Promise<never> = noPush;
  readonly deleteTaskPushNotificationConfig: () => Promise<never> = noPush;
  readonly #service: Service;
  readonly #agent: ServedAgent;
  readonly #owner: TaskOwner;
  readonly #card: AgentCard;
  readonly #signal: AbortSignal;

  /** `signal` ends the waits of this request. The task goes on. */
  constructor(service: Service, agent: ServedAgent, card: AgentCard, signal: AbortSignal) {
    this.#service = service;
    this.#agent = agent;
    this.#owner = agent.client === undefined ? [agent.id] : [agent.id, agent.client.subject];
    this.#card = card;
    this.#signal = signal;
  }

  async getAgentCard(): Promise<AgentCard> {
    return this.#card;
  }

  async getAuthenticatedExtendedAgentCard(): Promise<AgentCard> {
    throw new UnsupportedOperationError('This agent has no extended card.');
  }

  async sendMessage(request: SendMessageRequest): Promise<Message | Task> {
    const { historyLength, returnImmediately } = request.configuration ?? {};
    const log = await this.#submit(request);
    if (!returnImmediately) await log.until((task) => task.isSettled, this.#signal, this.#service.waitMs);
    const { plainReply } = log.task;
    return plainReply === undefined ? Task.fromJSON(log.task.toJson(historyLength)) : Message.fromJSON(plainReply);
  }

  async *sendMessageStream(request: SendMessageRequest): AsyncGenerator<StreamResponse, void, undefined> {
    const log = await this.#submit(request);
    yield StreamResponse.fromJSON({ task: log.task.toJson(request.configuration?.historyLength) });
    if (!log.task.isSettled) yield* this.#updates(log);
  }

  async *resubscribe({ id }: SubscribeToTaskRequest): AsyncGenerator<StreamResponse, void, undefined> {
    const log = await this.#load(id);
    if (log.task.hasEnded) throw new UnsupportedOperationError(`Task ${id} has ended. GetTask returns its result.`);
    yield StreamResponse.fromJSON({ task: log.task.toJson() });
    yield* this.#updates(log);
  }

  async getTask({ id, historyLength }: GetTaskRequest): Promise<Task> {
    checkHistoryLength(historyLength);
    return Task.fromJSON((await this.#load(id)).task.toJson(historyLength));
  }

  async listTasks(request: ListTasksRequest): Promise<ListTasksResponse> {
    checkHistoryLength(request.historyLength);
    return this.#service.listing.list(this.#owner, request);
  }

  async cancelTask({ id }: CancelTaskRequest): Promise<Task> {
    const log = await this.#load(id);
    this.#demandCall(log.task.turns[0]?.method);
    if (!log.task.hasEnded) await this.#service.jobs.cancel(log);
    const task = await log.catchUp();
    if (task.state !== 'CANCELED') throw new TaskNotCancelableError(`Task ${id} has ended already.`);
    return Task.fromJSON(task.toJson());
  }

  async *#updates(log: TaskLog): AsyncGenerator<StreamResponse, void, undefined> {
    for await (const updates of log.follow(this.#signal)) {
      for (const update of updates) yield StreamResponse.fromJSON(update);
      if (updates.length > 0 && log.task.isSettled) return;
    }
    throw new QuorateError('STOPPED', 'This server is stopping. The task goes on: subscribe to it again.');
  }

  #demandCall(method: string | undefined): void {
    const { id, client } = this.#agent;
    if (client !== undefined) demand(client, { verb: 'call', resource: 'agents', name: id, part: method });
  }

  async #load(id: string): Promise<TaskLog> {
    if (id.trim() === '') throw new RequestMalformedError('The id of the task is missing.');
    const name = logPrefix(this.#owner) + id;
    const log = isLogName(name) ? new TaskLog(this.#service.mesh, name) : undefined;
    if (log !== undefined && (await log.catchUp()).exists) return log;
    throw new TaskNotFoundError(`This agent has no task ${id.slice(0, 100)}. It may have expired.`);
  }

  /** Returns the log of the message's task, read as far as that message, or further if it came before. */
  async #submit(request: SendMessageRequest): Promise<TaskLog> {
    const { mesh, jobs, attempts, deduplicate } = this.#service;
    const sent = messageIn(request);
    const { id: agent, record, client } = this.#agent;
    // Clients that copy an example send other messages under the same id.
    const key = digestOf(...this.#owner, sent.messageId, sent.parts, sent.metadata, deduplicate || crypto.randomUUID());
    const context = sent.contextId ?? uuidOf(digestOf(key));
    const log = sent.taskId
      ? await this.#load(sent.taskId)
      : new TaskLog(mesh, logPrefix(this.#owner) + taskIdOf(context, key));
    const task = sent.taskId ? log.task : await log.catchUp();
    const ids = task.exists ? task.ids : { taskId: taskIdOf(context, key), contextId: context };
    if (sent.contextId !== undefined && sent.contextId !== ids.contextId)
      throw new RequestMalformedError(`Task ${ids.taskId} belongs to another context. Leave out the contextId.`);
    if (task.turns.some((turn) => turn.key === key)) return log;
    const turn = task.turns.length;
    if (turn === 0 || task.isAsking) {
      const skill = sent.metadata?.skill ?? request.metadata?.skill;
      const usual = this.#service.method ?? (client === undefined ? '' : onlyMethodOf(record));
      const method = task.turns[0]?.method ?? (methodOf(this.#agent, skill) || usual);
      this.#demandCall(method);
      if (client !== undefined) {
        await mesh.access.gate.stateLimits(client, { verb: 'add', resource: 'tasks', name: undefined });
        await mesh.access.gate.stateLimits(client, { verb: 'call', resource: 'agents', name: agent });
      }
      await jobs.submit(log, {
        agent,
        attempts,
        event: { type: 'message', turn, key, method, subject: client?.subject, message: { ...sent, ...ids } },
      });
      const isDecided = (): boolean => task.turns.length > turn || task.hasEnded;
      await log.until(isDecided, this.#signal, 30_000);
      if (!isDecided())
        throw new QuorateError('TIMED_OUT', 'The message is stored, but its task cannot be read. Send it again.');
      if (task.turns[turn]?.key === key) return log;
    }
    const why = task.hasEnded ? 'has ended. Leave out the taskId to start another' : 'is not waiting for input';
    throw new UnsupportedOperationError(`Task ${ids.taskId} ${why}.`);
  }
}

function messageIn({ message, configuration }: SendMessageRequest): MessageJson {
  if (!message?.messageId) throw new RequestMalformedError('A message with a messageId is required.');
  const sent = Message.toJSON(message) as MessageJson;
  if (message.parts.length === 0 || !sent.parts.every(hasContent))
    throw new RequestMalformedError('A message needs at least one part, and each part needs text, data, raw or url.');
  if (configuration?.taskPushNotificationConfig !== undefined) throw new PushNotificationNotSupportedError();
  checkHistoryLength(configuration?.historyLength);
  return sent;
}

function checkHistoryLength(length: number | undefined): void {
  if (length !== undefined && !(length >= 0)) throw new RequestMalformedError('historyLength must be 0 or more.');
}
