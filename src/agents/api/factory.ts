/** The factory of a supervised agent, and what it receives. */

import type { AgentId, Value } from '../../base/value.ts';
import type { AgentHandler } from '../../protocols/messaging/messaging.ts';
import type { AgentStreams } from '../../work/streams/streams.ts';
import type { AgentAlarms } from './alarms.ts';
import type { AnyApi, StartedAgent, StartOptions } from './starting.ts';

/** The argument of an agent's factory. Its functions can be destructured. */
export interface AgentContext<State = Value, Input = Value> extends RunContext<State, Input> {
  /** Calls of the agent's own methods at later times. They outlast its process, and wake it. */
  readonly alarms: AgentAlarms;
  /** The agent's durable streams. A durable agent stays awake while it has one open. */
  readonly streams: AgentStreams;
}

/** The part of the context that describes one run of the agent. */
export interface RunContext<State = Value, Input = Value> {
  readonly id: AgentId;
  readonly kind: string;
  /** The `input` that was passed to `start`. */
  readonly input: Input | undefined;
  /** The state that the agent saved last, on any node; undefined if it has saved nothing. */
  readonly state: State | undefined;
  /**
   * Saves the state that the agent receives at its next start, on any node. Pass the whole state, of up to 64 MiB: only
   * the changed parts are sent. The state is kept until `agents.delete`, even if the agent ends.
   *
   * @remarks
   * It takes one commit, and resolves when a quorum has the state on disk.
   * Without a quorum, it rejects with `NOT_REGISTERED` within 9 s, and the agent ends until the quorum is back. That
   * state may or may not have been stored.
   *
   * With `merge` or `consistency: 'eventual'`, it resolves when the state is on this node's disk, and:
   * - Up to 16 KiB, it has been sent to all nodes. The validators get it when the agent ends.
   * - Above that, it is on the disks of a quorum. Without a quorum, another reachable node keeps a copy until then.
   *
   * Throws `PAYLOAD_TOO_LARGE`, `UNSUPPORTED_VALUE`, and `NOT_REGISTERED` once the agent runs elsewhere. States that
   * the validators keep count towards the storage quota. At the quota, a state above 16 KiB cannot grow
   * (`LIMIT_EXCEEDED`). Smaller ones can, until the reserve is used up too.
   *
   * If a handler throws after its value or size was refused, the agent restarts from its last saved state. A handler
   * that catches the refusal must undo its own change, and so must a `temporary` agent.
   */
  save(state: State): Promise<void>;
  /** Aborts when the agent must end on this node. It then has `stopTimeoutMs` to finish. */
  readonly signal: AbortSignal;
  /**
   * The fencing token, with `consistency: 'strong'`. It is higher than that of every earlier run.
   * Send it with each write, so that a database can reject an older run.
   */
  readonly token: number | undefined;
  /** Ends the agent because its work is done. With `restart: 'permanent'` it starts again. */
  done(): void;
  /** Ends the agent with an error. It starts again, unless `restart` is `temporary`. */
  fail(error: unknown): void;
  /**
   * Starts a child agent, which ends when this agent ends. Give each child an id: the factory runs again after each
   * restart or move, and then finds the same child instead of starting another.
   * The child must be of a supervised kind. For a durable agent, use `agents.get`.
   */
  startChild<Api = AnyApi>(kind: string, options?: StartOptions): Promise<StartedAgent<Api>>;
}

/**
 * Creates the agent: a function, an object of methods, or an instance of a class.
 * The mesh calls the agent's `[Symbol.asyncDispose]`, if it has one, when the agent ends on this node.
 */
export type AgentFactory<Api extends AgentHandler, State, Input> = (
  context: AgentContext<State, Input>,
) => Api | Promise<Api>;
