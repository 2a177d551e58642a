/** The host's side of durable methods: it passes calls and assigned runs to the runners of this node's agents. */

import { isLimitReached, limitReached } from '../../../base/access/limit-reached.ts';
import { runIdOf } from '../../../base/access/owned-ids.ts';
import { ignoring, whenSettled } from '../../../base/catching.ts';
import { keepNewest } from '../../../base/collections/newest.ts';
import { isQuorateError, QuorateError } from '../../../base/errors.ts';
import { OwnContext } from '../../../base/runtime/own-context.ts';
import { Semaphore } from '../../../base/runtime/semaphore.ts';
import { within } from '../../../base/runtime/waiting.ts';
import type { AgentId, Value } from '../../../base/value.ts';
import type { DurableCall, DurableRuns } from '../../../protocols/messaging/durable-calls.ts';
import type { AgentHandler } from '../../../protocols/messaging/messaging.ts';
import { durableCodeOf, findMethod, hasDurableMethods } from '../../../protocols/messaging/methods.ts';
import { handlerFailed, rejected, unknownOutcome } from '../../../protocols/messaging/outcome.ts';
import type { Answer } from '../../../protocols/store/declare.ts';
import { encodeInput, newId, parseReply, type Sent } from '../../../protocols/store/store.ts';
import { type Homes, PerHome } from '../../../work/homes/homes.ts';
import { notOwner } from '../../../work/workflows/failures.ts';
import type { HomeWorkflows } from '../../../work/workflows/home-workflows.ts';
import { forEver, foundSchema } from '../../../work/workflows/journal/commands.ts';
import { accepted } from '../../../work/workflows/journal/refusals.ts';
import type { Execution } from '../../../work/workflows/run/execution.ts';
import type { Assignment, OwnedRuns } from '../../../work/workflows/worker/owned-runs.ts';
import type { WorkflowWorker } from '../../../work/workflows/worker/workflow-worker.ts';
import { type Commit, drafts, type Memory } from '../../shared/instance/memory.ts';
import type { KindConfig } from '../../shared/kinds/kind-options.ts';
import { type FencedStore, resentUntil } from '../../shared/states/fenced-store.ts';
import { withCheckedSteps } from './checked-steps.ts';
import { changesIn, newDraft } from './drafts.ts';
import { type InvitedInput, invitationFor } from './invited.ts';
import { Pacing } from './pacing.ts';

/** The most early assignments that are kept. The periodic check of `OwnedRuns` brings the others again. */
const maxEarly = 1_000;

export class DurableHost implements DurableRuns {
  /** Called when the end of a call is on its way to the validators, and so before the next call begins. */
  onCallEnding: ((agent: AgentId) => void) | undefined;
  readonly #homes: Homes;
  readonly #workflows: HomeWorkflows;
  readonly #context = new OwnContext();
  readonly #runners = new Map<AgentId, AgentRunner>();
  /** The runs that were assigned before their agent's factory had returned. */
  readonly #early = new Map<AgentId, Map<string, Assignment>>();
  readonly #owned = new PerHome((home) =>
    this.#workflows.at(home).worker.followAgents((assignment) => this.#execute(assignment)),
  );

  constructor(homes: Homes, workflows: HomeWorkflows) {
    this.#homes = homes;
    this.#workflows = workflows;
  }

  runnerOf(agent: AgentId): AgentRunner | undefined {
    return this.#runners.get(agent);
  }

  /** Returns a runner if the instance needs one, until it gives up its record. */
  attach(config: KindConfig, handler: AgentHandler, memory: Memory): AgentRunner | undefined {
    const { record } = memory;
    const isDurable = hasDurableMethods(handler);
    if (isDurable && (record === undefined || config.initialState === undefined)) {
      const text = `The kind '${config.name}' has durable methods, so it needs the options idleMs and initialState, as in { idleMs: 30_000, initialState: {} }, and ids from agents.get.`;
      throw new QuorateError('INVALID_ARGUMENT', text, { kind: config.name });
    }
    // A run whose method has been removed must be told so.
    if (record?.isHeld !== true || !(isDurable || record.isDue)) return undefined;
    if (isDurable) memory.seal();
    const home = this.#homes.at(record.store.home);
    const { worker } = this.#workflows.at(home);
    const { id } = record;
    const owned = this.#owned.at(home);
    const context = this.#context;
    const runner = new AgentRunner({
      homes: this.#homes,
      worker,
      owned,
      context,
      config,
      handler,
      memory,
      record,
      onCallEnding: () => this.onCallEnding?.(id),
    });
    this.#runners.set(id, runner);
    record.signal.addEventListener('abort', () => this.#runners.delete(id), { once: true });
    const early = this.#early.get(id)?.values() ?? [];
    this.#early.delete(id);
    for (const assignment of early) if (assignment.agent?.token === record.token) owned.begin(assignment, undefined);
    return runner;
  }

  #execute(assignment: Assignment): Execution | undefined {
    const agent = assignment.agent?.id ?? '';
    const execution = this.#runners.get(agent)?.execute(assignment);
    if (execution !== undefined) return execution;
    const early = this.#early.get(agent) ?? new Map<string, Assignment>();
    keepNewest(early, assignment.id, assignment, maxEarly);
    keepNewest(this.#early, agent, early, maxEarly);
    return undefined;
  }

  committing(agent: AgentId): Promise<boolean> | undefined {
    return this.#runners.get(agent)?.committing;
  }

  async accept(call: DurableCall): Promise<string> {
    const { agent, method, key } = call;
    const runner = this.#runners.get(agent);
    if (runner === undefined) throw rejected(agent, 'agent-gone');
    try {
      const invited = runner.acceptInvitation(call);
      if (invited !== undefined) return await invited;
      const id = runIdOf(agent, method, key ?? newId(this.#homes.root.store));
      await runner.accept(id, call);
      return id;
    } catch (error) {
      // The names tell this from a handler that has run, and whose own call was refused.
      if (isLimitReached(error)) throw handlerFailed(agent, method, limitReached({ ...error.data, agent, method }));
      const isOutcome = isQuorateError(error, 'REJECTED') || isQuorateError(error, 'UNKNOWN_OUTCOME');
      throw isOutcome ? error : failureOf(agent, method, error);
    }
  }

  async isQueued(agent: AgentId, run: string): Promise<boolean> {
    // The wait for the result deals with whatever has failed.
    return (await this.#runners.get(agent)?.isQueued(run).catch(ignoring(isQuorateError))) === true;
  }

  async result(agent: AgentId, method: string, run: string, signal: AbortSignal): Promise<unknown> {
    try {
      return await this.#workflows.get(run).result({ signal });
    } catch (error) {
      if (!isQuorateError(error, 'NOT_FOUND')) throw failureOf(agent, method, error);
      const text = `Agent '${agent}' was deleted before run '${run}' had ended.`;
      throw failureOf(agent, method, new QuorateError('NOT_FOUND', text, { id: run }));
    }
  }
}

function failureOf(agent: AgentId, method: string, error: unknown): QuorateError {
  if (isQuorateError(error, 'STOPPED')) return unknownOutcome(agent, 'stopped');
  return handlerFailed(agent, method, isQuorateError(error, 'WORKFLOW_FAILED') ? (error.cause ?? error) : error);
}

interface RunnerParts {
  readonly homes: Homes;
  readonly worker: WorkflowWorker;
  readonly owned: OwnedRuns;
  readonly context: OwnContext;
  readonly config: KindConfig;
  readonly handler: AgentHandler;
  readonly memory: Memory;
  readonly record: FencedStore;
  readonly onCallEnding: () => void;
}

/** The most steps of one call that run at once: the default of a workflow. */
const maxSteps = 100;

/** The durable calls of one instance of an agent. It stores them in order, and executes those that are assigned. */
export class AgentRunner {
  /** Set while the end of a call is being stored. Resolves with whether this instance still holds the agent. */
  committing: Promise<boolean> | undefined;
  /** Rises whenever a call arrives or makes progress. */
  events = 0;
  readonly #parts: RunnerParts;
  readonly #slots = new Semaphore(maxSteps);
  /** At most one call, and any invitations. */
  readonly #executions = new Set<Execution>();
  readonly #invitations = new WeakSet<Execution>();
  /** The executions whose code has returned. */
  readonly #ending = new WeakSet<Execution>();
  /** Which runs begin here. The others are stored, and wait for the agent's next instance. */
  #begins: 'all' | 'invitations' | 'none' = 'all';
  /** Set while the agent is handed over. Resolves when it takes no more messages. */
  #closing: PromiseWithResolvers<void> | undefined;
  /** Resolves when the last call that has arrived is stored or refused. */
  #accepting: Promise<void> | undefined;
  /** The same for each subject, since the last call that takes no turns. That one is under undefined. */
  readonly #lanes = new Map<string | undefined, Promise<void>>();
  /** Undefined once the agent stops, which waits for its calls to be stored. */
  #pacing: Pacing | undefined;
  #end: 'agent-gone' | 'agent-deleted' | undefined;
  /** Agreed time less local time, as far as the entries of the journal show. */
  #offsetMs = Number.NEGATIVE_INFINITY;

  constructor(parts: RunnerParts) {
    this.#parts = parts;
    this.#pacing = new Pacing(parts.worker.store.clock);
    parts.record.signal.addEventListener('abort', () => this.#stopExecutions(), { once: true });
  }

  #stopExecutions(): void {
    for (const execution of this.#executions) execution.stop(notOwner());
  }

  get isBetweenCalls(): boolean {
    return this.#executions.values().every((execution) => this.#ending.has(execution));
  }

  get isBusy(): boolean {
    return (
      this.#accepting !== undefined ||
      this.#parts.memory.reads > 0 ||
      this.#executions.values().some(({ isWorking }) => isWorking)
    );
  }

  /** Resolves when the call is stored. Calls are sent one at a time, because a resent one could be overtaken. */
  accept(id: string, call: DurableCall): Promise<void> {
    const input = encodeInput('The message of a durable call', call.message);
    const { config, worker } = this.#parts;
    // The result would come when this node may be gone, and only a call with a key can then ask for it again.
    if (this.#closing !== undefined && call.isAwaited && call.key === undefined)
      return this.#sendBack(this.#closing.promise);
    const lane = config.order === 'turns' ? call.subject : undefined;
    const mayPause = call.isAwaited && this.#lanes.has(lane);
    const start = (): Promise<void> => this.#startRun(id, input, call);
    const paced = (): Promise<void> =>
      (worker.store.load?.unstored.backlog && this.#pacing?.pause().then(start)) ?? start();
    return this.#enqueue(mayPause ? paced : start, lane);
  }

  /** Refuses a call and all later ones once the agent has closed, so that their senders repeat them in order. */
  #sendBack(closed: Promise<void>): Promise<void> {
    return this.#enqueue(async () => {
      await closed;
      this.#end ??= 'agent-gone';
      throw rejected(this.#parts.record.id, this.#end);
    });
  }

  async isQueued(id: string): Promise<boolean> {
    const answer = await this.#parts.worker.store.client.query({ kind: 'journal.get', id });
    return parseReply(foundSchema, accepted(answer)).head.state === 'waiting';
  }

  /** Returns undefined unless the call is an invitation. Resolves with the id of its run. */
  acceptInvitation(call: DurableCall): Promise<string> | undefined {
    const { homes, handler, memory, record } = this.#parts;
    const { method, trace, beganAt } = call;
    return invitationFor(findMethod(handler, method), call, homes, record.store)?.then(async (run) => {
      await this.committing;
      const input = encodeInput('An invitation', { ...run.input, state: memory.stored } satisfies InvitedInput);
      await this.#enqueue(() =>
        this.#startRun(run.id, input, { method, trace, beganAt, isKeyless: true }, run.attends),
      );
      return run.id;
    });
  }

  /** A call in the `lane` of its subject does not wait for those of other subjects. */
  #enqueue(send: () => Promise<void>, lane?: string): Promise<void> {
    const [lanes, all] = [this.#lanes, this.#accepting];
    const before = lane === undefined ? all : (lanes.get(lane) ?? lanes.get(undefined));
    const storing = before?.then(send) ?? send();
    const stored = whenSettled(storing);
    if (lane === undefined) lanes.clear();
    lanes.set(lane, stored);
    const last: Promise<void> = (before === all ? stored : stored.then(() => all)).then(() => {
      if (lanes.get(lane) === stored) lanes.delete(lane);
      if (this.#accepting === last) this.#accepting = undefined;
    });
    this.#accepting = last;
    this.events += 1;
    return storing;
  }

  async #startRun(
    id: string,
    input: Uint8Array,
    {
      method,
      trace,
      subject,
      hasBegun,
      isKeyless,
      cause,
      beganAt,
    }: Partial<DurableCall> & Pick<DurableCall, 'method' | 'beganAt'>,
    attends?: Sent,
  ): Promise<void> {
    const { worker, owned, config, memory, record } = this.#parts;
    const { id: agent, token: hold, signal } = record;
    if (this.#isDeleted) throw rejected(agent, 'agent-deleted');
    if (this.#end !== undefined || !record.isHeld) throw rejected(agent, 'agent-gone');
    const workflow = `${config.name}.${method}`;
    const command = {
      kind: 'journal.start',
      id,
      workflow,
      input,
      trace,
      claim: true,
      agent: [agent, hold, config.stateVersion],
      ...(subject !== undefined && { subject }),
      namedKeys: true,
      ...(isKeyless && { generated: true }),
      ...(config.keepMs !== undefined && { keepMs: Math.min(config.keepMs, forEver) }),
      ...(hasBegun && { hasBegun }),
      ...(subject !== undefined &&
        worker.store.client.isKnownToSupport('endings') && {
          cause,
          waitedMs: Math.floor(worker.store.clock.now() - beganAt),
          isRevocable: config.isStrict || undefined,
        }),
      ...(subject !== undefined && config.order === 'turns' && { takesTurns: true }),
      ...(attends !== undefined && { attends }),
    };
    const sentAt = worker.store.clock.now();
    let answer: Answer;
    try {
      await memory.storeVersion();
      answer = await worker.store.client.repeat(command, resentUntil(signal));
    } catch (error) {
      if (this.#isDeleted) throw rejected(agent, 'agent-deleted');
      throw signal.aborted ? unknownOutcome(agent, 'agent-gone') : error;
    }
    if (!answer.ok && answer.code === 'STALE_TOKEN') throw rejected(agent, 'agent-gone');
    const claimed = accepted(answer, {
      NOT_FOUND: () => `Agent '${agent}' was deleted, and with it run '${id}'. A new call needs a new key.`,
      ALREADY_EXISTS: () => `The idempotency key of run '${id}' was used with another message. Use a new key.`,
    });
    this.#pacing?.onStored(id, worker.store.clock.now() - sentAt);
    owned.adopt({ id, workflow, input, trace, subject, agent: { id: agent, token: hold } }, claimed);
  }

  get #isDeleted(): boolean {
    return this.#end === 'agent-deleted' || this.#parts.record.signal.reason?.data.reason === 'withdrawn';
  }

  /** Returns undefined if the run is meant for another instance. */
  execute(assignment: Assignment): Execution | undefined {
    const { worker, owned, context, config, handler, memory, record } = this.#parts;
    if (this.#end !== undefined || assignment.agent?.token !== record.token || !record.isHeld) return undefined;
    const { clock } = worker.store;
    const method = assignment.workflow.slice(config.name.length + 1);
    const isInvitation = method.startsWith('$');
    if (this.#begins === 'none' || (this.#begins === 'invitations' && !isInvitation)) return undefined;
    const found = findMethod(handler, method);
    const code = durableCodeOf(found);
    const draft = newDraft(memory, () => execution);
    let commit: Commit | undefined;
    const execution: Execution = worker.executionOf(assignment, owned, {
      slots: this.#slots,
      patches: config.patches,
      optimistic: Object(found).optimistic === true,
      mayLookAhead: Object(found).mayLookAhead,
      context: context.run(() => drafts.run(draft, () => new OwnContext()), undefined),
      agreedNow: () => clock.now() + this.#offsetMs,
      onEntry: ({ at }) => {
        this.events += 1;
        this.#offsetMs = Math.max(this.#offsetMs, at - clock.now());
      },
      code: async (flow, input: Value) => {
        if (code === undefined) return execution.lacksCode(method);
        // The validators assign this run before the answer to the previous one's end is here.
        await record.saving;
        await memory.storeVersion();
        return code.call(handler, withCheckedSteps(flow, draft, execution), input);
      },
      beforeEnd: () => {
        commit = memory.prepare(draft);
        if (commit?.isLarge) execution.tenure.lookahead?.disable();
      },
      changes: () => changesIn(draft),
      sendEnd: (command) => {
        this.#ending.add(execution);
        context.run(this.#parts.onCallEnding, undefined);
        return commit && this.#commit(commit, command);
      },
    });
    this.#executions.add(execution);
    if (isInvitation) this.#invitations.add(execution);
    this.#pacing?.onBegun(assignment.id);
    execution.tenure.over.listen(() => {
      this.#executions.delete(execution);
      this.#pacing?.onOver(assignment.id);
    });
    return execution;
  }

  async #commit(commit: Commit, command: Sent): Promise<Answer | undefined> {
    const writing = commit.send({ ...command, commits: true });
    this.committing = whenSettled(writing).then(() => {
      this.committing = undefined;
      return this.#parts.record.isHeld;
    });
    const answer = await writing;
    // The run was cancelled or taken away, or a copy of the command has ended it. A plain append finds out which.
    return answer.ok && answer.value !== undefined ? answer : undefined;
  }

  /** Gives running steps `withinMs` to end, and begins no more. New calls are still stored. */
  async finishSteps(withinMs: number): Promise<void> {
    this.#pacing = undefined;
    this.#closing = Promise.withResolvers();
    const finish = async (): Promise<void> => {
      // A vote need not wait for the step of a call, which may itself wait for that vote.
      this.#begins = 'invitations';
      const calls = [...this.#executions].filter((execution) => !this.#invitations.has(execution));
      await Promise.all(calls.map((execution) => execution.drain()));
      this.#begins = 'none';
      await Promise.all([...this.#executions].map((execution) => execution.drain()));
    };
    await within(this.#parts.worker.store.clock, withinMs, finish());
    this.#begins = 'none';
    this.#stopExecutions();
  }

  /** Gives running steps `withinMs` to end. Unless the run is parked, it goes on with the agent's next instance. */
  async stop(withinMs: number, mayPark: boolean): Promise<void> {
    this.#closing?.resolve();
    this.#pacing = undefined;
    const finish = async (): Promise<void> => {
      while (this.#accepting !== undefined) await this.#accepting;
      this.#end ??= 'agent-gone';
      const parks = mayPark && !this.isBusy;
      await Promise.all([...this.#executions].map((execution) => (parks ? execution.park() : execution.drain())));
    };
    await within(this.#parts.worker.store.clock, withinMs, finish());
    this.#end ??= 'agent-gone';
    this.#stopExecutions();
  }

  /** Deletes the runs, which would otherwise wake the agent before its record is deleted. */
  async drop(): Promise<void> {
    const { worker, record } = this.#parts;
    this.#end = 'agent-deleted';
    this.#stopExecutions();
    this.#pacing = undefined;
    await this.#enqueue(async () => {
      accepted(await worker.store.client.submit({ kind: 'journal.drop', agent: record.id }));
    });
  }
}
