/**
 * Keeps agents running: reads the specs of all nodes, and takes the step that `decide` assigns to this node.
 *
 * Nothing here waits for another node. Each step writes an entry, and the next step is decided from all entries.
 * So if a node dies during a step, another node repeats it.
 *
 * An agent is checked when one of its specs changes. One that does not run undisturbed is also checked in each round,
 * since its next step may depend on the time. Only a change of the kinds' hosts or of the store affects all agents.
 */

import type { NodeId } from '../../../base/identity/node-id.ts';
import { every } from '../../../base/runtime/clock.ts';
import type { AgentId } from '../../../base/value.ts';
import type { LocalRegistry } from '../../../protocols/registry/local-registry.ts';
import { agentOfKey, isKindKey } from '../../shared/hosts/entries.ts';
import type { HostedKind } from '../../shared/kinds/hosted-kinds.ts';
import type { Policies } from '../../shared/policy/policies.ts';
import { Runs, type RunsParts } from '../runs/runs.ts';
import { StateReplicator } from '../runs/state-replicator.ts';
import type { Current, KnownAgent } from '../specs/known-agents.ts';
import { nextRun, type Spec, type WrittenSpec } from '../specs/spec.ts';
import type { SpecStore } from '../specs/spec-store.ts';
import { decide, type Step } from './decide.ts';
import { Declarations, type DeclarationsParts } from './declared.ts';
import { RestartRecovery, type RestartRecoveryParts } from './restart-recovery.ts';
import { Retention } from './retention.ts';
import { Rounds } from './rounds.ts';
import { Scheduler, type SchedulerParts } from './scheduler.ts';
import { Waiters } from './waiters.ts';

export interface SupervisorParts
  extends Omit<RunsParts, 'check' | 'spawn' | 'replicator'>,
    Pick<SchedulerParts, 'entries' | 'hosts' | 'resumption' | 'isUnclear'>,
    Pick<DeclarationsParts, 'settleMs'>,
    Pick<RestartRecoveryParts, 'former'> {
  readonly policies: Pick<Policies, 'allows' | 'require' | 'on'>;
  readonly registry: RunsParts['registry'] & Pick<LocalRegistry, 'follow'>;
}

/** Interval between rounds, which catch changes without an event (freed resources). Milliseconds. */
const roundMs = 5_000;
/** An agent that has waited this long counts as stuck. Longer than a failover or a restart takes. Milliseconds. */
const longWaitMs = 10_000;

export class Supervisor {
  readonly #specs: SpecStore;
  readonly replicator: StateReplicator;
  readonly waiters: Waiters;
  readonly #parts: SupervisorParts;
  readonly #self: NodeId;
  readonly #runs: Runs;
  readonly #retention: Retention;
  readonly #scheduler: Scheduler;
  readonly #rounds: Rounds;
  readonly #recovery: RestartRecovery;
  readonly #declarations: Declarations;
  readonly #unsubscribe: readonly (() => void)[];
  readonly #dirty = new Set<AgentId>();
  /** The number of live nodes when a substitute here was last on the smaller side. */
  #smallerSize = 0;
  /** The next round checks all agents. */
  #isAllDue = true;
  #hasStopped = false;

  constructor(parts: SupervisorParts) {
    this.#parts = parts;
    const { entries, specs, clock, resumption } = parts;
    this.#self = entries.self;
    this.#specs = specs;
    this.#rounds = new Rounds(clock, { round: () => this.#beginRound(), batch: () => this.#checkDirty() });
    const check = (id: AgentId): void => {
      this.#dirty.add(id);
      this.#look();
    };
    const checkAgain = (): void => this.#checkAgain();
    const replicator = new StateReplicator({ ...parts, check });
    const runs = new Runs({ ...parts, replicator, check, spawn: (id, work) => this.#spawn(id, work) });
    const retention = new Retention({ ...parts, replicator, unregister: (id) => runs.unregister(id) });
    const declarations = new Declarations({ ...parts, checkAgain });
    this.replicator = replicator;
    this.waiters = new Waiters(clock);
    this.#runs = runs;
    this.#retention = retention;
    this.#declarations = declarations;
    this.#scheduler = new Scheduler({ ...parts, runs, retention, declarations, checkAgain });
    this.#recovery = new RestartRecovery({ ...parts, retention, checkAgain, guard: (id, act) => this.#guard(id, act) });
    // Callers may wait for agents of other nodes until the registry stops.
    entries.onAnyKey((key) => this.#onKey(key));
    parts.registry.follow(
      ({ type, record }) => this.#onRegistry(record.id, type === 'down'),
      () => this.waiters.stop(),
    );
    resumption.onCurrent(() => {
      this.checkAll();
      this.waiters.wakeAll();
    });
    this.#unsubscribe = [
      entries.onNodes(() => this.#scheduler.onNodes()),
      entries.onNodes(checkAgain),
      parts.policies.on('hosts', () => this.checkAll()),
      every(clock, roundMs, () => this.#nextRound()),
      parts.states.orderedStates.onChange(() => this.checkAll()),
    ];
    this.#recovery.begin();
  }

  stop(): void {
    this.#hasStopped = true;
    for (const unsubscribe of this.#unsubscribe) unsubscribe();
    for (const part of [this.#recovery, this.replicator, this.#rounds]) part.stop();
  }

  /** Returns the agents that have been unable to start for a while. */
  stuck(): readonly AgentId[] {
    const since = this.#parts.clock.now() - longWaitMs;
    return [...this.#specs.agents.unsettled].flatMap(({ id, waitingSince }) =>
      waitingSince !== undefined && waitingSince <= since ? [id] : [],
    );
  }

  /** Returns why this node could not give the agent a host, if it has tried. */
  problemOf(id: AgentId): string | undefined {
    return this.#specs.agents.get(id)?.problem;
  }

  /** Lets the agents whose states are out of reach go on without them. */
  giveUpStates(): void {
    for (const { id, current } of [...this.#specs.agents.unsettled]) {
      if (current?.spec.isWaiting === true) this.#spawn(id, this.replicator.giveUpState(id));
    }
  }

  /** Call it when this node has begun to host a kind, or has replaced its code. */
  onDefined({ config }: HostedKind): void {
    if (config.replace) this.#runs.refreshAll(config.name);
    void this.#parts.states.orderedStates.follow();
    this.checkAll();
  }

  /** Moves the agents of the kind to other nodes, and ends those that fit nowhere else. */
  clear(kind: string): Promise<void> {
    return this.#runs.clear((run) => run.kind === kind, true);
  }

  /** Moves all agents to other nodes, and accepts no new ones. Agents that fit nowhere else end only if `mustEnd`. */
  drain(mustEnd: boolean): Promise<void> {
    this.#runs.isLeaving = true;
    return this.#runs.clear(() => true, mustEnd);
  }

  checkAll(): void {
    this.#isAllDue = true;
    this.#checkAgain();
  }

  #nextRound(): void {
    this.#checkAgain();
    if (!this.#parts.resumption.isCurrent) return;
    this.#retention.trim();
    this.replicator.sweep();
  }

  /** Until this node is current, a round would check nothing, and only delay the first real one. */
  #checkAgain(): void {
    if (this.#parts.resumption.isCurrent) this.#rounds.round();
  }

  #beginRound(): void {
    this.#guard('of all kinds', () =>
      this.#declarations.reconcile([...this.#parts.kinds.values()].map(({ config }) => config)),
    );
    const { agents } = this.#specs;
    // A value outside the feeds may need more copies, as when the quorum is lost.
    const due = this.#isAllDue ? agents.all() : [...agents.unsettled, ...agents.ended, ...agents.referring];
    for (const { id } of due) this.#dirty.add(id);
    this.#isAllDue = false;
    this.#look();
  }

  #onKey(key: string): void {
    const id = agentOfKey(key);
    if (id !== undefined && !this.#hasStopped) this.#onSpec(id);
    if (id !== undefined) this.waiters.wake(id);
    if (!isKindKey(key) || this.#hasStopped) return;
    // The kind may turn out to sleep, once all listeners have read the entry. Its callers then need no supervisor.
    if (!this.#parts.resumption.isCurrent) queueMicrotask(() => this.waiters.wakeAll());
    this.#scheduler.restartTurns();
    this.checkAll();
  }

  #onSpec(id: AgentId): void {
    this.#dirty.add(id);
    const spec = this.#specs.newest(id)?.spec;
    if (spec?.ending !== undefined) {
      // Its children end with it.
      for (const child of this.#specs.agents.childrenOf(id)) this.#dirty.add(child);
      if (spec.archivedAt > 0 && (spec.state !== undefined || spec.stored !== undefined))
        this.#parts.states.orderedStates.note(id);
    }
    this.#look();
  }

  #onRegistry(id: AgentId, isDown: boolean): void {
    if (isDown) this.#specs.agents.unsettle(id);
    this.waiters.wakeSoon(id);
  }

  #look(): void {
    if (this.#parts.resumption.isCurrent) this.#rounds.batch();
  }

  /** Checks the dirty agents in one batch, so that agents that are placed together account for each other. */
  #checkDirty(): void {
    const ids = [...this.#dirty];
    this.#dirty.clear();
    const unassigned: KnownAgent[] = [];
    for (const id of ids) {
      this.#guard(id, () => {
        const newest = this.#specs.newest(id);
        const agent = this.#specs.agents.get(id);
        if (newest && agent && this.#check(agent, newest) === 'place') unassigned.push(agent);
      });
    }
    if (unassigned.length > 0)
      this.#guard(`${unassigned[0]?.id} and ${unassigned.length - 1} others`, () => this.#scheduler.place(unassigned));
  }

  /** Reports errors instead of throwing. A write that failed because the feed is full is retried in the next round. */
  #guard(id: AgentId, act: () => void): void {
    try {
      act();
    } catch (error) {
      this.#parts.onError(error, `supervision of agent ${id}`);
    }
  }

  /** Like `#guard`, for asynchronous work. */
  #spawn(id: AgentId, work: Promise<void>): void {
    work.catch((error: unknown) => this.#parts.onError(error, `supervision of agent ${id}`));
  }

  #check(agent: KnownAgent, newest: Current): Step {
    const { id, run } = agent;
    const { spec } = newest;
    // A call may write a spec before this node knows of the kind. If the hosts ignore it, the call must wake the agent.
    const isIgnored = newest.author === this.#self && !this.#parts.policies.allows(this.#self, spec.kind);
    if (isIgnored && this.#specs.end(id, 'done')) return 'none';
    const isHosted = this.#isHosted(id, newest);
    this.#specs.agents.unsettle(id);
    this.replicator.look(id);
    this.#noteWaiting(agent, spec, isHosted);
    if (this.#recovery.awaits(agent, newest, isHosted)) return 'none';
    // If every node that could take the agent over is shutting down too, do not wait for them.
    if (agent.leaving && this.#parts.hosts.of(spec.kind).every(({ isLeaving }) => isLeaving)) this.#runs.unregister(id);
    const isWritten = this.#specs.isWritten(id, newest);
    if (isHosted || (spec.ending !== undefined && isWritten)) agent.unassigned = undefined;
    const isOrphan = spec.parent !== undefined && this.#specs.newest(spec.parent)?.spec.ending !== undefined;
    const step = decide({
      self: this.#self,
      newest,
      isHosted,
      isWritten,
      isOwnObsolete: this.#specs.own(id) !== undefined && !newest.isOwnNeeded,
      running: run?.term,
      isOrphan,
      isScheduler: () => this.#scheduler.isOwnTurn(agent, spec),
      isLeftAlone: () => this.#parts.isSmallerSide() || (spec.isDeclared && this.#specs.isAway(spec)),
    });
    const isHere = spec.host === this.#self && (step === 'run' || step === 'none') && spec.ending === undefined;
    if (!isHere || spec.aside === undefined) agent.largerSince = undefined;
    // After a write, the next check continues.
    if (isHere && this.#prepare(agent, newest)) return step;
    this.#take(step, agent, newest);
    if (step !== 'none' || !isHosted) return step;
    if (!isHere) this.#specs.publishSibling(id, newest);
    if (!isOrphan && this.#isUndisturbed(agent, newest)) this.#specs.agents.unsettled.delete(agent);
    return step;
  }

  #take(step: Step, agent: KnownAgent, newest: Current): void {
    const { id, run } = agent;
    const { spec } = newest;
    if (step === 'run') this.#runs.start(agent, spec);
    else if (step === 'yield') this.#spawn(id, this.#runs.yield(agent, spec));
    else if (step === 'move') this.#spawn(id, this.#runs.move(id, spec.next));
    else if (step === 'end') this.#specs.end(id, 'unwanted');
    else if (step === 'keep') this.#retention.keep(agent, newest);
    else if (step === 'forget') this.#specs.delete(id);
    else if (step === 'none' && spec.ending !== undefined) this.#retention.look(agent, newest);
    else if (step === 'none' && run?.lostAt !== undefined && this.#parts.clock.now() - run.lostAt >= roundMs) {
      // The run lost its id to another run, which has since disappeared.
      this.#specs.write(id, spec, { term: nextRun(spec.term) });
    }
  }

  /** Returns whether a hosted agent needs no check until one of its specs, its registration or its kind changes. */
  #isUndisturbed({ id, run, waitingSince, ignoredBorn }: KnownAgent, { spec, siblings }: Current): boolean {
    const isPending = (waitingSince ?? ignoredBorn ?? spec.aside ?? run?.lostAt) !== undefined || siblings.length > 0;
    return !isPending && this.#parts.registry.lookup(id)?.node === spec.host && !this.replicator.isBusyWith(id);
  }

  #noteWaiting(agent: KnownAgent, { ending, isWaiting, failures, hasBegun }: Spec, isHosted: boolean): void {
    if (isHosted || ending !== undefined) agent.problem = undefined;
    const waits = ending === undefined && (!isHosted || isWaiting || (failures > 0 && !hasBegun));
    agent.waitingSince = waits ? (agent.waitingSince ?? this.#parts.clock.now()) : undefined;
  }

  /** Updates the term or the state of an agent that this node hosts, if necessary. Returns whether it wrote a spec. */
  #prepare(agent: KnownAgent, { spec, siblings }: Current): boolean {
    const { id } = agent;
    const saves = siblings.map((sibling) => sibling.spec);
    if (spec.hasBegun && agent.run === undefined) {
      // That run is over, as after a restart of this node. The new term shows other nodes that this is a new one.
      this.#specs.write(id, spec, { term: nextRun(spec.term) });
    } else if (this.#isSuccessor(agent, spec)) {
      this.#specs.write(id, spec, { term: this.#specs.termAbove(id, spec), aside: undefined });
    } else return this.#runs.states.reconcile(id, spec, saves);
    return true;
  }

  /** Returns whether a substitute takes over for good: the partition has healed, but the host has not returned. */
  #isSuccessor(agent: KnownAgent, { aside }: Spec): boolean {
    if (aside === undefined) return false;
    const { length } = this.#parts.entries.nodes();
    if (this.#parts.isSmallerSide()) this.#smallerSize = length;
    const now = this.#parts.clock.now();
    // The side must have grown. It does not become the larger one by forgetting the others.
    agent.largerSince = length > this.#smallerSize ? (agent.largerSince ?? now) : undefined;
    return now - (agent.largerSince ?? now) >= roundMs && !this.#parts.isUnclear();
  }

  #isHosted(id: AgentId, newest: WrittenSpec): boolean {
    const { host, kind } = newest.spec;
    if (host === undefined || !this.#parts.hosts.has(host, kind)) return false;
    // A host that restarted may have lost the spec, and may since have written one that names another host.
    return (
      newest.author !== host || this.#specs.of(id).some(({ author, spec }) => author === host && spec.host === host)
    );
  }
}
