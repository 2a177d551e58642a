/** The types of the pauses of kinds, agents and workflows. */

import type { AgentId } from '../../../base/value.ts';
import type { AcrossHomes } from '../../../work/homes/listing-options.ts';

export interface Pauses {
  /**
   * Stops the durable work of a kind or an agent until `unpause`, also through restarts. Calls, messages and alarms are
   * still stored, queries still answer, and open runs and their children stop before their next step. Undos still run.
   * Throws `NOT_FOUND` for an unknown kind, `NOT_PERMITTED` for a supervised one, and `NO_QUORUM`.
   *
   * @example
   * await mesh.agents.pause({ kind: 'payment' }, { reason: 'the provider is down' });
   */
  pause(target: PauseTarget, options?: PauseOptions): Promise<PauseOutcome>;
  /** Ends the pause of exactly this target. Its runs go on gradually, oldest first, unless they were paused singly. */
  unpause(target: PauseTarget, options?: PauseOptions): Promise<PauseOutcome>;
  /** Yields the paused kinds, and then the agents that were paused by their ids. */
  paused(options?: ListPausesOptions): AsyncIterable<AgentPause>;
  /** Yields all pauses: those of kinds, agents, workflows and queues, in that order. */
  allPaused(options?: ListPausesOptions): AsyncIterable<Pause>;
}

export type ListPausesOptions = Pick<PauseOptions, 'signal' | 'timeoutMs'> & AcrossHomes;

export interface WorkflowPauses {
  /**
   * Stops all runs of a workflow until `unpause`, also through restarts. Open runs stop before their next step, and new
   * ones are stored and do not begin. Undos still run. Throws `NOT_FOUND` for an unknown workflow, and `NO_QUORUM`.
   *
   * @example
   * await mesh.workflows.pause('release', { reason: 'the registry is down' });
   */
  pause(workflow: string, options?: PauseOptions): Promise<PauseOutcome>;
  /** Ends the pause of a workflow. Its runs go on gradually, oldest first, unless they were paused singly. */
  unpause(workflow: string, options?: PauseOptions): Promise<PauseOutcome>;
}

export interface Pause {
  readonly sort: 'kind' | 'agent' | 'workflow' | 'queue';
  readonly name: string;
  /** `by` and `since` are undefined for a queue whose pause was stored without them. */
  readonly by: string | undefined;
  readonly reason: string | undefined;
  /** Milliseconds since 1970. */
  readonly since: number | undefined;
}

export interface PauseDetails {
  /** Its own pause, or else that of its kind. */
  readonly pause?: AgentPause;
}

/** All agents of a kind, or one agent. */
export type PauseTarget = { readonly kind: string } | { readonly id: AgentId };

export interface PauseOptions {
  readonly signal?: AbortSignal;
  /** How long to wait for the validators, in milliseconds. Default: `coordination.timeoutMs` of the mesh. */
  readonly timeoutMs?: number;
  /** Why. Health, the statuses of runs and the operations log show it. */
  readonly reason?: string | undefined;
  /** Who asks. Default: the name of this node. */
  readonly by?: string | undefined;
}

export interface AgentPause {
  readonly kind: string;
  /** Undefined if the whole kind is paused. */
  readonly id: AgentId | undefined;
  readonly by: string;
  readonly reason: string | undefined;
  /** Milliseconds since 1970. */
  readonly since: number;
}

export interface PauseOutcome {
  /** False if the target was paused or unpaused already. A repeated pause keeps its first reason and time. */
  readonly hasChanged: boolean;
  /** The homes that have not confirmed the change. Each catches up by itself. */
  readonly absent: readonly string[];
  /** A sentence for each thing that the change does not cover, such as absent homes and linked sites. */
  readonly notes: readonly string[];
}
