/** The public types of `tasks.select`. */

import type { Where } from '../../../base/selection/conditions.ts';
import type { Thrown } from '../../../base/thrown.ts';
import type { TaskState } from '../../../protocols/coordination/primitives/tasks/tasks.ts';
import type { TaskChanges } from '../../bulk/api/changes.ts';
import type { SelectedItem, Selection } from './selection.ts';

export interface SelectsTasks {
  /**
   * Selects tasks of all queues and homes by the fields of `SelectedTask`, and by `input.*`. Throws `INVALID_CRITERIA`
   * for a term that is empty or mistyped.
   *
   * @example
   * await mesh.tasks.select('queue=mail input.tenant=acme').cancel();
   */
  select(where: Where): TaskSelection;
}

/** Its tasks come queue by queue: by key, or with a term on `state` or `open`, by state and last change. */
export interface TaskSelection extends Selection<SelectedTask>, TaskChanges {}

export interface SelectedTask extends SelectedItem {
  /** The queue, a space and the key. */
  readonly id: string;
  readonly queue: string;
  readonly key: string;
  readonly state: TaskState;
  readonly open: boolean;
  readonly group: string | undefined;
  /** The user who has added it. */
  readonly subject: string | undefined;
  readonly priority: number;
  readonly failures: number;
  /** Why its last attempt has failed, unless it is done. */
  readonly failure: Thrown | undefined;
  /** The same without the ids and numbers in which like failures differ. */
  readonly error: string | undefined;
  /** These three are set while it asks a human. */
  readonly question: string | undefined;
  readonly questionId: string | undefined;
  readonly askedAt: number | undefined;
  readonly addedAt: number;
  readonly changedAt: number;
}
