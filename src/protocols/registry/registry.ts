/**
 * The registry protocol: finds agents by id and by capability. Reads are local and synchronous in every mode.
 *
 * `LocalRegistry` implements it for one process. `ClusterRegistry` extends that with the signed feeds of all nodes.
 * Other implementations can be tested with `quorate/conformance`.
 */

import type { AgentId, Value } from '../../base/value.ts';
import type { Criteria } from '../../crdt/registry/criteria.ts';
import type { QueryOptions, ResolveOptions } from '../../crdt/registry/queries.ts';
import type { AgentMetadata, AgentRecord } from '../../crdt/registry/record.ts';
import type { AgentHandler } from '../messaging/messaging.ts';
import type { AgentTool } from './tools.ts';

/** Reports that this node lost an id that it had not unregistered. */
export interface LostEvent {
  readonly id: AgentId;
  /**
   * Why the id was lost.
   * - `conflict`: another node's claim won. It was either earlier (discovered when a partition healed) or granted by
   *   the validators.
   * - `lease`: the validators' lease expired, because this process was paused or could not reach them for too long.
   */
  readonly reason: 'conflict' | 'lease';
  /** The record of the lost registration. */
  readonly record: AgentRecord;
  /** The record that now holds the id. After `lease`, there may be none yet. */
  readonly winner: AgentRecord | undefined;
}

export interface RegisterOptions {
  /**
   * How the id is claimed. Default `eventual`.
   * - `eventual`: registers immediately. If two nodes claim the same id, the earlier claim eventually wins.
   * - `strong`: the validators grant the id to one node at a time, even if some nodes are malicious. This needs a
   *   quorum. If the node stops responding, its lease expires (30 s). If its process exits, it ends at once.
   *
   * @remarks
   * Clocks decide which eventual claim is earlier, so run NTP. A registration from a clock more than 60 s ahead stays
   * hidden until its time is due. A malicious member can back-date a claim to steal an id.
   *
   * A strong id is renewed automatically. When it changes owner, two nodes may answer to it for a moment, and
   * `record.strong.token` is higher for the new one.
   */
  readonly consistency?: 'eventual' | 'strong';
  /** Only for `consistency: 'strong'`. */
  readonly signal?: AbortSignal;
  /** Only for `consistency: 'strong'`. Default: `coordination.timeoutMs`. */
  readonly timeoutMs?: number;
}

/** A handle with which the owner updates or ends a registration. */
export interface Registration<Custom = Record<string, Value>> {
  readonly id: AgentId;
  readonly record: AgentRecord<Custom>;
  /** False after `unregister`, after the mesh stopped, and after the id was lost. */
  readonly active: boolean;
  /**
   * Replaces the given metadata fields and keeps the others. An update that changes nothing is not replicated. Rejects
   * with `INVALID_METADATA` or `NOT_REGISTERED`.
   */
  update(changes: Partial<AgentMetadata<Custom>>): Promise<void>;
  /** Removes the agent. Idempotent. Resolves when it is removed locally. Other nodes learn of it shortly afterwards. */
  unregister(): Promise<void>;
  /**
   * Calls `listener` once when the id is lost (see `LostEvent`), or immediately if it is already lost. Returns a
   * function that removes the listener.
   */
  onLost(listener: (event: LostEvent) => void): () => void;
  [Symbol.asyncDispose](): Promise<void>;
}

export type RegistryEvent<Custom = Record<string, Value>> =
  | { readonly type: 'up'; readonly record: AgentRecord<Custom> }
  | { readonly type: 'update'; readonly record: AgentRecord<Custom>; readonly previous: AgentRecord<Custom> }
  | {
      readonly type: 'down';
      readonly record: AgentRecord<Custom>;
      readonly reason: 'unregistered' | 'node-down' | 'conflict' | 'no-match';
    };

export type BatchOperation<Custom = Record<string, Value>> =
  | {
      readonly op: 'register';
      readonly id: AgentId;
      readonly handler: AgentHandler;
      readonly metadata?: AgentMetadata<Custom>;
    }
  | { readonly op: 'update'; readonly id: AgentId; readonly changes: Partial<AgentMetadata<Custom>> }
  | { readonly op: 'unregister'; readonly id: AgentId };

export interface BatchResult<Custom = Record<string, Value>> {
  /**
   * `partial`: at least one operation failed or was skipped. `rolledBack`: an operation failed, and none took effect.
   */
  readonly status: 'complete' | 'partial' | 'rolledBack';
  /**
   * One result per operation, in order. `skipped` means that the operation was not tried, or was undone, because
   * another one failed. Its error then has that one's code, and that one's index in `data.failedOperation`.
   */
  readonly results: readonly (
    | { readonly ok: true; readonly registration?: Registration<Custom> }
    | { readonly ok: false; readonly error: Error; readonly skipped: boolean }
  )[];
}

/**
 * Registers agents, and finds them by id or by criteria. Once its mesh has stopped, every method throws `STOPPED`.
 *
 * @remarks
 * The registry is eventually consistent. Other nodes normally see a change within milliseconds, but there is no upper
 * limit. Nodes that have received the same changes show the same agents. The changes of one node arrive in order,
 * though intermediate values may be skipped. Changes of different nodes have no common order.
 *
 * When a call returns, you already see the agents that the answering node had registered. The reply waits up to 1 s for
 * that. Casts and streams do not wait.
 */
export interface Registry<Custom = Record<string, Value>> {
  /**
   * Registers `handler` under `id` on this node. The agent is visible locally when the promise resolves, and on other
   * nodes shortly afterwards. A strong registration takes the id from any node that claims it without a lease.
   *
   * Rejects with:
   * - `INVALID_ARGUMENT` or `INVALID_METADATA`, listing every invalid field.
   * - `ALREADY_REGISTERED`. The existing agent is not affected.
   * - `LIMIT_EXCEEDED`.
   * - With `consistency: 'strong'`, also the errors of coordination, such as `NO_QUORUM` and `UNKNOWN_OUTCOME`.
   *
   * @example
   * const leader = await mesh.registry.register('billing', handler, { capabilities: ['billing'] }, { consistency: 'strong' });
   * leader.record.strong?.token; // A fencing token for the storage that billing writes to.
   */
  register(
    id: AgentId,
    handler: AgentHandler,
    metadata?: AgentMetadata<Custom>,
    options?: RegisterOptions,
  ): Promise<Registration<Custom>>;
  /**
   * Applies several operations in order. `onError` determines what happens after a failure: `continue` (default) runs
   * the rest, `stop` skips the rest, and `rollback` undoes everything. With `rollback`, all operations are validated
   * before any is applied.
   *
   * Failures are reported in the result. Rejects with `INVALID_ARGUMENT` only if the arguments are not a valid batch.
   */
  batch(
    operations: readonly BatchOperation<Custom>[],
    options?: { readonly onError?: 'continue' | 'stop' | 'rollback' },
  ): Promise<BatchResult<Custom>>;
  /** Returns the agent with this id, wherever it runs. */
  lookup(id: AgentId): AgentRecord<Custom> | undefined;
  /**
   * Returns a new array of all matching records, ordered by id unless `orderBy` is given. Throws `INVALID_CRITERIA` for
   * invalid criteria or option values, and `INVALID_ARGUMENT` for an unknown option.
   */
  query(criteria?: Criteria, options?: QueryOptions): AgentRecord<Custom>[];
  count(criteria?: Criteria, options?: Pick<QueryOptions, 'scope'>): number;
  /**
   * Returns the methods of all matching agents as tools for an LLM. It includes the methods that are described in the
   * metadata, and function handlers that have an `input` schema. The replicas of a kind (`count`, `perZone`,
   * `onEveryNode`) share their tools, unless the criteria name an `id`. Throws like `query`.
   *
   * @remarks
   * An agent with a key (`KIND/KEY`), such as a durable one, is included only if the criteria name its `id` or its
   * `kind`, and only while it is awake. A method in `serverOnly` is never included.
   *
   * A shared tool has the `agent` `KIND@*`, and a call, cast or stream to that id reaches any healthy replica. If you
   * select by `node`, `zone` or `version`, the tool names the first matching replica instead.
   *
   * @example
   * const tools = mesh.registry.tools({ capabilities: 'research' });
   * // Give them to an LLM. When it wants to use the one called `name`, with `input`:
   * const tool = tools.find((tool) => tool.name === name);
   * const answer = await mesh.call(tool.agent, input, { method: tool.method });
   */
  tools(criteria?: Criteria, options?: QueryOptions): AgentTool[];
  /**
   * Chooses one agent, or returns undefined if there is none. For an id, it returns that agent regardless of its
   * health.
   *
   * For criteria, the strategy chooses among the matching agents that are not `unhealthy`. Agents on suspect nodes are
   * considered only if there are no others. Throws `INVALID_CRITERIA`, or `INVALID_ARGUMENT` for an invalid strategy.
   */
  resolve(target: AgentId | Criteria, options?: ResolveOptions<Custom>): AgentRecord<Custom> | undefined;
  /**
   * Works like `resolve`. A hybrid node starts before it has joined its mesh, so without a match this first waits until
   * it has joined, or has found that nobody answers.
   */
  find(target: AgentId | Criteria, options?: ResolveOptions<Custom>): Promise<AgentRecord<Custom> | undefined>;
  /**
   * Yields an `up` event for each agent that currently matches, and then an event for each change. An agent that stops
   * matching causes a `down` with reason `no-match`. An agent that moves to another node causes a `down` and an `up`.
   *
   * Each loop over the iterable starts a separate watch, which ends when `signal` aborts or the mesh stops. A reader
   * that falls 10,000 events behind receives only the latest state of each agent.
   */
  watch(
    criteria?: Criteria,
    options?: { readonly signal?: AbortSignal; readonly scope?: QueryOptions['scope'] },
  ): AsyncIterable<RegistryEvent<Custom>>;
}
