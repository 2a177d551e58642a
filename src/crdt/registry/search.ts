/** The public types of `agents.find`. */

import type { NodeId } from '../../base/identity/node-id.ts';
import type { AgentId, Value } from '../../base/value.ts';

/**
 * Agents in a page of `agents.find`, and in the result of `flow.find`. A higher `limit` is refused with
 * `INVALID_ARGUMENT`.
 * @limit Agents
 */
export const maxFound = 1_000;

/** An agent that matches the criteria of a search. */
export interface FoundAgent {
  readonly id: AgentId;
  readonly kind: string | undefined;
  /** The node on which it is awake. Undefined while it sleeps. */
  readonly node: NodeId | undefined;
  /** For a sleeping agent, the zone in which it saved last, or `default` if release 0.2.0 or an earlier one did that. */
  readonly zone: string;
  readonly capabilities: readonly string[];
  readonly version: string | undefined;
  /** The `custom` of its kind, with what `metadata` has made of its state. */
  readonly custom: Readonly<Record<string, Value>>;
}

export interface FindOptions {
  /** The most agents in the page, up to 1,000. Default 100. */
  readonly limit?: number | undefined;
  /** Only the agents whose ids begin with this. Default: all. */
  readonly prefix?: string | undefined;
  /** Only the agents that live in this home, and no other home is asked. That of the root is ''. Default: all. */
  readonly home?: string | undefined;
  /** Continues behind this id, such as the `next` of the page before. */
  readonly after?: AgentId | undefined;
  readonly signal?: AbortSignal | undefined;
  /** How long each read from the validators may take, in milliseconds. Default: that of `coordination`. */
  readonly timeoutMs?: number | undefined;
}

export interface FoundAgents {
  /** Ordered by id. */
  readonly agents: readonly FoundAgent[];
  /** Set if more agents may match: pass it as `after`. Even a page that is not full may have it. */
  readonly next: AgentId | undefined;
  /**
   * The kinds whose `metadata` has changed in a deploy, and whose host is still indexing their stored states. Until it
   * has finished, some of their agents match by their earlier metadata. Empty if the criteria do not read `custom`.
   */
  readonly indexing: readonly string[];
  /** Set if homes that may have matches did not answer. The page lacks their agents, and `next` passes them by. */
  readonly absent?: readonly string[] | undefined;
}
