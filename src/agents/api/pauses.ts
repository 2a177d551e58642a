/** The types of `agents.pause`, `unpause` and `paused`. */

import type { AgentId } from '../../base/value.ts';
import type { StartOptions } from './starting.ts';

/** All agents of a kind, or one agent. */
export type PauseTarget = { readonly kind: string } | { readonly id: AgentId };

export interface PauseOptions extends Pick<StartOptions, 'signal' | 'timeoutMs'> {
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
  /** A sentence for each thing that the change does not cover, such as absent homes, linked sites and plain methods. */
  readonly notes: readonly string[];
}
