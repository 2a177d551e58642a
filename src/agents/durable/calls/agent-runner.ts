/** The durable calls of one instance of an agent. It has them stored, executes those that are assigned, and stops. */

import { whenSettled } from '../../../base/catching.ts';
import { isQuorateError } from '../../../base/errors.ts';
import { drainClockOf } from '../../../base/runtime/drain-clock.ts';
import { OwnContext } from '../../../base/runtime/own-context.ts';
import { Semaphore } from '../../../base/runtime/semaphore.ts';
import { within } from '../../../base/runtime/waiting.ts';
import type { Value } from '../../../base/value.ts';
import type { DurableCall } from '../../../protocols/messaging/durable-calls.ts';
import { rejected, unknownOutcome } from '../../../protocols/messaging/outcome.ts';
import { type Answer, maxValueBytes } from '../../../protocols/store/declare.ts';
import { encodeInput, parseReply, type Sent } from '../../../protocols/store/store.ts';
import type { Homes } from '../../../work/homes/homes.ts';
import { callOfSender } from '../../../work/schedules/ringing.ts';
import { notOwner, type RunEnd } from '../../../work/workflows/failures.ts';
import type { Entry, Written } from '../../../work/workflows/journal/commands.ts';
import { accepted } from '../../../work/workflows/journal/refusals.ts';
import { foundSchema, type NextCall, queuedSchema, type WaitingCall } from '../../../work/workflows/journal/replies.ts';
import { needsCount } from '../../../work/workflows/run/chain-limits.ts';
import type { Execution } from '../../../work/workflows/run/execution.ts';
import { traceReceiver } from '../../../work/workflows/run/spans.ts';
import type { WaitKind } from '../../../work/workflows/wait-kind.ts';
import type { Assignment, OwnedRuns } from '../../../work/workflows/worker/owned-runs.ts';
import type { WorkflowWorker } from '../../../work/workflows/worker/workflow-worker.ts';
import { type FencedStore, resentUntil } from '../../shared/states/fenced-store.ts';
import type { Definition } from '../definition/definition.ts';
import { type Commit, drafts, type Memory } from '../memory/memory.ts';
import { admit, isRegulated, type Receiver } from './admission.ts';
import { admitQuestion } from './answers.ts';
import type { AwakeAgent } from './awake-agent.ts';
import type { Begun } from './batch.ts';
import { BesideRuns } from './beside-runs.ts';
import { BriefCalls } from './brief-calls.ts';
import { changesIn, newDraft, withCheckedSteps } from './drafts.ts';
import { type Arrival, Intake, startOf, termsOf } from './intake.ts';
import { type InvitedInput, invitedRunFor, isInvitation } from './invited.ts';
import { retryOf } from './retries.ts';
import { StoredCalls } from './stored-calls.ts';

/** By `KIND.ACTION`: what its last call on this node was like. An action that has needed its token keeps that mark. */
export type Habits = Map<string, 'brief' | 'long' | 'needsToken'>;

interface RunnerParts {
  readonly homes: Homes;
  readonly worker: WorkflowWorker;
  readonly waitKinds: readonly WaitKind[];
  readonly owned: OwnedRuns;
  readonly context: OwnContext;
  readonly definition: Definition;
  readonly awake: AwakeAgent;
  readonly memory: Memory;
  readonly record: FencedStore;
  readonly habits: Habits;
  readonly policy: () => Receiver['policy'];
  readonly onCallEnding: () => void;
  readonly passOn: () => boolean;
}

/** The end of a call, or a function that waits for this node to write it. Without an end, ask the validators. */
export type Ending = RunEnd | (() => Promise<RunEnd | undefined>) | undefined;

/** The most steps of one call that run at once: the default of a workflow. */
const maxSteps = 100;
/** A caller waits this long for a queued call to begin here, before it follows the run and can hear of a cancellation. */
const queuedMs = 100;

export class AgentRunner {
  /** Set while the end of a call is being stored. Resolves with whether this instance still holds the agent. */
  committing: Promise<boolean> | undefined;
  /** Rises whenever a call arrives or makes progress. */
  events = 0;
  readonly #parts: RunnerParts;
  readonly #slots = new Semaphore(maxSteps);
  /** One stored call or the calls of one batch, and any invitations and questions. */
  readonly #executions = new Set<Execution>();
  #invitations: BesideRuns | undefined;
  /** The executions whose code has returned. */
  readonly #ending = new WeakSet<Execution>();
  /** The queued calls whose callers wait, each with the listener for its execution. */
  readonly #awaited = new Map<string, (execution: Execution) => void>();
  /** Which runs begin here. The others are stored, and wait for the agent's next instance. */
  #begins: 'all' | 'invitations' | 'none' = 'all';
  /** Set while the agent is handed over. Resolves when it takes no more messages. */
  #closing: PromiseWithResolvers<void> | undefined;
  readonly #intake = new Intake((calls) => this.#briefCalls.storeSome(calls));
  readonly #briefCalls: BriefCalls;
  /** Made for the first call of an eager action. */
  #storedCalls: StoredCalls | undefined;
  /** The run that has begun before its call has arrived. */
  #ahead:
    | { readonly id: string; readonly until: number; readonly ended: Promise<RunEnd | undefined> | undefined }
    | undefined;
  #end: 'agent-gone' | 'agent-deleted' | undefined;
  /** Agreed time less local time, as far as the entries of the journal show. */
  #offsetMs = Number.NEGATIVE_INFINITY;

  constructor(parts: RunnerParts) {
    this.#parts = parts;
    this.#briefCalls = new BriefCalls({
      definition: parts.definition,
      record: parts.record,
      isBrief: (workflow) => this.#isBrief(workflow),
      mayChange: () => this.committing !== undefined || this.#calls.length > 0,
      prepare: (arrival, after) => this.#prepareTentative(arrival, after),
      start: (arrivals, at) => this.#start(arrivals, at),
      commit: (command, changes) => this.#record(command, changes),
    });
    parts.record.signal.addEventListener('abort', () => this.#stopExecutions(), { once: true });
  }

  #stopExecutions(): void {
    for (const execution of this.#executions) execution.stop(notOwner());
  }

  get #calls(): Execution[] {
    return [...this.#executions].filter((execution) => !this.#invitations?.has(execution));
  }

  get isBetweenCalls(): boolean {
    return this.#executions.values().every((execution) => this.#ending.has(execution));
  }

  get isBusy(): boolean {
    return (
      this.#intake.storing !== undefined ||
      this.#parts.memory.reads > 0 ||
      this.#executions.values().some(({ isWorking }) => isWorking)
    );
  }

  /** Whether the call that has woken the agent is still on its way, although its run has begun. */
  get expectsCall(): boolean {
    return this.#ahead !== undefined && this.#parts.worker.store.clock.now() < this.#ahead.until;
  }

  /** Begins the run that the wake has stored, while the sender hears of the wake and sends the call itself. */
  beginFirstRun(): void {
    const { worker, record } = this.#parts;
    const run = record.firstRun?.mayBegin ? this.#adoptFirstRun() : undefined;
    if (run !== undefined) this.#ahead = { id: run.id, until: run.until, ended: worker.endOf(run.id, undefined) };
  }

  /** Begins the run that the wake has stored, at most once. Returns it unless that is long ago. */
  #adoptFirstRun(): FencedStore['firstRun'] {
    const { worker, owned, record } = this.#parts;
    const { firstRun, id, token } = record;
    record.firstRun = undefined;
    if (firstRun === undefined || worker.store.clock.now() >= firstRun.until) return undefined;
    owned.adopt({ ...firstRun, agent: { id, token } }, firstRun.claimed);
    return firstRun;
  }

  /** Resolves when the call is stored. */
  async accept(id: string, call: DurableCall, isNew: boolean | undefined): Promise<Ending> {
    const ahead = this.#ahead;
    if (ahead?.id === id) {
      this.#ahead = undefined;
      this.events += 1;
      return async () => ahead.ended;
    }
    const input = encodeInput('The message of a durable call', call.message);
    // The result would come when this node may be gone, and only a call with a key can then ask for it again.
    if (this.#closing !== undefined && call.isAwaited && call.key === undefined)
      return this.#sendBack(this.#closing.promise);
    const reports = this.#parts.worker.store.services?.reports;
    if (call.isAwaited) reports?.onAwaited?.(id, 'caller');
    else if (callOfSender(call.key ?? '') !== undefined) reports?.onAwaited?.(id, 'alarm');
    const end = await this.#add({ id, input, call, isNew });
    return end ?? (call.isAwaited ? this.#expectEnd(id, isNew === true) : undefined);
  }

  /** Keeps the end of a stored call for its caller, who would otherwise follow the run with events and reads. */
  #expectEnd(id: string, isNew: boolean): Ending {
    const { worker } = this.#parts;
    let ended = worker.endOf(id, undefined);
    if (ended !== undefined) return async () => ended;
    const begun = Promise.withResolvers<void>();
    this.#awaited.set(id, (execution) => {
      ended = execution.whenEnded(undefined);
      begun.resolve();
    });
    return async () => {
      // A repeat may name a run that has long ended.
      if (isNew && ended === undefined && this.#calls.length > 0)
        await within(worker.store.clock, queuedMs, begun.promise);
      this.#awaited.delete(id);
      return ended;
    };
  }

  #add({ id, input, call, attends, isNew }: Omit<Arrival, 'workflow' | 'stored'>): Promise<RunEnd | undefined> {
    const { name, order } = this.#parts.definition;
    const workflow = `${name}.${call.method}`;
    const stored = Promise.withResolvers<RunEnd | undefined>();
    this.events += 1;
    this.#intake.add(
      { id, workflow, input, call, attends, isNew, stored },
      order === 'turns' ? call.subject : undefined,
    );
    return stored.promise;
  }

  /** Refuses a call and all later ones once the agent has closed, so that their senders repeat them in order. */
  #sendBack(closed: Promise<void>): Promise<never> {
    return this.#intake.inTurn(async () => {
      await closed;
      this.#end ??= 'agent-gone';
      throw rejected(this.#parts.record.id, this.#end);
    });
  }

  async isQueued(id: string): Promise<boolean> {
    const answer = await this.#parts.worker.store.client.query({ kind: 'journal.get', id });
    return parseReply(foundSchema, accepted(answer)).head.state === 'waiting';
  }

  /** Resolves with the id of the invitation's run. */
  acceptInvitation(call: DurableCall): Promise<string> {
    const { homes, memory, record } = this.#parts;
    const { method, trace, beganAt } = call;
    return invitedRunFor(call, homes, record.store).then(async (run) => {
      await this.committing;
      const input = encodeInput('An invitation', { ...run.input, state: memory.stored } satisfies InvitedInput);
      const invitation = { method, trace, beganAt, isKeyless: true };
      await this.#add({ id: run.id, input, call: invitation, attends: run.attends, isNew: false });
      return run.id;
    });
  }

  /** See `BriefCallsParts.start`. */
  async #start(arrivals: readonly Arrival[], at: number | undefined): Promise<boolean> {
    const { id, input } = arrivals[0] as Arrival;
    const { worker, owned, definition, memory, record } = this.#parts;
    const { id: agent, signal } = record;
    if (this.#isDeleted) throw rejected(agent, 'agent-deleted');
    if (this.#end !== undefined || !record.isHeld) throw rejected(agent, 'agent-gone');
    const firstRun = this.#adoptFirstRun();
    if (firstRun?.id === id && Buffer.compare(firstRun.input, input) === 0) return true;
    const calls = arrivals.map((arrival) => ({ start: startOf(definition, record, arrival, at) }));
    const only = calls.length === 1 ? calls[0]?.start : undefined;
    const command = only ?? { kind: 'journal.queue', calls };
    let answer: Answer;
    try {
      await memory.storeVersion();
      answer = await worker.store.client.repeat(command, resentUntil(signal));
    } catch (error) {
      if (this.#isDeleted) throw rejected(agent, 'agent-deleted');
      throw signal.aborted ? unknownOutcome(agent, 'agent-gone') : error;
    }
    if (!answer.ok && only === undefined) return false;
    if (!answer.ok && answer.code === 'STALE_TOKEN') throw rejected(agent, 'agent-gone');
    const claimed = accepted(answer, {
      NOT_FOUND: () => `Agent '${agent}' was deleted, and with it run '${id}'. A new call needs a new key.`,
      ALREADY_EXISTS: () => `The idempotency key of run '${id}' was used with another message. Use a new key.`,
    });
    const claims = only === undefined ? parseReply(queuedSchema, claimed) : [claimed];
    for (const [index, { id, workflow, input, call }] of arrivals.entries())
      owned.adopt({ id, workflow, input, trace: call.trace, subject: call.subject, agent: record }, claims[index]);
    return true;
  }

  /** See `BriefCallsParts.commit`. After a refusal, each call is stored in the ordinary way, which tells the reason. */
  async #record(command: Sent, changes: Commit | undefined): Promise<Answer | undefined> {
    const { context, record, onCallEnding } = this.#parts;
    if (this.#end !== undefined || !record.isHeld) return undefined;
    context.run(onCallEnding, undefined);
    try {
      return await (changes
        ? this.#commit(changes, command)
        : record.store.client.repeat(command, resentUntil(record.signal)));
    } catch (error) {
      if (this.#isDeleted) throw rejected(record.id, 'agent-deleted');
      if (!record.isHeld) throw unknownOutcome(record.id, 'agent-gone');
      if (!isQuorateError(error)) record.store.onError(error, `storing the calls of agent '${record.id}'`);
      return undefined;
    }
  }

  get #isDeleted(): boolean {
    return this.#end === 'agent-deleted' || this.#parts.record.signal.reason?.data.reason === 'withdrawn';
  }

  #methodOf(workflow: string): string {
    return workflow.slice(this.#parts.definition.name.length + 1);
  }

  #isBrief(workflow: string): boolean {
    const { worker, habits, definition, awake, record } = this.#parts;
    if (habits.get(workflow) !== 'brief') return false;
    // An audit replays the journal of each call before its end is sent.
    if (this.#begins !== 'all' || this.#end !== undefined || worker.isAudited) return false;
    const isAction = Object.hasOwn(definition.actions, this.#methodOf(workflow));
    return definition.eager && isAction && awake.mayLookAhead() && !record.signal.aborted;
  }

  /** See `OwnedRunsParts.tentativeOf`. */
  tentativeOf({ id }: Assignment, entries: readonly Entry[] | undefined): Execution | undefined {
    return this.#briefCalls.tentativeOf(id, entries) ?? this.#storedCalls?.tentativeOf(id, entries);
  }

  /** Returns undefined if the run is meant for another instance. */
  execute(assignment: Assignment): Execution | undefined {
    const { memory, record } = this.#parts;
    if (this.#end !== undefined || assignment.agent?.token !== record.token || !record.isHeld) return undefined;
    const isQuestion = assignment.round !== undefined;
    const isBeside = isQuestion || isInvitation(this.#methodOf(assignment.workflow));
    if (this.#begins === 'none' || (this.#begins === 'invitations' && !isBeside)) return undefined;
    const begun = this.#prepare(assignment, undefined, async () => {
      // A read may bring this run before the answer to the previous one's end is here.
      await this.#briefCalls.batch;
      await record.saving;
      if (!isQuestion) await memory.storeVersion();
    });
    if (isBeside) {
      this.#invitations ??= new BesideRuns(record.store.clock);
      this.#invitations.add(begun.execution);
    } else {
      this.#briefCalls.onAssigned(assignment.workflow, begun);
      this.#storedCalls?.onAssigned(begun);
    }
    return begun.execution;
  }

  /** The run's token and mark come with its start. Until then it has the record's token, which is older. */
  #prepareTentative({ id, workflow, call: { subject, chain } }: Arrival, after: Commit | undefined): Begun {
    const { definition, record: agent } = this.#parts;
    const version = definition.stateVersion;
    return this.#prepare(
      { id, workflow, version, token: agent.token, mark: 0, hasNamedKeys: true, subject, agent, standing: chain },
      after,
    );
  }

  #prepareFollower(call: WaitingCall, after: Commit | undefined): Begun | undefined {
    const { record: agent, policy, definition } = this.#parts;
    const { id, workflow, version, number: mark, hasNamedKeys, subject, standing } = call;
    const isMessage = call.isMessage || undefined;
    if (!this.#isBrief(workflow) || (standing && needsCount(standing, definition.chain))) return undefined;
    if (isMessage && isRegulated({ agent: agent.id, method: this.#methodOf(workflow), policy: policy() }))
      return undefined;
    return this.#prepare(
      { id, workflow, version, token: agent.token, mark, hasNamedKeys, subject, isMessage, agent, standing },
      after,
    );
  }

  #needStoredCalls(): StoredCalls {
    this.#storedCalls ??= new StoredCalls({
      definition: this.#parts.definition,
      record: this.#parts.record,
      prepare: (call, after) => this.#prepareFollower(call, after),
      commit: (command, changes) => this.#record(command, changes),
    });
    return this.#storedCalls;
  }

  #prepare(assignment: Assignment, after: Commit | undefined, untilReady?: () => Promise<void>): Begun {
    const { worker, owned, context, definition, awake, memory, habits, record, policy } = this.#parts;
    const { workflow, isMessage, round } = assignment;
    const { clock } = worker.store;
    const method = this.#methodOf(workflow);
    const code = awake.codeOf(method);
    // A client's code reacts to a step in a turn of its own, which cannot share the step's commit.
    const looksAhead = definition.watchClients === undefined && !isInvitation(method);
    const draft = newDraft(memory, () => execution, after);
    const rested = Promise.withResolvers<Written | undefined>();
    const versioned = assignment.version === 0 ? { ...assignment, version: definition.stateVersion } : assignment;
    const retries = isMessage && definition.retryMessages;
    const execution: Execution = worker.executionOf(versioned, owned, {
      terms: isMessage && termsOf(definition),
      retryOf: retries && ((error) => retryOf(execution, this.#parts.waitKinds, retries, error)),
      kind: definition.name,
      slots: this.#slots,
      patches: definition.patches,
      limits: definition.chain,
      optimistic: false,
      mayLookAhead: looksAhead ? awake.mayLookAhead : undefined,
      context: context.run(() => drafts.run(draft, () => new OwnContext()), undefined),
      agreedNow: () => clock.now() + this.#offsetMs,
      onEntry: ({ at }) => {
        this.events += 1;
        this.#offsetMs = Math.max(this.#offsetMs, at - clock.now());
      },
      code: async (flow, stored: Value) => {
        if (code === undefined && round === undefined) return execution.lacksCode(method);
        await untilReady?.();
        const receiver = { definition, agent: record.id, method, policy: isMessage && policy() };
        if (isMessage && worker.store.telemetry) traceReceiver(worker.store.telemetry, execution, receiver);
        if (round !== undefined) {
          const answer = await admitQuestion({ ...receiver, awake, round, draft, execution }, flow);
          return answer(stored);
        }
        const input = isMessage ? await admit(receiver, execution, flow, stored) : stored;
        return code?.(withCheckedSteps(flow, draft, execution), input);
      },
      onFirstRest: (end) => {
        if (round !== undefined) return;
        // An end that shares a command cannot start a retry.
        const mayRetry = retries !== undefined && retries.retries > 0 && end?.kind === 'failing';
        const isBrief = end !== undefined && !mayRetry && (end.value?.length ?? 0) <= maxValueBytes;
        if (habits.get(workflow) !== 'needsToken') habits.set(workflow, isBrief ? 'brief' : 'long');
        if (isBrief) this.#ending.add(execution);
        rested.resolve(isBrief ? end : undefined);
      },
      beforeEnd: () => {
        begun.commit = memory.prepare(draft);
        if (begun.commit?.isLarge) execution.tell({ type: 'effect' });
      },
      changes: () => changesIn(draft),
      sendEnd: (command) => this.#sendEnd(begun, command),
      passOn: () => context.run(this.#parts.passOn, undefined),
      onNext: round === undefined ? this.#onNext : undefined,
      preview: looksAhead && definition.eager ? this.#needStoredCalls().previewLength : undefined,
    });
    const begun: Begun = { execution, draft, rested: rested.promise };
    this.#executions.add(execution);
    this.#awaited.get(assignment.id)?.(execution);
    this.#awaited.delete(assignment.id);
    execution.over.listen(() => {
      this.#executions.delete(execution);
      if (execution.state.needsAssignment && !execution.state.isAssigned) habits.set(workflow, 'needsToken');
      rested.resolve(undefined);
    });
    return begun;
  }

  readonly #onNext = (next: NextCall, date: number, sentAt: number, calls: readonly WaitingCall[] = []): void => {
    const { context, owned } = this.#parts;
    if (next === 'none') this.#briefCalls.onFree(date, sentAt);
    else {
      const [, , , token] = next;
      this.#storedCalls?.onPreview({ token, date, calls });
      context.run(owned.take, owned, next);
    }
  };

  async #sendEnd(begun: Begun, command: Sent): Promise<Answer | undefined> {
    const { execution, commit } = begun;
    this.#ending.add(execution);
    this.#parts.context.run(this.#parts.onCallEnding, undefined);
    let answer = this.#storedCalls && (await this.#storedCalls.sendEnd(begun, command));
    answer ??= commit && (await this.#commit(commit, { ...command, commits: true }));
    // The run was cancelled or taken away, or a copy of the command has ended it. A plain append finds out which.
    return answer?.ok && answer.value !== undefined ? answer : undefined;
  }

  #commit(commit: Commit, command: Sent): Promise<Answer> {
    const writing = commit.send(command);
    const committing = whenSettled(writing).then(() => {
      if (this.committing === committing) this.committing = undefined;
      return this.#parts.record.isHeld;
    });
    this.committing = committing;
    return writing;
  }

  /** Gives running steps `withinMs` to end, and begins no more. New calls are still stored. */
  async finishSteps(withinMs: number): Promise<void> {
    this.#closing = Promise.withResolvers();
    const finish = async (): Promise<void> => {
      // A vote need not wait for the step of a call, which may itself wait for that vote.
      this.#begins = 'invitations';
      await Promise.all(this.#calls.map((execution) => execution.drain()));
      this.#begins = 'none';
      await Promise.all([...this.#executions].map((execution) => execution.drain()));
    };
    await within(drainClockOf(this.#parts.worker.store.clock), withinMs, finish());
    this.#begins = 'none';
    this.#stopExecutions();
  }

  /** Gives running steps `withinMs` to end. Unless the run is parked, it goes on with the agent's next instance. */
  async stop(withinMs: number, mayPark: boolean): Promise<void> {
    this.#closing?.resolve();
    const finish = async (): Promise<void> => {
      while (this.#intake.storing !== undefined) await this.#intake.storing;
      this.#end ??= 'agent-gone';
      const parks = mayPark && !this.isBusy;
      await Promise.all([...this.#executions].map((execution) => (parks ? execution.park() : execution.drain())));
    };
    await within(drainClockOf(this.#parts.worker.store.clock), withinMs, finish());
    this.#end ??= 'agent-gone';
    this.#stopExecutions();
  }

  /** Deletes the runs, which would otherwise wake the agent before its record is deleted. */
  async drop(): Promise<void> {
    const { worker, record } = this.#parts;
    this.#end = 'agent-deleted';
    this.#stopExecutions();
    await this.#intake.inTurn(async () => {
      accepted(await worker.store.client.submit({ kind: 'journal.drop', agent: record.id }));
    });
  }
}
