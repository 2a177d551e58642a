/** The public types of a run's status. They are apart from `workflows.ts`, so that the types of features can extend them. */

import type { NodeId } from '../../base/identity/node-id.ts';
import type { Thrown } from '../../base/thrown.ts';
import type { Value } from '../../base/value.ts';

export interface WorkflowStatus {
  readonly id: string;
  readonly workflow: string;
  /** Undefined until a node has taken the run. */
  readonly version: number | undefined;
  /**
   * - `waiting`: no live node defines this workflow in this version. The call of an action waits for its turn.
   * - `stuck`: the code does not match the journal, and the run goes on by itself once a node has code that does. Or
   *   there is no room for a result: free some, and call `resume`.
   * - `running`: a node executes the run, or it waits for a slot, a time, a signal, a person or a child, even a stuck one.
   * - `undoing`: the run failed or was cancelled, and its steps are being undone.
   */
  readonly state: 'waiting' | 'running' | 'paused' | 'stuck' | 'undoing' | 'done' | 'failed' | 'cancelled';
  /** For a run that is `waiting` or `stuck`, or that a limit holds back: why, and what to do. `delay` covers all states. */
  readonly reason: string | undefined;
  /** Why an open run makes no progress. Undefined while it works. `watch` yields no status for a change of this alone. */
  readonly delay?: RunDelay | undefined;
  /** The node that executes the run. A run that waits in storage has none. */
  readonly node: NodeId | undefined;
  /** Milliseconds since 1970, like all times of a run. */
  readonly startedAt: number;
  readonly endedAt: number | undefined;
  /** How many steps, waits and child runs have ended. */
  readonly steps: number;
  /** The first 16 events and approvals that the run waits for. */
  readonly waitsFor: readonly WorkflowWait[];
  /** The id of the run that started this one with `flow.child`, as long as that is kept. */
  readonly parent: string | undefined;
  /** How often the run has continued as new. `startedAt` is its first start, and `steps` counts from the latest. */
  readonly continued: number;
  /** The id of the run whose `rerun` started this one. */
  readonly rerunOf: string | undefined;
  /** The id of this run's latest rerun. */
  readonly rerunAs: string | undefined;
  /** Set for a one-way message that has failed, or that a ban has ended. It is kept until you rerun or delete it. */
  readonly isOwed?: true;
  /** What a failed run has thrown. Only a selection gives it. */
  readonly failure?: Thrown | undefined;
  /** The id of the run that has called or sent this one, in any home. A client with a grant does not get it. */
  readonly caller?: string;
  /**
   * The id of the run that began this run's chain of calls. That run itself has no `origin`, `depth` or `askedBy`. A
   * client with a grant gets none of them.
   */
  readonly origin?: string;
  /** 1 if the origin has asked for this run, 2 if such a run has, and so on. A rerun has the depth of its original. */
  readonly depth?: number;
  /** The id of the run that has asked for this one, in whichever way. */
  readonly askedBy?: string;
  /** The topic whose item has caused this run. A client with a grant does not get it. */
  readonly topic?: string;
  /**
   * The ids of the runs of the first 16 messages that the action has committed with `send`. `steps` lists those of
   * `flow.call` and `flow.send`. A client with a grant does not get them.
   */
  readonly sent?: readonly string[];
}

/**
 * What an open run waits for. Of several waits, this is the one that most needs a person.
 *
 * @remarks
 * Only the latest 256 children count, and no sleep or retry that 32 results have followed. A step that
 * waits for a slot of `concurrency` does not show.
 */
export interface RunDelay {
  /**
   * - `approval`, `event`: `waitsFor` has the details.
   * - `lock`, `vote`, `auction`, `barrier`: `message` names it. A semaphore counts as a lock. `run` holds it.
   * - `call`: `run` is the callee of its oldest `flow.call`.
   * - `round`: `message` names who is missing, and `until` is the deadline. `run` is an answer that is held up.
   * - `sleep`, `child`: `until` and `run` have them.
   * - `retry`: a step has failed, and is tried again. `limit`: a rate limit, a budget or a breaker holds it back.
   * - `home`: a step calls an agent whose home cannot be reached, cannot wake it, is full or runs other code, or
   *   `flow.find` waits for a home. The step goes on by itself.
   * - `queued`: a durable call waits for an earlier call of its agent.
   * - `host`: no live node defines its workflow in its version, its agent's kind, or that of an agent that a step calls.
   * - `agent`: its agent is about to wake, or cannot.
   * - `paused`: the run, its agent or its kind is paused.
   * - `stuck`: as its state.
   *
   * In a deadlock, `message` names the cycle. `needsRepair` is then set, unless a deadline of less than a day ends it.
   */
  readonly kind:
    | 'approval'
    | 'event'
    | 'lock'
    | 'vote'
    | 'auction'
    | 'barrier'
    | 'round'
    | 'sleep'
    | 'child'
    | 'call'
    | 'retry'
    | 'limit'
    | 'home'
    | 'queued'
    | 'host'
    | 'agent'
    | 'paused'
    | 'stuck';
  /** The reason in words, with that of `run`. It may quote errors, so a client with a grant does not get it. */
  readonly message: string | undefined;
  /** The id of the run that this one waits for. A client with a grant does not get it. */
  readonly run: string | undefined;
  /** When the wait ends, if that is known. */
  readonly until: number | undefined;
  /** True if the run goes on only after a deploy or an operator's act. Health reports such runs. */
  readonly needsRepair: boolean;
}

export interface WorkflowWait {
  /** Identifies this one question, and never repeats. For example `q7-3fa9c1d2e4b0`. */
  readonly id: string;
  readonly kind: 'event' | 'approval';
  readonly name: string;
  readonly since: number;
  /** The question for the approver. */
  readonly question: Value;
  /** The encoded size of the question, if that was left out. */
  readonly omittedBytes?: number;
}
