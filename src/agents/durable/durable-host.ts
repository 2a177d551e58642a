/** The host's side of durable methods: it passes calls and assigned runs to the runners of this node's agents. */

import { runIdOf } from '../../base/access/owned-ids.ts';
import { keepNewest } from '../../base/collections/newest.ts';
import { isQuorateError, QuorateError } from '../../base/errors.ts';
import { OwnContext } from '../../base/runtime/own-context.ts';
import type { AgentId } from '../../base/value.ts';
import type { DurableCall, DurableRuns } from '../../protocols/messaging/durable-calls.ts';
import type { AgentHandler } from '../../protocols/messaging/messaging.ts';
import { hasDurableMethods } from '../../protocols/messaging/methods.ts';
import { handlerFailed, rejected, unknownOutcome } from '../../protocols/messaging/outcome.ts';
import { encodeInput, newId } from '../../protocols/store/store.ts';
import type { Execution } from '../../work/workflows/execution.ts';
import type { MeshWorkflows } from '../../work/workflows/mesh-workflows.ts';
import type { Assignment, OwnedRuns } from '../../work/workflows/owned-runs.ts';
import type { KindConfig } from '../kind-options.ts';
import type { Memory } from '../memory.ts';
import { AgentRunner } from './agent-runner.ts';

/** The periodic check of `OwnedRuns` brings the others again. */
const maxEarly = 1_000;

export class DurableHost implements DurableRuns {
  readonly #workflows: MeshWorkflows;
  readonly #context = new OwnContext();
  readonly #runners = new Map<AgentId, AgentRunner>();
  /** The runs that were assigned before their agent's factory had returned. */
  readonly #early = new Map<AgentId, Assignment>();
  #owned: OwnedRuns | undefined;

  constructor(workflows: MeshWorkflows) {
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
    const { worker } = this.#workflows;
    const { id } = record;
    this.#owned ??= worker.followAgents((assignment) => this.#execute(assignment));
    const [owned, context] = [this.#owned, this.#context];
    const runner = new AgentRunner({ worker, owned, context, config, handler, memory, record });
    this.#runners.set(id, runner);
    record.signal.addEventListener('abort', () => this.#runners.delete(id), { once: true });
    const early = this.#early.get(id);
    if (early !== undefined) owned.begin(early, undefined);
    return runner;
  }

  #execute(assignment: Assignment): Execution | undefined {
    const [agent = ''] = assignment.agent ?? [];
    const execution = this.#runners.get(agent)?.execute(assignment);
    if (execution === undefined) keepNewest(this.#early, agent, assignment, maxEarly);
    else this.#early.delete(agent);
    return execution;
  }

  committing(agent: AgentId): Promise<boolean> | undefined {
    return this.#runners.get(agent)?.committing;
  }

  async accept({ agent, method, key, message, trace, subject }: DurableCall): Promise<string> {
    const runner = this.#runners.get(agent);
    if (runner === undefined) throw rejected(agent, 'agent-gone');
    const id = runIdOf(agent, method, key ?? newId(this.#workflows.worker.store));
    try {
      await runner.accept({ id, method, trace, subject, input: encodeInput('The message of a durable call', message) });
    } catch (error) {
      const isOutcome = isQuorateError(error, 'REJECTED') || isQuorateError(error, 'UNKNOWN_OUTCOME');
      throw isOutcome ? error : failureOf(agent, method, error);
    }
    return id;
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
