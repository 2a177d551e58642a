/**
 * Workflows: ordinary code that survives its process. The result of each step is written to a journal that the
 * validators store. If the process exits, another node that defines the workflow runs the code again. Finished steps
 * return their stored results immediately, and execution continues from there.
 *
 * The code between steps must therefore be deterministic: no clock, no randomness and no I/O outside of steps.
 */

import type { ChainLimits } from '../../base/chain.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import type { Value } from '../../base/value.ts';
import type { FeatureWorkflows } from '../../features/api.ts';
import type { ForSubject } from '../../protocols/store/options.ts';
import type { AcrossHomes } from '../homes/listing-options.ts';
import type { Approval } from './calls.ts';
import type { MeshFlow } from './mesh-flow.ts';
import type { WorkflowStatus, WorkflowWait } from './status.ts';
import type { StepsOptions, WorkflowStep } from './step.ts';

export type { RunDelay, WorkflowStatus, WorkflowWait } from './status.ts';

/**
 * Defines, starts and finds workflow runs.
 *
 * @remarks
 * One node at a time owns a run, under a 10 s lease that covers all its runs. The journal refuses results from a former
 * owner. A node that cannot reach a quorum for 9 s aborts its steps. If one finishes anyway, its result counts,
 * provided that the node regains the run before another node has done that step.
 *
 * A run that has an owner is a suspended function in that process. Beyond `waitingInMemory`, runs wait in storage.
 *
 * A run fails once 16 processes in a row have died while executing it. Its error names the step, and has
 * `data.reason: 'crashes'`. Graceful stops do not count, nor does a crash after the run has waited for a second. Your
 * process manager must restart crashed processes and end hung ones, because it is the next process that fails the run.
 *
 * When the storage is full, `start` and `signal` reject with `LIMIT_EXCEEDED`, and open runs continue on a reserve. If
 * that is used up too, they become `stuck`, and `approve`, `pause` and `resume` reject. Cancelling, undoing and
 * deleting still work. Free some space or raise the quota, and then call `resume`.
 *
 * Every member can read journals, send any signal or command to a run, and take over runs by defining their workflow.
 */
export interface Workflows extends FeatureWorkflows {
  /**
   * Registers a workflow in this process. The process then executes its share of the runs, including those that another
   * process left unfinished. Call it at startup on every node that should run the workflow. Throws `INVALID_ARGUMENT`,
   * or `ALREADY_EXISTS` if this process already defines the version and `replace` is not set.
   *
   * @example
   * const release = mesh.workflows.define('release', async (flow, tag: string) => {
   *   const notes = await flow.step('notes', () => writeNotes(tag));
   *   await flow.approve('publish', { tag, notes });
   *   return flow.step('publish', () => publish(tag), { undo: () => unpublish(tag) });
   * });
   * const run = await release.start('v2.0.0');
   */
  define<Input = Value, Result = Value>(
    name: string,
    code: (flow: MeshFlow, input: Input) => Result | Promise<Result>,
    options?: WorkflowOptions,
  ): Workflow<Input, Result>;
  /**
   * Starts a run, and resolves when the run is stored. The run waits until some node defines the workflow. If `id` is
   * in use with the same workflow and input, returns the existing run.
   *
   * Throws `ALREADY_EXISTS` (`id` is in use with another workflow or input), `PAYLOAD_TOO_LARGE` (input above 64 MiB),
   * `LIMIT_EXCEEDED` (the storage is full), and the errors of any command.
   *
   * @example
   * const run = await mesh.workflows.start('release', 'v2.0.0', { id: 'release-2.0.0' });
   * console.log(await run.result());
   */
  start<Result = Value>(workflow: string, input?: unknown, options?: StartRunOptions): Promise<WorkflowRun<Result>>;
  /** Returns a handle for a run, without checking that the run exists. */
  get<Result = Value>(id: string): WorkflowRun<Result>;
  /** Lists the runs of all homes, newest first. Questions above 32 KiB are left out: `status` has them. */
  list(options?: ListRunsOptions): Promise<readonly WorkflowStatus[]>;
  /** Returns the names of the workflows that live nodes define: all, or the first `limit`. */
  defined(options?: WaitLimits & { readonly limit?: number | undefined }): Promise<readonly string[]>;
}

export interface WorkflowOptions {
  /**
   * The version of the code, for changes that are too large for `flow.patched`. An integer of at least 1; default 1.
   *
   * A new run uses the latest version of the node that starts it. If that node does not define the workflow, the run
   * uses the latest version of most nodes. A run continues only on nodes that define its version, so set `since`, or
   * keep the old definition beside the new one until its runs have ended.
   */
  readonly version?: number;
  /**
   * The oldest version whose runs this code can continue. `flow.version` is the version of a run. Default: `version`.
   */
  readonly since?: number;
  /**
   * Maximum number of steps that run at once in this process, across all runs of this definition. Default 100.
   *
   * A step that waits for another run keeps its slot, but `flow.child` uses none. A step that ignores its aborted
   * `signal` loses its slot after 5 s.
   */
  readonly concurrency?: number;
  /**
   * How many runs this process keeps in memory besides `concurrency`, for each version and home. The others stay in
   * storage, and are replayed when they can go on. Default 2,000, or two for each MiB of a heap below 1 GiB. Lower it if
   * runs hold large values, and raise it if more runs than that wake often and have long journals.
   *
   * A run stays in memory, and does not count, while it holds a `coordination.lock`, waits with an abort `signal`,
   * awaits nothing of its `flow`, or waits for the undoing of a child.
   */
  readonly waitingInMemory?: number;
  /**
   * How long a run and its history are kept after it has ended, in milliseconds: at least 1,000, or `Infinity`. The
   * default is a week. When storage is short, only its id stays that long, and refuses a second start. A time that you
   * choose is never shortened. The definition that last executed the run counts, so a run that no process ever took has the default.
   */
  readonly keepMs?: number;
  /**
   * Lets the code go on before the result of a step is stored. After a crash, up to 32 steps that it had gone past run
   * again, and may have other results. Waits, children, steps with `undo` and the end stay safe. Default `false`.
   *
   * @remarks
   * A step's `key` says nothing of its input, so after a crash it may be reused for different work. `pause` and `cancel` may
   * take effect up to 32 steps late.
   *
   * All earlier results are stored before a question shows, a wait ends, a child or a step with `undo` begins, or the
   * run is done. In TypeScript, a step also waits for them before it starts, signals, approves or cancels a run.
   *
   * A step still waits for its own result to be stored if it has `undo`, fails, returns more than 32 KiB, or ends while
   * another call is open. So do the first 33 steps after a crash.
   */
  readonly optimistic?: boolean;
  /**
   * The names of all changes that this code has or had behind `flow.patched`. A run that has taken another patch is
   * `stuck` before this code begins, and goes on under code that lists it. You need the list once you have deleted the line
   * of a patch. Default: no list, and a run is `stuck`, before any effect, at a patch that this code does not ask for.
   *
   * @remarks
   * Asking for a patch that is not in the list stops the run too. If a run with an unknown patch is cancelled, only its
   * steps before that patch are undone.
   */
  readonly patches?: readonly string[];
  /**
   * Limits the chains of calls that pass through this workflow, so that a loop ends by itself. A run beyond a limit fails
   * with a `NonRetryableError` whose `code` is `CHAIN_LIMIT`, before its code runs. Default: a `maxDepth` of 10,000.
   */
  readonly chain?: ChainLimits;
  /**
   * Replaces this process's definition of the same version, if it has one, as a hot reload needs. Running steps finish,
   * and their runs then go on with the new code, or on another node. The new code must make the same calls as far as
   * the runs have come. Default `false`.
   */
  readonly replace?: boolean;
}

export interface Workflow<Input, Result> extends AsyncDisposable {
  readonly name: string;
  readonly version: number;
  /** Starts a run, like `mesh.workflows.start`. The input may be omitted if the workflow takes none. */
  start(
    ...given: undefined extends Input
      ? [input?: Input, options?: StartRunOptions]
      : [input: Input, options?: StartRunOptions]
  ): Promise<WorkflowRun<Result>>;
  /**
   * Removes the definition from this process. Resolves when its running steps have finished, so do not await it inside
   * one. Its runs move to other nodes, or wait for the next `define`. Does nothing if the definition was replaced.
   */
  dispose(): Promise<void>;
}

interface WaitLimits {
  readonly signal?: AbortSignal | undefined;
  /** The longest time to wait, in milliseconds. */
  readonly timeoutMs?: number | undefined;
}

export interface StartRunOptions extends WaitLimits {
  /** The user for whom the run is started. Its code gets it as `flow.subject`. */
  readonly subject?: string | undefined;
  /** 1 to 256 characters. Default: the name of the workflow, followed by twelve hexadecimal digits. */
  readonly id?: string | undefined;
}

export interface ListRunsOptions extends WaitLimits, AcrossHomes {
  readonly workflow?: string | undefined;
  /** Lists only the calls of this agent's actions, and asks only its home. */
  readonly agent?: string | undefined;
  /** Leaves out the runs of all other subjects. @internal */
  readonly seenBy?: string | undefined;
  /** Leaves out the runs that answer rounds, unless they have failed, and searches only the newest runs. @internal */
  readonly skipsAnswers?: boolean | undefined;
  /** Gives each failed run its `failure`. @internal */
  readonly withFailures?: boolean | undefined;
  /** `true` lists only the messages that are owed (`isOwed`). It is fast, however many other runs there are. */
  readonly owed?: boolean | undefined;
  /**
   * Lists only the workflows of the root that were started with this `subject`, without their children. With `owed`, it
   * lists the messages of this user or link in all homes.
   */
  readonly subject?: string | undefined;
  /** `true` lists only runs that have not ended, `false` only runs that have. */
  readonly open?: boolean | undefined;
  /** Lists only the runs in this state. It is fast for `waiting`, `paused` and `stuck`, however many others there are. */
  readonly state?: WorkflowStatus['state'] | undefined;
  /** Default 100. */
  readonly limit?: number | undefined;
}

export interface RunStatusOptions extends WaitLimits {
  /** `false` leaves out the questions above 32 KiB. Default `true`. */
  readonly largeValues?: boolean | undefined;
}

export interface RerunOptions extends WaitLimits {
  /**
   * The first step to run again: its name, or its number counted from 1. Default: where the run is stuck, or else the
   * first step that failed or was undone, or the wait whose timeout or denial failed the run.
   */
  readonly from?: string | number | undefined;
  /**
   * In place of `from`: goes back to the rounds, votes or auctions at the end of a failed run that have lacked answers,
   * and asks everybody again. Throws `NOT_PERMITTED` if there are none, or if that would repeat a finished step.
   */
  readonly askAgain?: boolean | undefined;
  /**
   * The id of the new run. Default: as for `start`. Repeating the call with the same id returns the same run. A run with
   * a home passes it on, so the id then begins with the first two segments of its own.
   */
  readonly id?: string | undefined;
  /**
   * Gives all steps new idempotency keys, so other services treat them as new requests. Use it if a service answers a
   * known key with its stored error, and you have checked that the request had no effect.
   */
  readonly newKeys?: boolean | undefined;
  /** The version of the new run. Default: the latest one of this node or of most nodes, whichever is higher. */
  readonly version?: number | undefined;
}

export interface HistoryOptions extends WaitLimits {
  /** Returns only this many events, the earliest. The first one has the input. Default: all. */
  readonly first?: number | undefined;
  /** Returns only this many events, the latest. Default: all. */
  readonly last?: number | undefined;
  /** `false` leaves out the values above 32 KiB. Default `true`. */
  readonly largeValues?: boolean | undefined;
}

/** A handle for a run on any node. All methods throw `NOT_FOUND` if no run has this id. */
export interface WorkflowRun<Result = Value> {
  readonly id: string;
  /**
   * Resolves with the return value of the workflow. By default it waits until the run ends or `signal` aborts.
   *
   * Rejects with `WORKFLOW_FAILED` if the run failed or was cancelled, after its steps were undone. Its `cause` is what
   * the workflow threw. If the run is `stuck`, rejects with `DEFINITION_CONFLICT` (the code has changed) or
   * `LIMIT_EXCEEDED` (the storage is full). Rejects with `TIMED_OUT` after `timeoutMs`. If no node defines the
   * workflow, that error says so, and a warning is logged after 10 s.
   */
  result(options?: WaitLimits): Promise<Result>;
  status(options?: RunStatusOptions): Promise<WorkflowStatus>;
  /**
   * Yields the current status, and a new one whenever the run begins to wait, changes state or moves to another node.
   * Ends with the run, or when `signal` aborts or the mesh stops.
   *
   * @example
   * for await (const { waitsFor } of run.watch()) for (const { name, question } of waitsFor) ask(name, question);
   */
  watch(options?: { readonly signal?: AbortSignal }): AsyncIterable<WorkflowStatus>;
  /** Returns the events of the run so far, in order, with the first 16 MiB of their values. */
  history(options?: HistoryOptions): Promise<readonly WorkflowEvent[]>;
  /** Returns the calls of the run so far, by number: their times, inputs, results and errors. */
  steps(options?: StepsOptions): Promise<readonly WorkflowStep[]>;
  /** Lets running steps finish, and starts no new ones until `resume`. */
  pause(options?: WaitLimits): Promise<void>;
  /**
   * Resumes a run that is paused or stuck. Called on any other run that has recorded nothing for 10 s, it moves the run
   * to another node, which repeats the unfinished steps.
   *
   * @remarks
   * A workflow's run that has failed because it crashed its processes starts again under its id, as with `rerun`: the
   * steps from the first undone one on run again.
   */
  resume(options?: WaitLimits): Promise<void>;
  /**
   * Cancels the run and undoes its finished steps. Resolves when the request is stored; use `result` to wait for the
   * end. Repeating the call on a run that makes no progress moves it to another node, like `resume`. Throws
   * `NOT_PERMITTED` if the run has already ended.
   */
  cancel(options?: WaitLimits): Promise<void>;
  /**
   * Deletes a run that has ended, and frees its id. Its children stay. Throws `NOT_PERMITTED` if the run is open, or if
   * it is a child whose parent may still need its result.
   */
  delete(options?: WaitLimits): Promise<void>;
  /**
   * Starts a new run with the same input, which reuses the outcomes of the steps before `from`. This run must have ended
   * or be stuck. A stuck one ends as `cancelled`, without undoing anything, because the new run builds on its steps.
   *
   * Throws `NOT_PERMITTED` if a step before `from` was undone, and `NOT_FOUND` if the run has no such step.
   *
   * @remarks
   * - All steps from `from` on run again, even those that succeeded. So does an earlier call that failed only after one
   *   of them had ended. Approvals and signals from there on are needed again.
   * - Each step keeps its idempotency key, unless it was undone. If you pass `from`, those that succeeded get new ones too.
   * - The steps of a child or of a `flow.call` keep their keys too, if its earlier run has ended, is still kept, has not
   *   continued as new, and is not across a link.
   * - `flow.child` starts new children. A child with an `id` of your own is reused if it is done. If it failed or was
   *   cancelled, a new child takes its id, and its history is dropped.
   * - If the code before `from` has changed, the new run becomes `stuck`. `flow.now` begins at the time of the rerun.
   * - Unless this run is `done`, signals and approvals for its id reach the new run while that is open. This run is kept
   *   for so long, unless you delete it.
   * - A stuck original passes on its unread signals, and its open children are cancelled.
   * - A one-way message that has failed or was cancelled takes effect once. A second `rerun` returns the first, or runs
   *   that again if it has failed too. It throws `NOT_PERMITTED` if the first is deleted, or if it would ignore an option.
   * - A child that its parent still depends on cannot be rerun. Resume it, or rerun the parent.
   *
   * @example
   * const again = await mesh.workflows.get('release-2.0.0').rerun({ from: 'publish' });
   */
  rerun(options?: RerunOptions): Promise<WorkflowRun<Result>>;
  /**
   * Sends a value to `flow.event(event)`, even if the run is not waiting for it yet. Throws `NOT_PERMITTED` when the
   * run has ended, and no `rerun` has taken its place.
   */
  signal(event: string, value?: unknown, options?: WaitLimits & ForSubject): Promise<void>;
  /**
   * Answers a `flow.approve`. Pass the wait that the person has seen, or its id. A name alone answers only the first
   * question that the run asks under that name, even across `continueAsNew`.
   *
   * Throws `NOT_FOUND` if the question is not open, with the open ones in `data.waits`. `data.reason` is `closed` if it
   * was answered, timed out or was withdrawn, and `asked-again` if the name belongs to an earlier question.
   *
   * @example
   * const [wait] = (await run.status()).waitsFor;
   * await run.approve(wait, { approved: true, by: 'ada' });
   */
  approve(
    question: string | Pick<WorkflowWait, 'id'>,
    decision: boolean | Approval,
    options?: WaitLimits,
  ): Promise<void>;
}

export interface WorkflowEvent {
  readonly at: number;
  /**
   * - `taken`, `lost`, `left`: `node` took the run, lost it, or handed it over.
   * - `done`, `failed`: a step, wait or child run ended. An event or approval appears as the `done` of its wait.
   * - `waits`: the run waits for an event or an approval.
   * - `failing`: the workflow threw an error, so its steps are being undone.
   * - `refused`: the run is stuck.
   */
  readonly what:
    | 'started'
    | 'taken'
    | 'lost'
    | 'left'
    | 'done'
    | 'failed'
    | 'waits'
    | 'cancel'
    | 'pause'
    | 'resume'
    | 'failing'
    | 'undone'
    | 'notUndone'
    | 'refused'
    | 'ended';
  readonly node: NodeId;
  /**
   * The name of the step. Other calls are named `sleep`, `event <name>`, `approval <name>` and `run <workflow>`. For
   * `taken`, `lost` and `left` it is the name that the node had at the time.
   */
  readonly name: string | undefined;
  /** The number of attempts made by the node that finished the step. */
  readonly tries: number | undefined;
  /** A result, an input, a question or an error. */
  readonly value: Value;
  /** The encoded size of the value, if that was left out to keep the history small. */
  readonly omittedBytes?: number;
}
