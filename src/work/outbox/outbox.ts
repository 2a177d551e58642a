/**
 * Messages that this node sends as soon as it can. They stay on disk while the link to the rest of the mesh is down,
 * even across restarts, and are applied once.
 *
 * The outbox is for devices that report to registered agents or to task queues. Durable agents use `send`.
 */

import type { NodeId } from '../../base/identity/node-id.ts';
import type { Thrown } from '../../base/thrown.ts';
import type { AgentId, Value } from '../../base/value.ts';
import type { NewTask, Task } from '../../protocols/coordination/primitives/tasks/tasks.ts';

/**
 * Stores messages on disk, and sends them when their receiver can be reached. A stored message is applied, or else
 * reported by the event `undelivered`. Messages from one node to one receiver keep their order, and an unreachable
 * receiver does not delay the others. `quorate outbox` lists what is waiting.
 *
 * Between durable agents, use an action's `send` instead: it commits with the state, and runs once.
 *
 * @remarks
 * When a handler ends, its node stores a receipt, by which it recognises a repeated message. A handler can still run
 * twice if:
 * - its node dies or stops before it has stored the receipt;
 * - its agent moves before the new host has the receipt, and only the sender finds the former host unreachable;
 * - its answer was lost, and its node has dropped the receipt to make room for newer ones;
 * - a node that forwards the messages of a lost device crashes, is cut off, or takes more than 10 s to finish those in
 *   flight when it stops or the device returns. This affects one message to each receiver.
 *
 * Where a repeat matters, give each message an id. If one must never run late, put a deadline into it.
 *
 * An open circuit breaker or a rate limit on the sender delays a message. It never goes to a fallback agent.
 *
 * The messages are stored in the device's home, which has only one copy if it has one validator. When a device has been
 * away for ten minutes, and its home has a quorum, another node there forwards its messages. The receiver then sees
 * `via <id of that node>` as `callerNode`, and tasks have that node as `addedBy`. The forwarder holds the zone's lock
 * `outbox/<id of the device>`. A device that returns or restarts waits until that lock is free, whoever holds it.
 */
export interface Outbox {
  /**
   * Stores a message for an agent. Resolves when it is stored, which needs no link. The handler runs once, or twice if
   * its node dies before it answers. Its reply is dropped.
   *
   * Throws `INVALID_ARGUMENT`, `PAYLOAD_TOO_LARGE` (more than `calls.maxMessageBytes` less 8 KiB), `LIMIT_EXCEEDED`
   * when the zone's storage is full, and the errors of any command to the zone's validators.
   *
   * @example
   * const report = await mesh.outbox.cast('head-office', { sold: 3 }, { method: 'report' });
   * await report.applied(); // Only where you want to wait until it has arrived.
   */
  cast(agent: AgentId, message: unknown, options?: OutboxOptions & { readonly method?: string }): Promise<Kept>;
  /** Stores a task for a mesh-wide queue. Throws like `cast`, but takes up to 64 MiB, as `finishTask` does. */
  addTask(queue: string, task: NewTask, options?: OutboxOptions): Promise<Kept>;
  /**
   * Stores the result of a task that this node took from a mesh-wide queue. Take such tasks with a long `leaseMs`. If
   * the lease expires before the result arrives, another worker gets the task, and the result is rejected.
   */
  finishTask(queue: string, task: Pick<Task, 'key' | 'token'>, result: unknown, options?: OutboxOptions): Promise<Kept>;
  /**
   * Lists the last 1,000 entries that were applied or failed since this node started, then the pending ones. The first
   * read needs the zone's validators, and rejects if they do not answer.
   */
  list(): AsyncIterable<OutboxEntry>;
}

export interface OutboxOptions {
  /**
   * How long to keep the entry, in milliseconds, up to 30 days. After that it is dropped, and the event `undelivered`
   * reports it. Default: until it is delivered.
   *
   * A clock may be wrong after a restart, so the node then tries each entry for this long again, up to an hour.
   */
  readonly keepMs?: number;
  readonly signal?: AbortSignal;
}

/** A stored message, task or result. */
export interface Kept {
  readonly key: string;
  /** Waits until the entry has been applied. Throws `HANDLER_FAILED`, with the reason, if it was refused or expired. */
  applied(options?: { readonly signal?: AbortSignal }): Promise<void>;
}

export interface OutboxEntry {
  readonly key: string;
  /** The node that added the entry: this one, or an absent node of its zone on whose behalf this one sends. */
  readonly node: NodeId;
  /** Agent or queue. */
  readonly to: string;
  readonly state: 'kept' | 'applied' | 'failed';
  /** Why it failed. */
  readonly error: string | undefined;
  /** Milliseconds since 1970. */
  readonly keptAt: number;
  /** Without `keepMs`, the latest time that a `Date` can hold. */
  readonly keptUntil: number;
}

/**
 * Reports an entry that expired, was refused, or whose handler threw.
 *
 * @remarks
 * It also reports an unknown outcome: the agent moved before its answer arrived, and its former node does not respond.
 * If that node is `removed` by then, the message runs on the new node instead.
 *
 * Other members of the zone can cancel an entry. If its owner was switched off then, it reports an unknown outcome when
 * it restarts within an hour, and nothing after that.
 */
export interface Undelivered {
  readonly key: string;
  readonly to: string;
  readonly error: string;
  /** The same error in full. If the handler threw, its `cause` is what it threw. */
  readonly failure: Thrown;
  /** The stored message, task or result. */
  readonly value: Value;
}
