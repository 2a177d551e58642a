import type { ChannelStatus } from './channel-status.ts';

/** The result of one health check of a node, with advice if there is a problem. */
export interface Finding {
  /**
   * The name of the check, such as `disk` or `agreement`. `mesh.health()` has at most one finding per check.
   *
   * @remarks
   * The checks of stored data are `storage` (80 % of the quota is in use), `retention` (ended work was dropped early in
   * the last hour), `disk` (this node's), `disks` (those of validators), `values` (large values are missing here),
   * `damage` (found in the last day), `archive`, `writer` (whether this mesh is the archive's current one),
   * `syncs` (the disk of the validator here is slow), `erasure` (overwritten data of an agent cannot be removed),
   * `lease`, and `upgrade`.
   * Those of a hybrid node's zone begin with `zone`, and all of a cluster node's home with `home`.
   *
   * `growth` says that the storage will be full soon. From 80 % of the quota, `storage` says so instead.
   *
   * Cluster nodes also report other homes, and stay ready: `offline` names the edge sites that cannot be reached, and
   * `homes` the worst problem of any other. `home hosts` and `zone hosts` name kinds that have agents but no host there.
   *
   * `equivocation` names a validator that has signed two contradicting statements. Each node checks the signatures
   * itself, and stays ready. The finding ends when that validator is replaced, or all validators restart together.
   *
   * `votes` says that the validator here has lost votes and waits for a new seat, or has writes that the others have lost.
   *
   * `margin` says that one more failure would stop a group of validators that once survived one. The node stays ready.
   *
   * `seats` says that machines which come and go hold the root's quorum, or that `coordination.keepAtLeast` is not met or
   * not set on every validator. The node stays ready.
   *
   * `chains`, on validators, names a chain of calls that has been getting deeper for minutes. The node stays ready.
   *
   * `deadlocks`, on validators, names runs that wait for each other until one is cancelled. The node stays ready.
   *
   * At a hub, `enrolment` counts the devices that wait for approval, and `restore` lasts until a restore is confirmed.
   * `link` says why a site has no link. A hub has `clones` for a day after it has refused a copy of a site's disk, and
   * `links` while no node accepts links. It has no finding for being off. What its sites have last reported is in
   * `site runs`, `site failures`, `site channels`, `site storage`, `site mirrors`, `site copies` and `site health`.
   * `site versions` names those that are too old to link. All these nodes stay ready.
   *
   * At a site, `crew` says that it is in none, or cannot find its neighbours or store its roster. `crew messages` says that
   * messages wait for a site that is banned or has left. At a hub, `crews` names members that cannot take part. A
   * neighbour that is off has no finding.
   *
   * `stranded` names data with unsent work that no process has opened since a name or setting changed. The node stays ready.
   *
   * `outbox` counts the messages and tasks that were unsent at an upgrade, until they are delivered. The node
   * stays ready.
   *
   * `failures` names runs that have failed on this node in the last five minutes, apart from routine refusals. `retries`
   * names a step that has been failing for a minute. Validators have `backlog` while a queue of runs or tasks keeps
   * growing, and `tasks` for five minutes after many tasks of a queue have failed.
   *
   * `halted` names work that should be moving and is not. Hosts see their own steps, and validators queues and schedules.
   *
   * `pauses`, on validators, names a kind, agent, workflow or queue that is paused. The node stays ready.
   *
   * `learning` names a variable whose ratings cannot teach it anything, `brakes` one whose brakes do not hold everywhere,
   * and `measures` one that must use a choice which breaks a limit. The nodes that define it have them, and stay ready.
   *
   * `limits` names what has reached 80 % of a limit in docs/reference/limits.md. The node stays ready.
   *
   * `load` says that hundreds of new durable calls have been waiting for seconds. The node stays ready.
   *
   * The validators of a home that sends messages to others have `channels` (a message has waited for 30 s) and `losses`
   * (messages were lost, or forgotten in a restore). The latter stays until an operator acknowledges it.
   * `senders` names the action whose waiting messages take most room, and `flood` the links that are held back.
   *
   * Validators have `messages` while a one-way message has failed, and was neither run again nor deleted. They have
   * `topics` while a reader holds items back, or has just missed some. A host has `refusals` while validators or another home have
   * been refusing one of its runs for a minute.
   *
   * The checks of work never affect readiness. Validators have `alarms` (an alarm fails) and `runs` (a run has been
   * stuck for 10 s, or without its code for a minute). All nodes have `wakes`: a sleeping agent was wanted, and its
   * factory or `migrate` has thrown, its state is too new for every host, or no host has taken it for a minute. That
   * ends when the agent wakes or is deleted, or the hosts of its kind change. Unless its state is too new, it also ends
   * ten minutes after the last attempt. `hosts` is about the kinds that name their hosts: this node may not run one that
   * it defines, its list differs from the validators', or none of the named nodes runs.
   */
  readonly check: string;
  readonly level: 'ok' | 'warn' | 'fail';
  readonly found: string;
  /** What to do about the problem. Absent if the level is `ok`. */
  readonly advice?: string;
  /** Set if this problem makes the node not ready for work. */
  readonly unready?: true;
  /** For `failures`, `retries` and `backlog`: the kind of agents or the workflow that is hit hardest. */
  readonly about?: { readonly sort: 'kind' | 'workflow' | 'chain'; readonly name: string };
  /** For `halted` and `runs`: each cause, the oldest first. A new cause is announced like a new finding. */
  readonly halted?: readonly HaltedWork[];
  /** When the condition began, in milliseconds since 1970. Absent for a one-time check. */
  readonly since?: number;
}

/** Work that should be moving and is not, for one cause. */
export interface HaltedWork {
  /**
   * - `step`, `undo`, `code`: a step, an undo, or the code between steps takes far longer than usual.
   * - `cancel`: so does a step of a run that has failed or is cancelled.
   * - `task`: so does a task, without a word of its progress.
   * - `queue`: no worker takes the next task.
   * - `tick`: a schedule cannot start its work.
   * - `run`, `message`: it is stuck, or no node has its code.
   *
   * Later releases may add sorts.
   */
  readonly sort: 'step' | 'undo' | 'code' | 'cancel' | 'task' | 'queue' | 'tick' | 'run' | 'message';
  /** The workflow, `KIND.ACTION`, queue or schedule. */
  readonly name: string;
  /** How many runs or tasks are halted. Of running tasks, only the first 100 are counted. */
  readonly count: number;
  /** For how long this node has seen the oldest stand still, in milliseconds. */
  readonly ageMs: number;
  /** The id or key of the oldest. */
  readonly example: string;
  /** The names of the first five steps. */
  readonly steps?: readonly string[];
  /** The longest time that like work has lately taken, if any has succeeded. */
  readonly usualMs?: number;
  /** The error of a schedule. */
  readonly why?: string;
}

/** The liveness and readiness of a node. */
export interface NodeHealth {
  /** False once the node has stopped, or its validator cannot reopen its files. The process must then be restarted. */
  readonly alive: boolean;
  /**
   * True if the node can do all its work.
   *
   * @remarks
   * A node is not ready while:
   * - it knows no validators. With `discover: false`, this counts only once it has needed them;
   * - too few validators are present for a quorum, they do not answer, or the mesh has two groups of them. A node with
   *   a `home` needs a quorum only there;
   * - its own validator is far behind or copies the state, or it is a new machine that has yet to take an absent
   *   validator's seat, in the root or in its home;
   * - its own validator has lost votes, or has writes that the others have lost;
   * - its agents wait for the nodes that stopped last;
   * - its event loop is blocked most of the time, or it cannot write to its data directory;
   * - it reaches no bootstrap address and cannot decide alone. A hybrid node needs only its zone's validators;
   * - another mesh has replaced this one in the archive, or it has `archive.takeOver` and cannot renew its lease;
   * - it was drained, or is stopping.
   */
  readonly ready: boolean;
  /**
   * The current problems, most severe first. A problem is reported once it has lasted 3 s, or at once if it concerns
   * the quota, and is cleared 5 s after its end. A failing part of the node is retried after 0.1 s, and then at growing
   * intervals of up to a minute.
   */
  readonly findings: readonly Finding[];
  /** The channels from the homes that this node validates, as they were up to 2 s ago. Absent if there are none. */
  readonly channels?: readonly ChannelStatus[];
}

export const ok = (check: string, found: string): Finding => ({ check, level: 'ok', found });

export const warn = (check: string, found: string, advice: string): Finding => ({
  check,
  level: 'warn',
  found,
  advice,
});

export const fail = (check: string, found: string, advice: string): Finding => ({
  check,
  level: 'fail',
  found,
  advice,
});

/** Creates a failed finding that also marks the node as not ready. */
export const unready = (check: string, found: string, advice: string): Finding => ({
  ...fail(check, found, advice),
  unready: true,
});

/** Formats a quorum for a finding: "1 is needed", "3 are needed". */
export const needed = (quorum: number): string => `${quorum} ${quorum === 1 ? 'is' : 'are'} needed`;
