/** The replies of the operations that the dashboard's details of a run, a task or an agent use. */

import type { LoggedOperation } from '../../base/access/attribution.ts';
import type { Value } from '../../base/value.ts';
import type { Mesh } from '../../node/mesh.ts';
import type { Action } from './actions.ts';
import type { RoundRow, RunRow } from './overview.ts';

type Workflows = Mesh['workflows'];
export type BulkReport = Awaited<ReturnType<Workflows['progress']>>;
export type RunTree = Awaited<ReturnType<Workflows['tree']>>;
export type SelectedRun = Awaited<ReturnType<ReturnType<Workflows['select']>['page']>>['items'][number];

/** The beginning of a value or an error, as text. */
export interface Excerpt {
  readonly label: string;
  readonly lines: readonly string[];
  /** Set if `lines` is not all: how much there is, and the command that prints it. */
  readonly whole?: { readonly size: string; readonly command: string } | undefined;
}

/** A page of `agents search`. An agent without a node sleeps. */
export interface FoundPage {
  readonly agents: readonly {
    readonly id: string;
    readonly node?: string | undefined;
    readonly capabilities: readonly string[];
    readonly custom: Readonly<Record<string, Value>>;
  }[];
  readonly next?: string | undefined;
  readonly indexing: readonly string[];
  readonly absent?: readonly string[] | undefined;
}

export interface RunPage extends Pick<RunRow, 'workflow' | 'state' | 'node' | 'startedAt' | 'endedAt'> {
  readonly version: number | undefined;
  readonly parent: string | undefined;
  readonly rerunOf: string | undefined;
  readonly rerunAs: string | undefined;
  /** As in its status. */
  readonly caller?: string;
  readonly topic?: string;
  readonly sent?: readonly string[];
  /** The child, callee or holder of a lock for which it waits. */
  readonly awaited: string | undefined;
  /** The run of the same agent behind which it is queued. */
  readonly behind: string | undefined;
  /** How often the run has continued as new. */
  readonly continued: number;
  /** Why the run is stuck or waits for a node, or why it has failed. */
  readonly trouble: readonly string[];
  /** Why it makes no progress, if the reason is harmless and `waits` does not give it. */
  readonly delay?: string | undefined;
  readonly waits: readonly RunWait[];
  readonly rounds: readonly RoundRow[];
  readonly operations: readonly LoggedOperation[];
  readonly acts: readonly Action[];
  /** One page of steps, in order. */
  readonly steps: readonly StepRow[];
  /** The number of the run's latest step. Beside an earlier page, it may leave out steps that are running. */
  readonly lastStep: number;
  /** The node's time, at which the bars of open steps end. */
  readonly now: number;
}

export interface RunWait {
  readonly kind: string;
  readonly name: string;
  readonly since: number;
  readonly question: Excerpt | undefined;
  /** The answers to an approval. */
  readonly acts: readonly Action[];
}

export interface StepRow {
  readonly number: number;
  readonly kind: string;
  readonly name: string;
  readonly state: string;
  readonly startedAt: number;
  readonly endedAt: number | undefined;
  readonly tries: number | undefined;
  /** The beginning of its error. */
  readonly error: string | undefined;
  readonly child: string | undefined;
}

/** What a step or a run shows when it is unfolded. */
export interface Unfolded {
  readonly excerpts: readonly Excerpt[];
  readonly acts: readonly Action[];
}

export interface KeyedRow {
  readonly id: string;
  readonly key: string;
  readonly state: 'awake' | 'asleep';
  readonly node: string | undefined;
  readonly bytes: number;
  readonly savedAt: number | undefined;
}

/** Without `state`, it has a bounded size. */
export interface AgentPage extends Omit<KeyedRow, 'key' | 'state'> {
  /** Its latest entries in the operations log, if it has any. */
  readonly operations?: readonly LoggedOperation[];
  readonly kind: string;
  readonly state?: Value;
  readonly stateVersion: number | undefined;
  /** When an import last wrote the agent, if one has. Milliseconds since 1970. */
  readonly importedAt?: number;
  /** With `deleteAfterIdleMs`: about when it will be deleted, unless it is used first. Milliseconds since 1970. */
  readonly expiresAt?: number;
  /** Or else what keeps it: `activity` while it is awake, `runs`, `waits`, `alarms`, `messages`, `subscriptions`, `pause` or `ban`. */
  readonly keptBy?: string;
  /** The length of each list. */
  readonly lists: Readonly<Record<string, number>>;
  readonly lastError: { readonly at: number; readonly where: string; readonly message: string } | undefined;
  readonly pause?: {
    readonly kind: string;
    readonly id: string | undefined;
    readonly by: string;
    readonly reason: string | undefined;
    readonly since: number;
  };
  readonly alarms: readonly AlarmRow[];
  readonly delayed?: { readonly messages: readonly DelayedRow[]; readonly hasMore: boolean };
  readonly runs: readonly RunRow[];
  readonly streams: readonly StreamRow[];
  /** For each part that may have more: the command that lists it. */
  readonly more: { readonly [Part in 'alarms' | 'runs' | 'streams']?: string };
}

export interface AlarmRow {
  readonly name: string;
  readonly method: string | undefined;
  /** Its timing, in words. */
  readonly when: string;
  readonly next: number | undefined;
  readonly error: string | undefined;
}

export interface DelayedRow {
  readonly id: string;
  readonly from?: string | undefined;
  readonly to: string;
  readonly action: string;
  readonly at: number;
}

export interface StreamRow {
  readonly name: string;
  readonly state: string;
  readonly items: number;
  readonly bytes: number;
  readonly changedAt: number;
  readonly error: string | undefined;
}
