/**
 * The messaging protocol: sends messages to an agent by id or by criteria, wherever it runs.
 *
 * Delivery is at most once by default. A failed call reports one of these outcomes:
 * - `NOT_DELIVERED`: the handler never saw the message, so a retry is safe.
 * - `REJECTED`: the message was refused before the handler (overload, no such agent, draining).
 * - `UNKNOWN_OUTCOME`: the call expired, was cancelled or lost its connection after sending.
 * - `HANDLER_FAILED`: the handler ran and threw.
 */
import type { StandardSchemaV1 } from '@standard-schema/spec';
import type { QuorateError } from '../../base/errors.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import type { TraceContext } from '../../base/reporting/telemetry.ts';
import type { AgentId, Value } from '../../base/value.ts';
import type { Criteria } from '../../crdt/registry/criteria.ts';
import type { CallAllOptions, CallOptions, CastAllOptions, CastOptions, StreamOptions } from './call-options.ts';
import type { AgentRef } from './ref.ts';

/** The id of the node that wrote a message, or `via <id>` if that node only forwarded it. */
export type CallerNode = NodeId | `via ${NodeId}`;

/** Describes a call to its handler: the caller, the deadline and the cancellation. */
export interface CallContext {
  /** The id of the agent that was called. */
  readonly agent: AgentId;
  /** The method that was called, or an empty string if the caller specified none. */
  readonly method: string;
  /**
   * The id of the node that made the call, authenticated by the transport.
   *
   * It is `via <id>` if that node only forwarded the message, in which case any member may be the author. This happens
   * for a cast that followed its agent to another node, and for what a lost device had not sent before an upgrade.
   * A `call` is never forwarded. Check callers against an allow list, not a deny list. That also refuses what honest
   * nodes have forwarded.
   */
  readonly callerNode: CallerNode;
  /** The calling agent, as claimed by its node. Undefined if the application itself made the call. */
  readonly callerAgent: AgentId | undefined;
  /**
   * The subject of a client's token, or the one that a member has stated. Nested calls do not inherit it.
   * A team passes it on to its members.
   */
  readonly subject?: string | undefined;
  /**
   * Aborts at the deadline, when the caller cancels or disconnects, and when the agent is unregistered. The reason is a
   * `QuorateError`. With an idempotency key, a disconnect does not abort it, because the caller may retry to get the
   * reply.
   */
  readonly signal: AbortSignal;
  /** Returns the milliseconds until the caller's deadline, or Infinity for a stream that is not part of a call. */
  remainingMs(): number;
  readonly idempotencyKey: string | undefined;
  /**
   * The trace context: the span of this call if an OpenTelemetry SDK is running, and otherwise the context that the
   * caller sent.
   */
  readonly trace: TraceContext | undefined;
  /** True if the caller used `stream`. A handler can then return an async iterable, and otherwise the whole reply. */
  readonly takesStream?: boolean;
  /** The items that the caller streams to the handler. Empty for `call` and `cast`. */
  readonly input: AsyncIterable<Value>;
  /**
   * Use this for nested calls. They inherit the remaining deadline, the cancellation, the trace and this agent's id.
   */
  readonly mesh: Messaging;
}

/**
 * Handles a message. Returns the reply, or an async iterable (such as an async generator) for a streamed reply.
 *
 * A thrown error reaches the caller as the `cause` of `HANDLER_FAILED`, with its fields and causes. Caller and handler get their
 * own copies of message and reply, even in one process.
 *
 * @remarks
 * A handler does not inherit its caller's `AsyncLocalStorage`, so put what it needs into the message. It starts in the
 * context in which the mesh was created, as do workflows, voters, bidders, and an agent's factory and disposal. A
 * task's handler runs in the context in which `work` was called. Listeners can run in that of any call.
 */
export type MethodHandler = (message: never, context: CallContext) => unknown;

/** An object that is not a function. */
type Instance = object & { readonly [Symbol.hasInstance]?: never };

/**
 * The implementation of an agent: one function for all messages, an object of functions, or a class instance. Methods
 * are called with the usual `this`.
 *
 * Callers cannot call methods whose names begin with `_` or `#`, functions in instance fields, or methods inherited
 * from built-in classes. TypeScript's `private` does not protect a method.
 *
 * @example
 * class Researcher { async ask({ question }: { question: string }) { … } }
 * await mesh.registry.register('ada', new Researcher());
 * await mesh.ref<Researcher>('ada').ask({ question: '…' });
 */
export type AgentHandler = MethodHandler | { readonly [method: string]: MethodHandler } | Instance;

/** One agent's result in `callAll`: its reply or its error. */
export type Answer<Reply = Value> = Answered<Reply> | Unanswered;

export interface Answered<Reply = Value> {
  readonly ok: true;
  /** The agent that was called. */
  readonly agent: AgentId;
  readonly value: Reply;
  /** The fallback agent that answered, if the breaker of `agent` was open. */
  readonly fallback?: AgentId;
}

export interface Unanswered {
  readonly ok: false;
  readonly agent: AgentId;
  /** The error that `call` or `cast` would have thrown. */
  readonly error: QuorateError;
}

/** One answer per agent, in order of arrival. Each new loop sends the message to the same agents again. */
export interface Answers<Reply = Value> extends AsyncIterable<Answer<Reply>> {
  /** The agents that are called. */
  readonly agents: readonly AgentId[];
}

export interface CastResult {
  readonly sent: readonly AgentId[];
  readonly failed: readonly Unanswered[];
}

/**
 * Sends messages to agents, by id or by criteria. Each is delivered at most once.
 *
 * @remarks
 * Messages from one node to one agent start in the order in which they were sent, but can finish in any order. A
 * message can be overtaken if it is larger than 16 KiB, if it is retried, if its connection broke, or if its agent is
 * moving. The items of a stream arrive in order and exactly once, or the stream fails.
 *
 * A relay that stops breaks the calls, casts and streams that go through it. A limit fails only the call or stream that
 * exceeds it.
 */
export interface Messaging {
  /**
   * Sends `message` and resolves with the reply. Rejects with `NOT_DELIVERED`, `REJECTED`, `UNKNOWN_OUTCOME`,
   * `HANDLER_FAILED`, `NO_MATCH` (no agent matches the criteria), `PAYLOAD_TOO_LARGE`, `UNSUPPORTED_VALUE` or
   * `INVALID_ARGUMENT`.
   */
  call<Reply = Value>(target: AgentId | Criteria, message: unknown, options?: CallOptions): Promise<Reply>;
  /**
   * Sends `message` without waiting for a reply. Resolves when the message is in the agent's mailbox. Rejects like
   * `call`, including with `UNKNOWN_OUTCOME`. A cast sent by a handler is not cancelled when the handler's own call
   * ends.
   */
  cast(target: AgentId | Criteria, message: unknown, options?: CastOptions): Promise<void>;
  /**
   * Calls every agent that currently matches, or every agent in a list of ids. A failed call yields an answer with its
   * error. Leaving the loop early cancels the calls in flight. Criteria skip sleeping agents, and those with a home that
   * run on other nodes. `agents.find` has both.
   *
   * Throws `INVALID_ARGUMENT`, `INVALID_CRITERIA`, `UNSUPPORTED_VALUE` or `STOPPED`. It does not throw if no agent
   * matches.
   *
   * @example
   * for await (const answer of mesh.callAll({ capabilities: 'review' }, { text })) {
   *   console.log(answer.agent, answer.ok ? answer.value : answer.error.code);
   * }
   */
  callAll<Reply = Value>(
    target: readonly AgentId[] | Criteria,
    message: unknown,
    options?: CallAllOptions,
  ): Answers<Reply>;
  /**
   * Casts to every agent that currently matches, or to every agent in a list of ids. Resolves when each cast has
   * reached its mailbox or failed. Rejects with the same errors as `callAll`.
   *
   * @example
   * const { sent, failed } = await mesh.castAll({ kind: 'cache' }, { clear: true });
   */
  castAll(target: readonly AgentId[] | Criteria, message: unknown, options?: CastAllOptions): Promise<CastResult>;
  /**
   * Streams the reply of an agent, with backpressure. `timeoutMs` applies to each item, not to the whole stream.
   * Leaving the loop early cancels the handler.
   */
  stream<Item = Value>(target: AgentId | Criteria, message: unknown, options?: StreamOptions): AsyncIterable<Item>;
  /**
   * Returns a typed proxy for an agent. `ref<Counter>('counter').count(text)` is equivalent to
   * `call('counter', text, { method: 'count' })`, with the types of the handler `Counter`. Does not check whether the
   * agent exists.
   */
  ref<Api>(target: AgentId | Criteria): AgentRef<Api>;
}

/**
 * The schemas that validate an agent's messages: one per method, and `input` for all other messages to a function
 * handler.
 */
export interface InputSchemas {
  readonly methods?: ReadonlyMap<string, StandardSchemaV1>;
  readonly input?: StandardSchemaV1;
}

/** Access to the handlers of this process, which the registry provides to messaging. */
export interface LocalHandlers {
  get(id: AgentId): AgentHandler | undefined;
  schemas(id: AgentId): InputSchemas | undefined;
  /** Calls `listener` when a local agent is unregistered, so that its mailbox can be emptied and its calls aborted. */
  onGone(listener: (id: AgentId) => void): () => void;
  /** Marks a local agent as hanging or recovered. Callers prefer other agents to a hanging one. */
  setHanging(id: AgentId, hanging: boolean): void;
}

/** The load of one agent on this node. */
export interface MailboxStatus {
  readonly agent: AgentId;
  readonly running: number;
  readonly queued: number;
}
