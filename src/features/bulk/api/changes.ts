/** The changes that a selection offers, and their report. */

import type { Attribution } from '../../../base/access/attribution.ts';
import type { SiteLeftOut } from '../../../base/links/left-out.ts';
import type { Value } from '../../../base/value.ts';
import type { OrderingOptions } from '../../../protocols/store/options.ts';
import type { Approval } from '../../../work/workflows/calls.ts';

/**
 * A *bulk change* is a run of the built-in workflow `quorate.bulk`. It goes on if this process ends, and
 * `workflows.get(report.id)` pauses or cancels it. It resolves also if some items have failed, so read its report.
 */
export interface BulkOptions extends Attribution {
  /** Changes nothing, and reports what would be changed or skipped. */
  readonly dryRun?: boolean | undefined;
  /** The most items to change in a second: 0.1 to 10,000. Default 100. Overload lowers it for a while. */
  readonly perSecond?: number | undefined;
  /** With `false`, resolves as soon as the change is stored. Default: when it has ended, or is paused or stuck. */
  readonly wait?: boolean | undefined;
  /** Called with the first report, and then whenever it changes. */
  readonly onProgress?: ((report: BulkReport) => void) | undefined;
  /** The user for whom the change is made. Its calls carry this subject, and a ban of the user ends it. */
  readonly subject?: string | undefined;
  /** Ends the wait, and not the change. */
  readonly signal?: AbortSignal | undefined;
}

export interface BulkPauseOptions extends BulkOptions {
  /** Pauses or unpauses the workflows that the only term, `workflow`, names, as `workflows.pause` does. */
  readonly whole?: boolean | undefined;
}

export interface BulkRerunOptions extends BulkOptions {
  /** Also reruns the reruns that earlier bulk changes have started. */
  readonly again?: boolean | undefined;
  /** The name of the first step to run again, even if later ones have succeeded. Runs without it are skipped. */
  readonly from?: string | undefined;
  /** As for one run. Runs that have nothing to ask again are skipped, which a dry run does not foresee. */
  readonly askAgain?: boolean | undefined;
  /** As for one run. */
  readonly newKeys?: boolean | undefined;
}

export interface BulkDeleteRunsOptions extends BulkOptions {
  /** Skips the runs that have an idempotency key. */
  readonly keepKeys?: boolean | undefined;
  /** Also deletes owed messages, which then never take effect. */
  readonly includeOwed?: boolean | undefined;
}

export interface BulkCallOptions extends BulkOptions {
  /** Sets this call apart from earlier ones with the same action and input. */
  readonly key?: string | undefined;
}

export interface BulkDeleteAgentsOptions extends BulkOptions {
  readonly keepDocuments?: boolean | undefined;
  /** Also deletes the agents that have owed messages, which then never take effect. */
  readonly includeOwed?: boolean | undefined;
}

/** These change the selected runs, oldest first. Runs that start later are left out. */
export interface RunChanges {
  /** If the only term is `origin`, this first stops that chain, so that it cannot grow. */
  cancel(options?: BulkOptions): Promise<BulkReport>;
  /**
   * Reruns those that have failed, were cancelled or are stuck, unless they have a rerun or come from a bulk rerun.
   * Without the term `owed=true`, that includes calls whose callers got the error. A dry run counts those apart.
   */
  rerun(options?: BulkRerunOptions): Promise<BulkReport>;
  pause(options?: BulkPauseOptions): Promise<BulkReport>;
  /** Resumes those that are paused or stuck. */
  resume(options?: BulkPauseOptions): Promise<BulkReport>;
  /** Deletes those that have ended, except owed messages and the runs that open work needs. */
  delete(options?: BulkDeleteRunsOptions): Promise<BulkReport>;
  /** Answers each open approval that matches, unless it is asked after this call. */
  approve(decision: boolean | Approval, options?: BulkOptions): Promise<BulkReport>;
}

/** These change the selected agents, awake or asleep, in the order of their ids. */
export interface AgentChanges {
  /** Calls an action. An agent gets the same action, input and `key` only once, as long as it keeps that call's run. */
  call(action: string, input?: unknown, options?: BulkCallOptions): Promise<BulkReport>;
  /** If the only term is `kind`, this pauses the kind at once, with its future agents. */
  pause(options?: BulkOptions): Promise<BulkReport>;
  unpause(options?: BulkOptions): Promise<BulkReport>;
  delete(options?: BulkDeleteAgentsOptions): Promise<BulkReport>;
}

export interface TaskChanges {
  /**
   * Retries the failed tasks. If a term names their `state` or a `change`, it also adds cancelled tasks again. If `state`
   * names running ones, it takes those from their workers.
   */
  retry(options?: BulkOptions): Promise<BulkReport>;
  /** Cancels those that are open or have failed, and the tasks that depend on them. */
  cancel(options?: BulkOptions): Promise<BulkReport>;
  /** Deletes those that have ended, unless an open task needs their result. */
  delete(options?: BulkOptions): Promise<BulkReport>;
  /** Answers each open question that matches, unless it is asked after this call. */
  answer(answer: Value, options?: BulkOptions): Promise<BulkReport>;
}

export interface ScheduleChanges {
  /** Pauses schedules and alarms. An alarm stays paused when its agent sets it again. Messages are skipped. */
  pause(options?: BulkOptions): Promise<BulkReport>;
  resume(options?: BulkOptions): Promise<BulkReport>;
  /** Deletes schedules and alarms, and gives up messages that are not due yet. It cannot be undone. */
  delete(options?: BulkOptions): Promise<BulkReport>;
}

export type BulkVerb =
  | `workflows ${keyof RunChanges}`
  | `agents ${keyof AgentChanges}`
  | `tasks ${keyof TaskChanges}`
  | `schedules ${keyof ScheduleChanges}`;

export interface BulkReport {
  /** The id of the change's run. A dry run has none, nor has a pause that names only kinds or ids. */
  readonly id?: string | undefined;
  readonly verb: BulkVerb | 'workflows reject';
  readonly terms: string;
  /** `planned` for a dry run, and otherwise as for any run. */
  readonly state: 'planned' | 'waiting' | 'running' | 'paused' | 'stuck' | 'undoing' | 'done' | 'failed' | 'cancelled';
  /** Why the change makes no progress, or has failed as a whole. */
  readonly problem?: string | undefined;
  /** In a dry run, how many would be changed. After a crash, the counts may lack the last second's items. */
  readonly done: number;
  readonly skipped: number;
  readonly failed: number;
  /** The same items by outcome and reason. */
  readonly groups: readonly BulkGroup[];
  /** How many items matched at the start, if they could be counted within two seconds. Only a dry run counts at sites. */
  readonly total?: number | undefined;
  /** The homes that did not answer. Their items may be left out, so repeat the change when they are back. */
  readonly absent: readonly string[];
  /** Set if the terms name linked sites: why each of those in `absent` was left out. */
  readonly sitesLeftOut?: readonly SiteLeftOut[] | undefined;
  /** Sentences about what else the change does, or does not cover. */
  readonly notes: readonly string[];
  /** The command that undoes the change, if there is one. In code, select `change=ID`. */
  readonly undo?: string | undefined;
}

export interface BulkGroup {
  readonly outcome: 'done' | 'skipped' | 'failed';
  /** Empty for items that are simply done. */
  readonly reason: string;
  readonly count: number;
  /** The ids of the first three. */
  readonly examples: readonly string[];
}

export interface BulkProgress {
  /** Reports what the bulk change with this id has done so far. */
  progress(id: string, options?: OrderingOptions): Promise<BulkReport>;
}
