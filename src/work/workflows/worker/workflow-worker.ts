/** The side of a node that executes runs: it defines workflows, runs what it is assigned, and hands runs over. */

import { stopped } from '../../../base/errors.ts';
import type { NodeId } from '../../../base/identity/node-id.ts';
import type { Fill } from '../../../base/reporting/caps.ts';
import { drainClockOf } from '../../../base/runtime/drain-clock.ts';
import { OwnContext } from '../../../base/runtime/own-context.ts';
import { Semaphore } from '../../../base/runtime/semaphore.ts';
import { drainMs } from '../../../base/runtime/stop-budget.ts';
import { within } from '../../../base/runtime/waiting.ts';
import { Turns } from '../../../base/runtime/yielding.ts';
import type { Value } from '../../../base/value.ts';
import { isExpected } from '../../../protocols/store/store.ts';
import type { RunEnd } from '../failures.ts';
import { flowOver } from '../flow/flow.ts';
import type { Verbs } from '../flow/verb.ts';
import { callsCap, type Written, workerLeaseMs } from '../journal/commands.ts';
import type { Child } from '../run/children.ts';
import { Execution, type HostedRun } from '../run/execution.ts';
import { SlowSteps } from '../run/jobs.ts';
import { UnwrittenOutcomes } from '../run/own-journal.ts';
import { SharedQuestions } from '../run/shared-questions.ts';
import type { RunStore } from '../run/tenure.ts';
import type { WorkflowOptions } from '../workflows.ts';
import { type Definition, Definitions, type SlotKeeper } from './definitions.ts';
import type { Audit } from './dry-run.ts';
import { type ActiveRun, LoadSharing } from './load-sharing.ts';
import { type Assignment, OwnedRuns, type OwnedRunsParts } from './owned-runs.ts';
import { Refusals } from './refusals.ts';
import { Rescue } from './rescue.ts';
import { Room } from './room.ts';
import { WorkerRegistration } from './worker-registration.ts';
import { WorkflowReplayer } from './workflow-replayer.ts';

export interface WorkerParts {
  readonly store: RunStore;
  readonly verbs: Verbs;
  /** The worker aborts this controller when it has stopped. */
  readonly stopping: AbortController;
  /** This node's worker for another home, whose definitions and slots this one shares. */
  readonly beside?: WorkflowWorker | undefined;
  /** Set in a shard to which this node does not belong (`shard-work.ts`). */
  readonly outsider?: { readonly kinds: () => readonly string[]; readonly served: () => readonly Definition[] };
  readonly startChild: (
    child: Child,
    parent: readonly [id: string, token: number],
    signal: AbortSignal,
  ) => Promise<void>;
}

/** What differs between the runs of workflows and those of actions. */
type Hosting = Pick<Definition, 'code' | 'slots' | 'optimistic' | 'patches' | 'limits'> &
  Pick<
    HostedRun,
    | 'context'
    | 'agreedNow'
    | 'onEntry'
    | 'sendEnd'
    | 'mayLookAhead'
    | 'onFirstRest'
    | 'onNext'
    | 'passOn'
    | 'preview'
    | 'kind'
    | 'terms'
    | 'retryOf'
  > & {
    /** Called when the code has returned or continues as new. If it throws, the run fails. */
    readonly beforeEnd?: () => void;
    /** Returns what a durable call would commit. */
    readonly changes?: () => Value;
  };

/** At shutdown: the timeout for notifying the validators. */
const leaveMs = 1_000;

export class WorkflowWorker {
  readonly store: RunStore;
  readonly verbs: Verbs;
  readonly replayer: WorkflowReplayer;
  /** The refusals are shared with the worker beside this one. */
  readonly refusals: Refusals;
  /** Set in tests that replay each finished run. The worker beside this one uses it too. */
  audit: Audit | undefined;
  /** The definitions are only collected for dry runs, so this node takes no runs. */
  isCollecting = false;
  /** Called when a definition is added or removed. */
  onDefinitions: (() => void) | undefined;
  readonly #rescue: Rescue;
  readonly #parts: WorkerParts;
  readonly #definitions: Definitions;
  /** All that share the definitions, this one among them. */
  readonly #workers: Set<WorkflowWorker>;
  readonly #loadSharing: LoadSharing;
  readonly #registration: WorkerRegistration;
  readonly #questions: SharedQuestions;
  readonly #outcomes = new UnwrittenOutcomes();
  /** Runs execute in this asynchronous context, and not in that of the call that triggered their start. */
  readonly #context = new OwnContext();
  readonly #turns: Turns;
  readonly #slowSteps: SlowSteps;
  readonly #activeRuns = new WeakMap<Execution, ActiveRun>();
  readonly #handOvers = new WeakMap<Execution, Promise<void>>();
  readonly #rooms = new WeakMap<Definition, Room>();
  /** Holds the reserved workflow apart from the user's. It is set once this node has first served it. */
  #reserved: Definitions | undefined;
  /** For an outsider: the definitions that the shard lacked at the last `review`. */
  #lacked: Set<Definition> | undefined;
  #owned: OwnedRuns | undefined;
  #ofAgents: OwnedRuns | undefined;
  #isLeaving = false;
  /** A workflow was defined while this worker had no lease. */
  #hasNewCode = false;
  #hasHadRun = false;
  /** Settles when the validators have been told of the last change of the definitions. */
  #announced = Promise.resolve();
  #announcingPages: Promise<void> | undefined;

  constructor(parts: WorkerParts) {
    const { store } = parts;
    const stopping = parts.stopping.signal;
    this.store = store;
    this.verbs = parts.verbs;
    this.#parts = parts;
    this.#questions = new SharedQuestions(parts.store);
    this.#turns = new Turns(store.clock);
    this.#slowSteps = new SlowSteps(store.clock, stopping);
    const { beside } = parts;
    this.#workers = beside === undefined ? new Set() : beside.#workers;
    this.#workers.add(this);
    this.#loadSharing = new LoadSharing({
      store,
      stopping,
      versionsOf: (workflow) => this.#definitions.versionsOf(workflow),
      runsOf: (definition) => this.#runsOf(definition).filter(({ execution }) => !this.#handOvers.has(execution)),
      handOver: (execution, to) => void this.#handOver(execution, to),
    });
    this.#definitions = beside === undefined ? new Definitions(this.#slotKeeper()) : beside.#definitions;
    this.#lacked = parts.outsider && new Set(parts.outsider.served());
    this.replayer = new WorkflowReplayer(store, parts.verbs, this.#definitions);
    this.refusals = beside?.refusals ?? new Refusals(store.clock);
    this.#rescue = new Rescue(store, this.replayer, this.refusals);
    this.#registration = new WorkerRegistration({
      store,
      stopping,
      ...parts.outsider,
      served: () => this.served,
      versionsOf: (workflow) => this.#definitions.versionsOf(workflow).filter((one) => this.served.has(one)),
      servesReserved: () => !this.#isLeaving && !this.isCollecting && this.#reserved?.all.size === 1,
      limitOf: (definition) => {
        const room = this.#roomOf(definition);
        room.watch();
        return room.limit;
      },
      wasIdle: () => this.#mayRest && this.#wasIdle(),
      onBegin: (afterRest) => {
        this.#owned = new OwnedRuns(store, { execute: (assignment) => this.#execute(assignment) });
        if (!afterRest || this.#hasNewCode) this.#rescueOnceOffered();
        this.#hasNewCode = false;
      },
      onEnd: () => {
        this.#owned?.stop();
        this.#owned = undefined;
      },
    });
    if (this.#definitions.all.size > 0) this.#onDefined([], []);
  }

  get isLeaving(): boolean {
    return this.#isLeaving;
  }

  get isAudited(): boolean {
    return (this.#parts.beside ?? this).audit !== undefined;
  }

  /** The definitions whose runs this worker takes. */
  get served(): ReadonlySet<Definition> {
    if (this.#isLeaving || (this.#parts.beside ?? this).isCollecting) return new Set();
    return this.#lacked ?? this.#definitions.all;
  }

  /** Set while changes of the definitions are on their way in pages, which a start would overtake. Never rejects. */
  get announcing(): Promise<void> | undefined {
    return this.#announcingPages === this.#registration.offers.sending ? this.#announcingPages : undefined;
  }

  /** Tells the validators what an outsider serves now, and hands over its other runs once their steps have ended. */
  async review(): Promise<void> {
    if (this.#isLeaving) return;
    const before = this.served;
    this.#lacked = new Set(this.#parts.outsider?.served());
    await this.#announce(Array.from(before.symmetricDifference(this.served), ({ name }) => name));
    const running = new Set(this.#executions.flatMap((execution) => this.#activeRuns.get(execution)?.definition ?? []));
    await Promise.all(Array.from(running.difference(this.served), (definition) => this.#retire(definition)));
  }

  fills(): Fill[] {
    const all = [...this.#executions, ...(this.#ofAgents?.executions.values() ?? [])];
    const ofRuns = all.map(({ id, state }) => ({ ...callsCap, of: id, used: state.calls.made }));
    return this.#parts.beside === undefined ? [...this.#definitions.fills(), ...ofRuns] : ofRuns;
  }

  /** Returns the version, and the function that removes the definition. */
  define(name: string, code: Definition['code'], options: WorkflowOptions): readonly [number, () => Promise<void>] {
    const [definition, replaced] = this.#definitions.add(name, code, options);
    for (const worker of this.#workers) worker.#onDefined([name], replaced);
    let retired: Promise<unknown> | undefined;
    const dispose = async (): Promise<void> => {
      if (this.#definitions.remove(definition) && !this.#isLeaving)
        retired = Promise.all(this.#workers.values().map((worker) => worker.#onRemoved(definition)));
      await retired;
    };
    return [definition.version, dispose];
  }

  /** Serves the reserved workflow in this worker's home, until the returned function is called. */
  serveReserved(name: string, code: Definition['code']): () => Promise<unknown> {
    this.#reserved ??= new Definitions({ newSlots: (count) => new Semaphore(count) });
    const [definition] = this.#reserved.add(name, code, {});
    this.#onDefined([], []);
    return async () => this.#reserved?.remove(definition) && !this.#isLeaving && this.#onRemoved(definition);
  }

  /** A node that became a worker only for the reserved workflow must not renew a lease for ever. */
  get #mayRest(): boolean {
    return this.#parts.store.restsWhenIdle === true || (this.#reserved !== undefined && this.served.size === 0);
  }

  #slotKeeper(): SlotKeeper {
    const now = (): number => this.store.clock.now();
    const onFirstWaiter = (workflow: string): void => {
      for (const worker of this.#workers) {
        worker.#registration.withdrawSpareSlots(workflow);
        worker.#loadSharing.wake(workflow);
      }
    };
    return {
      newSlots: (count, workflow) => new Semaphore(count, { now, onFirstWaiter: () => onFirstWaiter(workflow) }),
      onCopiesChanged: (workflow) => {
        for (const worker of this.#workers) {
          worker.#registration.offers.onTouched(workflow);
          // Clients with the same manifest share one definition, so its code may change whenever one comes or goes.
          worker.#onNewCode();
        }
      },
    };
  }

  #announce(workflows: readonly string[]): Promise<void> {
    this.#announced = this.#registration.announce(workflows);
    this.#announcingPages = this.#registration.offers.sending;
    return this.#announced;
  }

  #rescueOnceOffered(): void {
    const { sending } = this.#registration.offers;
    if (sending === undefined) this.#rescue.look();
    else void sending.then(() => this.#rescue.look());
  }

  #onDefined(workflows: readonly string[], replaced: readonly Definition[]): void {
    this.onDefinitions?.();
    for (const former of replaced) this.#lacked?.delete(former);
    void this.#announce(workflows);
    this.#onNewCode();
    for (const former of replaced) void this.#retire(former);
  }

  #onNewCode(): void {
    // A run that is resumed earlier would go to another node.
    if (this.#owned !== undefined) void this.#announced.then(() => this.#rescue.look());
    else this.#hasNewCode = true;
  }

  #onRemoved(definition: Definition): Promise<unknown> {
    this.onDefinitions?.();
    this.#lacked?.delete(definition);
    return Promise.all([this.#announce([definition.name]), this.#retire(definition)]);
  }

  /**
   * Returns a function if a start of this workflow should claim its run. Pass it the answer. If none comes, the periodic
   * check finds the run.
   */
  claim({ id, workflow, input, subject }: Child): ((answer: Value, trace: string | undefined) => void) | undefined {
    const owned = this.#owned;
    const isServed = !this.#isLeaving && this.#definitions.versionsOf(workflow).length > 0;
    if (owned === undefined || !isServed) return undefined;
    return (answer, trace) => {
      if (owned === this.#owned) owned.adopt({ id, workflow, input, trace, subject }, answer);
      // The token may be from a registration that has ended.
      else if (answer !== undefined) this.#owned?.look();
    };
  }

  /** See `Execution.whenEnded`. Returns undefined if this node does not execute the run. */
  endOf(id: string, signal: AbortSignal | undefined): Promise<RunEnd | undefined> | undefined {
    return this.#find(id)?.whenEnded(signal);
  }

  #find(id: string): Execution | undefined {
    return this.#owned?.executions.get(id) ?? this.#ofAgents?.executions.get(id);
  }

  /** Follows the runs that are assigned to the agents of this node, until it stops. */
  followAgents(parts: OwnedRunsParts): OwnedRuns {
    this.#ofAgents = new OwnedRuns(this.store, { ...parts, ofAgents: true });
    return this.#ofAgents;
  }

  /** Lets running steps finish, and hands the runs over to other nodes. */
  async stop(): Promise<void> {
    const { store, stopping } = this.#parts;
    this.#isLeaving = true;
    this.#rescue.stop();
    if (this.#registration.hasBegun) {
      this.#registration.announceLeaving(leaveMs);
      await this.#drain();
    }
    stopping.abort(stopped());
    this.#workers.delete(this);
    this.#ofAgents?.stop();
    this.#registration.end();
    if (this.#registration.hasBegun) {
      // On failure, the lease expires instead.
      await store.client.submit({ kind: 'journal.leave' }, { timeoutMs: leaveMs }).catch((error: unknown) => {
        if (!isExpected(error)) store.onError(error, 'giving back the runs of workflows');
      });
    }
  }

  get #executions(): readonly Execution[] {
    return [...(this.#owned?.executions.values() ?? [])];
  }

  #wasIdle(): boolean {
    const wasIdle = !this.#hasHadRun && this.#owned?.executions.size === 0;
    this.#hasHadRun = false;
    return wasIdle;
  }

  async #drain(): Promise<void> {
    await within(
      drainClockOf(this.#parts.store.clock),
      drainMs,
      Promise.all(this.#executions.map((execution) => execution.drain())),
    );
  }

  #runsOf(definition: Definition): readonly ActiveRun[] {
    const all = this.#executions.flatMap((execution) => this.#activeRuns.get(execution) ?? []);
    return all.filter((run) => run.definition === definition);
  }

  #handOver(execution: Execution, to?: NodeId): Promise<void> {
    const handing = this.#handOvers.get(execution) ?? execution.handOver(to);
    this.#handOvers.set(execution, handing);
    return handing;
  }

  #roomOf(definition: Definition): Room {
    const park = (execution: Execution): void => {
      if (!this.#handOvers.has(execution)) this.#handOvers.set(execution, this.#park(execution));
    };
    const onLimitChanged = (): void => this.#registration.offers.onTouched(definition.name);
    const room = this.#rooms.get(definition) ?? new Room({ store: this.store, park, onLimitChanged }, definition);
    this.#rooms.set(definition, room);
    return room;
  }

  async #park(execution: Execution): Promise<void> {
    await execution.park();
    this.#owned?.forget(execution);
  }

  /** Hands over the runs of a definition that this node no longer has. */
  async #retire(definition: Definition): Promise<void> {
    await Promise.all(this.#runsOf(definition).map(({ execution }) => this.#handOver(execution)));
  }

  /** Gives back a run that was assigned just as its definition was removed. On failure, the next check finds it again. */
  async #decline({ id, token }: Assignment): Promise<void> {
    const { store, stopping } = this.#parts;
    await this.#announced;
    try {
      await store.client.submit({ kind: 'journal.append', id, token, entries: [{ kind: 'left' }] }, stopping);
    } catch (error) {
      if (!isExpected(error)) store.onError(error, `workflow run '${id}'`);
    }
  }

  #execute(assignment: Assignment): Execution | undefined {
    const { workflow, version } = assignment;
    if (this.#isLeaving) return undefined;
    const definition = this.#reserved?.find(workflow, version) ?? this.#definitions.find(workflow, version);
    if (definition === undefined) {
      void this.#decline(assignment);
      return undefined;
    }
    const execution = this.executionOf(assignment, this.#owned as OwnedRuns, {
      code: definition.code,
      slots: definition.slots,
      optimistic: definition.optimistic,
      patches: definition.patches,
      limits: definition.limits,
      context: this.#context,
      agreedNow: () => this.#registration.agreedNow(),
    });
    this.#hasHadRun = true;
    this.#registration.offers.onTouched(workflow);
    this.#activeRuns.set(execution, { execution, definition, version });
    this.#roomOf(definition).enter(execution);
    return execution;
  }

  executionOf(
    { id, workflow, version, token, mark, hasNamedKeys, subject, agent, isMessage, round, standing }: Assignment,
    owned: OwnedRuns,
    hosting: Hosting,
  ): Execution {
    const { store, startChild } = this.#parts;
    const { code, slots, optimistic, context, agreedNow, onEntry, sendEnd } = hosting;
    const { generation } = this.refusals;
    const beforeEnd = (end: Written): Promise<void> | undefined => {
      hosting.beforeEnd?.();
      const { audit } = this.#parts.beside ?? this;
      const run = audit && { id, workflow, version, subject, agent: agent?.id, hasBegun: true, isMessage, round };
      return run && audit?.(execution, run, { end, changes: hosting.changes?.() });
    };
    const execution: Execution = new Execution({
      store,
      id,
      workflow,
      token,
      subject,
      kind: hosting.kind,
      reports: store.services?.reports,
      slots,
      lead: hosting.mayLookAhead !== undefined ? 'one' : optimistic ? 'many' : 'none',
      isDry: false,
      patches: hosting.patches,
      standing,
      limits: hosting.limits,
      mayLookAhead: hosting.mayLookAhead,
      leaseMs: workerLeaseMs,
      context,
      mark,
      hasNamedKeys,
      turns: this.#turns,
      slowSteps: this.#slowSteps,
      outcomesOf: (startedAt, mark) => this.#outcomes.of(`${version} ${startedAt} ${mark} ${id}`),
      code: (self, input) =>
        code(
          // A replay gives the run a new token, so that what its code writes begins again too.
          flowOver(
            self,
            this.verbs,
            { version, subject, agent: agent?.id },
            () => void this.#handOver(self, store.self),
          ),
          input as never,
        ),
      childrenOf: (run) => this.#find(run)?.children,
      endOf: (run, signal) => this.endOf(run, signal),
      onStuck: () => this.refusals.add(id, generation),
      onEnded: () => owned.forget(execution),
      startChild: (child, signal) =>
        startChild({ ...child, subject, chain: execution.chainBelow() }, [id, execution.token], signal),
      agreedNow,
      onEntry,
      beforeEnd,
      sendEnd,
      onFirstRest: hosting.onFirstRest,
      onNext: hosting.onNext,
      passOn: hosting.passOn,
      preview: hosting.preview,
      terms: hosting.terms,
      retryOf: hosting.retryOf,
      round,
      questions: round && this.#questions,
    });
    return execution;
  }
}
