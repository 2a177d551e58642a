/** The host's side of actions: it passes calls and assigned runs to the runners of this node's agents. */

import { isLimitReached, limitReached } from '../../../base/access/limit-reached.ts';
import { isGeneratedKey, runIdOf } from '../../../base/access/owned-ids.ts';
import { ignoring } from '../../../base/catching.ts';
import { keepNewest } from '../../../base/collections/maps.ts';
import { isQuorateError, QuorateError } from '../../../base/errors.ts';
import { OwnContext } from '../../../base/runtime/own-context.ts';
import { untilAborted } from '../../../base/runtime/waiting.ts';
import type { AgentId } from '../../../base/value.ts';
import type { DurableCall, DurableRuns, StoredCall } from '../../../protocols/messaging/durable-calls.ts';
import type { LocalMessaging } from '../../../protocols/messaging/local.ts';
import { handlerFailed, rejected, unknownOutcome } from '../../../protocols/messaging/outcome.ts';
import { newAscendingId } from '../../../protocols/store/store.ts';
import { type Homes, PerHome } from '../../../work/homes/homes.ts';
import { decoded, isUnstorable, resultOf } from '../../../work/workflows/failures.ts';
import type { HomeWorkflows } from '../../../work/workflows/home-workflows.ts';
import type { Execution } from '../../../work/workflows/run/execution.ts';
import type { Assignment } from '../../../work/workflows/worker/owned-runs.ts';
import type { Receiver } from './admission.ts';
import { AgentRunner, type Ending, type Habits } from './agent-runner.ts';
import type { AwakeAgent } from './awake-agent.ts';
import { isInvitation } from './invited.ts';

/** The most early assignments that are kept. The periodic check of `OwnedRuns` brings the others again. */
const maxEarly = 1_000;
/** The most ids of calls that are kept to recognise repeats. The validators recognise the others, after their code ran. */
const maxRecent = 4_096;

export class DurableHost implements DurableRuns {
  /** Called when the end of a call is on its way to the validators, and so before the next call begins. */
  onCallEnding: ((agent: AgentId) => void) | undefined;
  /** Asked before a long step is repeated. Returns true if its agent leaves this node instead. */
  passOn: ((agent: AgentId) => boolean) | undefined;
  readonly #homes: Homes;
  readonly #workflows: HomeWorkflows;
  readonly #messaging: Pick<LocalMessaging, 'policy'>;
  readonly #context = new OwnContext();
  readonly #runners = new Map<AgentId, AgentRunner>();
  /** The runs that were assigned before their agent had woken. */
  readonly #early = new Map<AgentId, Map<string, Assignment>>();
  /** The ids of the latest calls. */
  readonly #recent = new Map<string, true>();
  readonly #habits: Habits = new Map();
  readonly #owned = new PerHome((home) =>
    this.#workflows.at(home).worker.followAgents({
      execute: (assignment) => this.#execute(assignment),
      tentativeOf: (assignment, entries) =>
        this.#runners.get(assignment.agent?.id ?? '')?.tentativeOf(assignment, entries),
    }),
  );

  constructor(homes: Homes, workflows: HomeWorkflows, messaging: Pick<LocalMessaging, 'policy'>) {
    this.#homes = homes;
    this.#workflows = workflows;
    this.#messaging = messaging;
  }

  /** The commands and timers of a limit are not effects of the run that meets it, so they get this host's context. */
  readonly #policy = (): Receiver['policy'] => {
    const { policy } = this.#messaging;
    return (
      policy && {
        admit: (attempt) => this.#context.run(policy.admit, policy, attempt),
        mayRefuse: (attempt) => policy.mayRefuse(attempt),
      }
    );
  };

  runnerOf(agent: AgentId): AgentRunner | undefined {
    return this.#runners.get(agent);
  }

  /** Returns the runner of an agent, which lasts until the agent gives up its record. Undefined if it has done so. */
  attach(awake: AwakeAgent): AgentRunner | undefined {
    const { definition, memory } = awake;
    const { record } = memory;
    if (!record.isHeld) return undefined;
    const home = this.#homes.at(record.store.home);
    const { worker, waitKinds } = this.#workflows.at(home);
    const { id } = record;
    const owned = this.#owned.at(home);
    const context = this.#context;
    const runner = new AgentRunner({
      homes: this.#homes,
      worker,
      waitKinds,
      owned,
      context,
      definition,
      awake,
      memory,
      record,
      habits: this.#habits,
      policy: this.#policy,
      onCallEnding: () => this.onCallEnding?.(id),
      passOn: () => this.passOn?.(id) === true,
    });
    this.#runners.set(id, runner);
    if (record.firstRun !== undefined) keepNewest(this.#recent, record.firstRun.id, true, maxRecent);
    record.signal.addEventListener('abort', () => this.#runners.delete(id), { once: true });
    const early = this.#early.get(id)?.values() ?? [];
    this.#early.delete(id);
    for (const assignment of early) if (assignment.agent?.token === record.token) owned.beginLate(assignment);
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

  async accept(call: DurableCall): Promise<StoredCall> {
    const { agent, method, key } = call;
    const runner = this.#runners.get(agent);
    if (runner === undefined) throw rejected(agent, 'agent-gone');
    try {
      if (isInvitation(method)) return this.#storedCall(call, await runner.acceptInvitation(call));
      const id = runIdOf(agent, method, key ?? newAscendingId(this.#homes.root.store));
      return this.#storedCall(call, id, await runner.accept(id, call, this.#isNew(id, key)));
    } catch (error) {
      // The names in these two errors tell them from a handler that has run, and whose own call was refused.
      if (isLimitReached(error)) throw handlerFailed(agent, method, limitReached({ ...error.data, agent, method }));
      if (isUnstorable(error) && key !== undefined) {
        const data = { ...error.data, id: runIdOf(agent, method, key) };
        throw handlerFailed(agent, method, new QuorateError(error.code, error.message, data));
      }
      const isOutcome = isQuorateError(error, 'REJECTED') || isQuorateError(error, 'UNKNOWN_OUTCOME');
      throw isOutcome ? error : failureOf(agent, method, error);
    }
  }

  /** The returned call does not keep the message in memory. */
  #storedCall({ agent, method }: DurableCall, run: string, ending?: Ending): StoredCall {
    const hasEnded = typeof ending === 'object';
    return { run, hasEnded, result: (signal) => this.result(agent, method, run, ending, signal) };
  }

  /** Returns whether no run has this id, or undefined if only the validators know. */
  #isNew(id: string, key: string | undefined): boolean | undefined {
    if (this.#recent.has(id)) return false;
    keepNewest(this.#recent, id, true, maxRecent);
    // A sender that repeats a generated key on another host starts the call first, so that host has seen the id too.
    return key === undefined || isGeneratedKey(key) ? true : undefined;
  }

  async isQueued(agent: AgentId, run: string): Promise<boolean> {
    // The wait for the result deals with whatever has failed.
    return (await this.#runners.get(agent)?.isQueued(run).catch(ignoring(isQuorateError))) === true;
  }

  async result(agent: AgentId, method: string, run: string, ending: Ending, signal?: AbortSignal): Promise<unknown> {
    try {
      const end = typeof ending === 'function' ? await untilAborted(ending(), signal) : ending;
      if (end !== undefined) return resultOf(end.head, decoded(end.outcome));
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
