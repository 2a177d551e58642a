/**
 * The reply of the `top` operation, which the dashboard page and `quorate top` display. Nodes are identified by id, and
 * `members` has their names.
 */

import type { CarriedMessages } from '../../base/links/crew-report.ts';
import type { SiteReport } from '../../base/links/site-report.ts';
import type { ChannelStatus } from '../../base/reporting/channel-status.ts';
import type { LinkState } from '../../base/reporting/link-counts.ts';
import type { Action } from './actions.ts';
import type { Application, FailureGroup } from './application-rows.ts';

/** All parts of the overview. The first reply has all that are required, and later ones only what has changed. */
export interface Overview extends Partial<Application> {
  /** The queried node. */
  readonly node: AskedNode;
  /** Problems and pending decisions, worst first. */
  readonly concerns: readonly Concern[];
  /** True until everything has been checked once. Until then, empty `concerns` do not mean that all is well. */
  readonly isLooking: boolean;
  /** The holders of locks, claims and tasks, and their waiters. */
  readonly holds: readonly Hold[];
  readonly members: readonly MemberRow[];
  /** The root first. Empty if there is no other. */
  readonly homes: readonly HomeRow[];
  /** The channels from the homes that the queried node validates, worst first. */
  readonly channels: readonly ChannelStatus[];
  /** The sites of a hub, worst first, or the hub and the neighbours of a site. */
  readonly links?: readonly LinkRow[];
  /** The crews of a hub that have sites. */
  readonly crews?: readonly CrewRow[];
  /** The homes that did not answer, and so are missing from `kinds`, `runs` and `decisions`. */
  readonly absent: readonly string[];
  readonly agents: readonly AgentRow[];
  /** The kinds whose agents may sleep. Those that are awake are also in `agents`. */
  readonly kinds: readonly KindRow[];
  readonly calls: Calls;
  readonly agreement: Agreement;
  /** Empty until the usage is known. A node with a home has that of its home too. */
  readonly storage: readonly StorageRow[];
  readonly queues: readonly QueueRow[];
  readonly runs: readonly RunRow[];
  /** The first hundred by name, and stalled ones. */
  readonly schedules: readonly ScheduleRow[];
  readonly decisions: Decisions;
  /** The newest ones, open ones first. */
  readonly rounds?: readonly RoundRow[];
  readonly variables: readonly VariableRow[];
  readonly breakers: readonly BreakerRow[];
  readonly limits: readonly LimitRow[];
  readonly monitors: readonly MonitorRow[];
  /** Recent events, oldest first. */
  readonly events: readonly OverviewEvent[];
}

export interface AskedNode {
  readonly id: string;
  readonly name: string;
  readonly mesh: string;
  readonly mode: string;
  readonly version: string;
  readonly startedAt: number;
  /** The event loop delay. */
  readonly lateMs: number;
}

export interface Concern {
  /**
   * `broken`: has failed. `decide`: waits for a person. `doubtful`: works, but is at risk. `stuck`: waits for something
   * other than a person.
   */
  readonly sort: 'decide' | 'broken' | 'doubtful' | 'stuck';
  readonly what: string;
  readonly why?: string | undefined;
  readonly advice?: string | undefined;
  /** Milliseconds since 1970, like all timestamps in this file. */
  readonly since?: number | undefined;
  readonly acts?: readonly Action[];
  /** Nodes are gone or work stands still, so it comes before questions although nothing has failed. */
  readonly isUrgent?: boolean;
  /** It is about nodes or validators, so it comes before all work. */
  readonly isOfNodes?: boolean;
  /** How many things the headline counts for it. Default 1. */
  readonly things?: number;
  /** The terms that select all runs of this concern. */
  readonly input?: { readonly where: string };
  /** How many runs or tasks have failed. Within a sort, the largest number comes first. */
  readonly count?: number;
  readonly errors?: readonly FailureGroup[];
  /** The like things that this concern sums up, each with its own actions. */
  readonly items?: readonly Omit<Concern, 'items'>[];
  /** The item whose details say more. */
  readonly about?:
    | { readonly sort: 'run' | 'queue' | 'schedule' | 'kind' | 'workflow'; readonly id: string }
    | undefined;
}

export interface Hold {
  readonly sort: 'lock' | 'semaphore' | 'election' | 'claim' | 'task' | 'name';
  /** The name of the resource. */
  readonly name: string;
  readonly node: string;
  /** The run that holds the resource through its flow. `node` is then not a member. */
  readonly run?: string | undefined;
  /** The agent for which the resource is held. */
  readonly agent?: string | undefined;
  readonly purpose?: string | undefined;
  /** False for a waiter. */
  readonly isHeld: boolean;
  /** When the lease ends, unless it is renewed. */
  readonly until?: number | undefined;
  readonly since?: number | undefined;
  /** An action that takes the resource from its holder, if there is one. */
  readonly act?: Action | undefined;
}

export interface MemberRow {
  readonly id: string;
  readonly name: string;
  readonly state: string;
  readonly since: number;
  readonly zone: string;
  readonly roles: readonly string[];
  readonly version: string;
  /** The round-trip time from the queried node. */
  readonly rttMs: number | undefined;
  /** As in `MemberInfo`. Empty for the queried node, whose problems are listed in `concerns`. */
  readonly unready: readonly string[];
}

/** As `HomeStatus`. */
export interface HomeRow {
  readonly name: string;
  readonly isOwn: boolean;
  readonly isEdge: boolean;
  readonly isClosed?: boolean;
  readonly state: string;
  readonly validators: readonly string[];
  readonly present: readonly string[];
  readonly quorum: number;
  readonly storage: Pick<StorageRow, 'usedBytes' | 'quotaBytes' | 'level' | 'fullInDays'> | undefined;
  readonly archive: string | undefined;
  readonly kinds: readonly { readonly kind: string; readonly hosts: readonly string[] }[];
  readonly findings: readonly { readonly level: string; readonly found: string; readonly advice?: string }[];
}

/** As `LinkStatus`. */
export interface LinkRow {
  readonly name: string;
  readonly state: LinkState;
  readonly lastSeenAt: number | undefined;
  readonly version: string | undefined;
  readonly backlog: { readonly outgoing: number; readonly incoming: number | undefined };
  readonly problem: string | undefined;
  readonly release?: string | undefined;
  readonly report?: Omit<SiteReport, 'mirror'> | undefined;
  /** When a site's mirror was last current, unless it is now. */
  readonly mirrorAsOf?: number | undefined;
  readonly isNeighbour?: true | undefined;
  readonly crew?: string | undefined;
  readonly via?: string | undefined;
  readonly carried?: readonly CarriedMessages[] | undefined;
}

/** A crew in words. A text is empty if there is nothing to say. */
export interface CrewRow {
  readonly name: string;
  readonly summary: string;
  /** Sentences on whom no site reaches, and on what the hub carries. */
  readonly notes: readonly string[];
  readonly members: readonly {
    readonly name: string;
    readonly state: LinkState;
    /** How it is linked to the hub, or else its state. */
    readonly way: string;
    readonly reaches: string;
    readonly waiting: string;
    readonly carries: string;
    readonly reportedAt: number | undefined;
  }[];
}

export interface AgentRow {
  readonly id: string;
  readonly kind: string | undefined;
  readonly capabilities: readonly string[];
  readonly node: string | undefined;
  /** The health, such as `healthy`. For a supervised agent that is not running: `waiting`, `starting` or `failed`. */
  readonly state: string;
  readonly error: string | undefined;
}

export interface KindRow {
  readonly kind: string;
  readonly agents: number;
  readonly awake: number;
  readonly expired?: number;
}

export interface Calls {
  /** The number of calls from the queried node that are awaiting a reply. */
  readonly pending: number;
  /** The agents on that node that have running or queued messages. */
  readonly mailboxes: readonly { readonly agent: string; readonly running: number; readonly queued: number }[];
  /** The agents that the queried node has called in the last few seconds. `ms` is the mean latency. */
  readonly agents: readonly {
    readonly agent: string;
    readonly perSecond: number;
    readonly failed: number;
    readonly ms: number;
  }[];
  /** The slowest calls of the last few minutes, slowest first. `error` is set for a failed call. */
  readonly slowest: readonly {
    readonly at: number;
    readonly agent: string;
    readonly method: string;
    readonly ms: number;
    readonly error: string | undefined;
  }[];
}

export interface Agreement {
  readonly group: string | undefined;
  readonly epoch: number;
  readonly f: number;
  readonly quorum: number;
  readonly validators: readonly ValidatorRow[];
  /** The number of commands that the queried node has in flight. */
  readonly pending: number;
  /** Why the agreed state could not be read. The overview then shows the last known state. */
  readonly problem: string | undefined;
}

export interface ValidatorRow {
  readonly id: string;
  readonly isPrimary: boolean;
  /** Undefined if the validator does not answer. */
  readonly view?: number | undefined;
  readonly executed?: number | undefined;
  readonly lag?: number | undefined;
  readonly logBytes?: number | undefined;
  readonly isActive?: boolean | undefined;
}

export interface StorageRow {
  readonly scope: string;
  readonly usedBytes: number;
  readonly quotaBytes: number;
  readonly level: 'ok' | 'warning' | 'full';
  readonly fullInDays?: number;
  /** Says where the backup is, and how far behind. */
  readonly archive?: string | undefined;
  readonly largest: readonly { readonly kind: string; readonly name: string; readonly bytes: number }[];
}

export interface QueueRow {
  readonly queue: string;
  /** The number of tasks in each state. */
  readonly tasks: Readonly<Record<string, number>>;
  /** The first few tasks that are running, waiting for an answer, or failed. */
  readonly shown: readonly TaskRow[];
  readonly isPaused?: boolean;
  readonly perGroup?: GroupLimits | undefined;
  readonly acts?: readonly Action[];
}

export interface GroupLimits {
  readonly concurrency?: number | undefined;
  readonly requestsPerSecond?: number | undefined;
  readonly burst?: number | undefined;
}

export interface TaskRow {
  readonly key: string;
  readonly state: string;
  readonly node: string | undefined;
  readonly agent: string | undefined;
  readonly failures: number;
  /** The task's question, its error, or its worker's last note. */
  readonly said: string | undefined;
  readonly questionId?: string | undefined;
  readonly group?: string | undefined;
  readonly changedAt: number;
  readonly acts?: readonly Action[];
}

export interface RunRow {
  readonly id: string;
  readonly workflow: string;
  /** That of its status, or `queued` behind another run of its agent. */
  readonly state: string;
  readonly node: string | undefined;
  readonly steps: number;
  readonly startedAt: number;
  readonly endedAt: number | undefined;
  /** Why it makes no progress, unless `waitsFor` or its state says that. */
  readonly reason?: string | undefined;
  /** The beginning of its error. Only the newest failed runs have it. */
  readonly error?: string | undefined;
  readonly parent?: string | undefined;
  readonly rerunOf?: string | undefined;
  readonly rerunAs?: string | undefined;
  readonly isOwed?: true;
  /** It has failed because a person has rejected an approval. */
  readonly isRejected?: boolean;
  readonly waitsFor: readonly {
    readonly id: string;
    readonly kind: string;
    readonly name: string;
    readonly since: number;
    readonly question: string | undefined;
    /** Whether the question is longer than `question`. */
    readonly isCut?: boolean;
  }[];
}

export interface ScheduleRow {
  readonly name: string;
  readonly state: string;
  /** Its timing, in words. */
  readonly when: string;
  readonly target: { readonly sort: 'workflow' | 'queue' | 'agent'; readonly name: string };
  readonly next: number | undefined;
  readonly last: TickRow | undefined;
  /** Why it is stalled. */
  readonly problem: { readonly since: number; readonly message: string } | undefined;
  readonly acts: readonly Action[];
}

export interface TickRow {
  readonly at: number;
  readonly state: string;
  /** The id of the run, or the key of the task. */
  readonly id: string | undefined;
  readonly error: string | undefined;
}

/** The votes and auctions that are open, or have just ended. */
export interface Decisions {
  readonly rows: readonly DecisionRow[];
  /** Whether more are open than these. */
  readonly hasMore: boolean;
}

export interface DecisionRow {
  readonly sort: 'vote' | 'auction';
  readonly id: string;
  /** The beginning of the proposal, or of the resource. */
  readonly subject: string;
  /** The rule or the mechanism, in words. */
  readonly rule: string;
  readonly isOpen: boolean;
  readonly tone: PartyRow['tone'];
  /** The outcome or the phase, and how many have taken part. */
  readonly standing: string;
  readonly openedAt: number;
  /** The deadline while it is open, and then when it ended. */
  readonly endsAt: number;
  readonly parties: readonly PartyRow[];
}

/** As in `RoundSummary`. */
export interface RoundRow {
  readonly id: string;
  readonly name: string;
  readonly run: string;
  readonly openedAt: number;
  readonly deadlineAt: number;
  readonly end?: 'complete' | 'deadline' | 'settled' | 'withdrawn' | undefined;
  readonly asked: number;
  readonly awaited: number;
}

/** A voter or bidder, also one that is invited and missing. */
export interface PartyRow {
  readonly agent: string;
  readonly tone: 'good' | 'doubtful' | 'bad' | 'quiet';
  /** Its vote or bid, in words. */
  readonly said: string;
  readonly reason?: string | undefined;
}

export interface VariableRow {
  readonly name: string;
  readonly kind: string;
  /** A number, a string, or the JSON text of any other value. */
  readonly value: number | string | undefined;
  readonly unit: string | undefined;
  readonly rule: string;
  /** For a variable that learns, the number of trials. */
  readonly contributions: number;
  readonly ignored: number;
  /** Why the variable has no value, or why this node's definition is ignored. */
  readonly problem: string | undefined;
}

export interface BreakerRow {
  readonly id: string;
  readonly agent: string;
  readonly state: string;
  readonly failures: number;
  readonly calls: number;
  readonly reason: string;
  readonly retryAt: number | undefined;
}

export interface LimitRow {
  readonly id: string;
  readonly perSecond: number | undefined;
  readonly share: number;
  readonly demand: number;
  readonly admitted: number;
  readonly refused: number;
  readonly waiting: number;
  readonly used: string | undefined;
  readonly pausedUntil: number | undefined;
}

export interface MonitorRow {
  readonly id: string;
  readonly metric: string;
  readonly aggregation: string;
  readonly value: number | undefined;
  readonly level: string;
}

export interface OverviewEvent {
  /** A sequence number. */
  readonly nr: number;
  readonly at: number;
  readonly level: 'good' | 'bad' | 'doubtful' | 'plain';
  /** The subject of the event. `text` describes what happened to it. */
  readonly what: string;
  readonly text: string;
  /** How often the event has occurred since `at`, if more than once. */
  readonly times?: number;
}

export type Part = keyof Overview;
