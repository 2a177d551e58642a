/** The parts of the overview that are about the application. */

import type { LoggedOperation } from '../../base/access/attribution.ts';
import type { KindActivity, MeshActivity } from '../../base/reporting/activity.ts';
import type { Mesh } from '../../node/mesh.ts';
import type { Action } from './actions.ts';

export interface Application {
  readonly activity: Pick<MeshActivity, 'kinds' | 'silent'>;
  /** Undefined while the validators cannot count runs. */
  readonly failures: Failures | undefined;
  /** By queue and error, the largest group first. Undefined while the validators cannot count tasks. */
  readonly failedTasks: readonly FailedTasks[] | undefined;
  /** Among the first hundred pauses: those of kinds and agents, and those of workflows and queues. */
  readonly pauses: readonly PauseRow[];
  readonly workPauses: readonly WorkPauseRow[];
  /** The latest entries of the operations log, newest first. */
  readonly operations: readonly LoggedOperation[];
}

/** The runs that have failed in the last day, unless a parent or a rerun has taken that up. */
export interface Failures {
  /** The largest first. */
  readonly groups: readonly FailureGroup[];
  /** How many failures are in other groups than these. */
  readonly others: number;
  /** The homes that did not answer. */
  readonly absent: readonly string[];
}

/** The failures of one action or workflow that have the same error and release. */
export interface FailureGroup extends Pick<KindActivity, 'sort' | 'name'> {
  readonly workflow: string;
  readonly error: string | undefined;
  readonly release: string | undefined;
  readonly count: number;
  /** How many of them are owed messages. */
  readonly owed: number;
  /** The latest of these runs, and when it failed. */
  readonly run: string;
  readonly latestAt: number;
  /** False for routine refusals, such as a declined card. */
  readonly isTrouble: boolean;
  /** Selects these runs. */
  readonly input: { readonly where: string };
  readonly acts: readonly Action[];
}

type AgentPause = ReturnType<Mesh['agents']['paused']> extends AsyncIterable<infer Pause> ? Pause : never;

export interface PauseRow extends AgentPause {
  readonly acts: readonly Action[];
}

export type Pause = ReturnType<Mesh['agents']['allPaused']> extends AsyncIterable<infer One> ? One : never;

export interface WorkPauseRow extends Pause {
  readonly sort: 'workflow' | 'queue';
  readonly acts: readonly Action[];
}

export interface FailedTasks {
  readonly queue: string;
  readonly error: string | undefined;
  readonly count: number;
  /** When the latest of them failed. */
  readonly latestAt: number;
  /** There were too many groups to list, so this queue may have more. */
  readonly hasOthers?: boolean;
}
