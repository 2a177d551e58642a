/** The public types of `workflows.select`. */

import type { Where } from '../../../base/selection/conditions.ts';
import type { WorkflowStatus } from '../../../work/workflows/status.ts';
import type { RunChanges } from '../../bulk/api/changes.ts';
import type { SelectedItem, Selection, SelectionPageOptions } from './selection.ts';

export interface SelectsRuns {
  /**
   * Selects runs of all homes by the fields of `RunFields`, by `input.*`, and by an open `approval` with its
   * `question.*` and `askedAt`. Throws `INVALID_CRITERIA` for a term that is empty or mistyped.
   *
   * @example
   * const { groups } = await mesh.workflows.select('state=failed since=1h').count({ by: ['error', 'release'] });
   */
  select(where: Where): RunSelection;
}

export interface RunSelection extends Selection<SelectedRun, RunPageOptions>, RunChanges {}

export interface SelectedRun extends Omit<WorkflowStatus, keyof RunFields>, RunFields, Pick<SelectedItem, 'fields'> {
  /** What would be lost with an ended run, besides its history. @internal */
  readonly keptFor: 'debt' | 'dependent' | 'key' | undefined;
  /** The oldest open approval that matches, if a term or a field names `approval`, `question` or `askedAt`. */
  readonly approval?: string | undefined;
  readonly askedAt?: number | undefined;
  /** The ids of all that match. @internal */
  readonly approvalIds?: readonly string[];
}

export interface RunPageOptions extends SelectionPageOptions {
  /** Default: the newest first. */
  readonly oldestFirst?: boolean | undefined;
}

/** The fields of a run that terms can name, besides its `id`, `workflow`, `state`, `startedAt` and `endedAt`. */
export interface RunFields {
  /** These three are set for the call of an agent, and not for its children. */
  readonly agent: string | undefined;
  readonly kind: string | undefined;
  readonly action: string | undefined;
  /** The user for whom the run works. */
  readonly subject: string | undefined;
  /** The error of a failed run, without the ids and numbers in which like failures differ. */
  readonly error: string | undefined;
  readonly release: string | undefined;
  /** The id of the run that began its chain. */
  readonly origin: string;
  readonly depth: number;
  /** That of the root is ''. */
  readonly home: string;
  /** The end of the run, or the latest event of an open one. `since` and `until` compare this. */
  readonly changedAt: number;
  readonly open: boolean;
  readonly owed: boolean;
  /** It has been run again. */
  readonly rerun: boolean;
  /** Another run has started it with `flow.child`. */
  readonly child: boolean;
}
