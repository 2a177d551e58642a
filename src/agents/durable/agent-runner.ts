/** The durable calls of one instance of an agent: it stores them in order, and executes the one whose turn it is. */

import { whenSettled } from '../../base/catching.ts';
import { OwnContext } from '../../base/runtime/own-context.ts';
import { Semaphore } from '../../base/runtime/semaphore.ts';
import { within } from '../../base/runtime/waiting.ts';
import type { Value } from '../../base/value.ts';
import type { AgentHandler } from '../../protocols/messaging/messaging.ts';
import { durableCodeOf, findMethod } from '../../protocols/messaging/methods.ts';
import { rejected, unknownOutcome } from '../../protocols/messaging/outcome.ts';
import type { Answer } from '../../protocols/store/declare.ts';
import type { Sent } from '../../protocols/store/store.ts';
import type { Execution } from '../../work/workflows/execution.ts';
import { notOwner } from '../../work/workflows/failures.ts';
import { accepted } from '../../work/workflows/journal/refusals.ts';
import type { Assignment, OwnedRuns } from '../../work/workflows/owned-runs.ts';
import type { WorkflowWorker } from '../../work/workflows/workflow-worker.ts';
import type { KindConfig } from '../kind-options.ts';
import { type Commit, type Draft, drafts, type Memory } from '../memory.ts';
import { type FencedStore, resentUntil } from '../states/fenced-store.ts';
import { withCheckedSteps } from './checked-steps.ts';
import { isOptimistic } from './durable.ts';

export interface RunnerParts {
  readonly worker: WorkflowWorker;
  readonly owned: OwnedRuns;
  readonly context: OwnContext;
  readonly config: KindConfig;
  readonly handler: AgentHandler;
  readonly memory: Memory;
  readonly record: FencedStore;
}

export interface NewCall {
  readonly id: string;
  readonly method: string;
  readonly input: Uint8Array;
  readonly trace: string | undefined;
  readonly subject?: string | undefined;
}

/** The most steps of one call that run at once: the default of a workflow. */
const maxSteps = 100;

export class AgentRunner {
  /** Set while the end of a call is being stored. Resolves with whether this instance still holds the agent. */
  committing: Promise<boolean> | undefined;
  /** Rises whenever a call arrives or makes progress. */
  events = 0;
  readonly #parts: RunnerParts;
  readonly #slots = new Semaphore(maxSteps);
  #execution: Execution | undefined;
  /** Resolves when the last call that has arrived is stored or refused. */
  #accepting: Promise<void> | undefined;
  #end: 'agent-gone' | 'agent-deleted' | undefined;
  /** Agreed time less local time, as far as the entries of the journal show. */
  #offsetMs = Number.NEGATIVE_INFINITY;

  constructor(parts: RunnerParts) {
    this.#parts = parts;
    parts.record.signal.addEventListener('abort', () => this.#execution?.stop(notOwner()), { once: true });
  }

  get isBusy(): boolean {
    return this.#accepting !== undefined || this.#parts.memory.reads > 0 || this.#execution?.isWorking === true;
  }

  /** Resolves when the call is stored. One command at a time, because one that is sent again could be overtaken. */
  accept(call: NewCall): Promise<void> {
    return this.#inTurn(() => this.#store(call));
  }

  #inTurn(send: () => Promise<void>): Promise<void> {
    const storing = this.#accepting?.then(send) ?? send();
    const last: Promise<void> = whenSettled(storing).then(() => {
      if (this.#accepting === last) this.#accepting = undefined;
    });
    this.#accepting = last;
    this.events += 1;
    return storing;
  }

  async #store({ id, method, input, trace, subject }: NewCall): Promise<void> {
    const { worker, owned, config, memory, record } = this.#parts;
    const { id: agent, token: hold, signal } = record;
    if (this.#isDeleted) throw rejected(agent, 'agent-deleted');
    if (this.#end !== undefined || !record.isHeld) throw rejected(agent, 'agent-gone');
    const workflow = `${config.name}.${method}`;
    const of = [agent, hold, config.stateVersion];
    const command = {
      kind: 'journal.start',
      id,
      workflow,
      input,
      trace,
      claim: true,
      agent: of,
      ...(subject !== undefined && { subject }),
    };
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
    owned.adopt({ id, workflow, input, trace, subject, agent: [agent, hold] }, claimed);
  }

  get #isDeleted(): boolean {
    return this.#end === 'agent-deleted' || this.#parts.record.signal.reason?.data.reason === 'withdrawn';
  }

  /** Returns undefined if the run is meant for another instance. */
  execute(assignment: Assignment): Execution | undefined {
    const { worker, owned, context, config, handler, memory, record } = this.#parts;
    if (this.#end !== undefined || assignment.agent?.[1] !== record.token || !record.isHeld) return undefined;
    const { clock } = worker.store;
    const method = assignment.workflow.slice(config.name.length + 1);
    const found = findMethod(handler, method);
    const code = durableCodeOf(found);
    const draft: Draft = {
      memory,
      lists: new Map(),
      uses: 0,
      step: () => execution.currentStep,
      isRunning: () => !execution.isOver,
    };
    let commit: Commit | undefined;
    const execution: Execution = worker.executionOf(assignment, owned, {
      slots: this.#slots,
      optimistic: isOptimistic(found),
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
      },
      sendEnd: (command) => commit && this.#commit(commit, command),
    });
    this.#execution = execution;
    return execution;
  }

  async #commit(commit: Commit, command: Sent): Promise<Answer | undefined> {
    const writing = commit({ ...command, commits: true });
    this.committing = whenSettled(writing).then(() => {
      this.committing = undefined;
      return this.#parts.record.isHeld;
    });
    const answer = await writing;
    // The run was cancelled or taken away, or a copy of the command has ended it. A plain append finds out which.
    return answer.ok && answer.value !== undefined ? answer : undefined;
  }

  /** Gives running steps `withinMs` to end. Unless the run is parked, it goes on with the agent's next instance. */
  async stop(withinMs: number, mayPark: boolean): Promise<void> {
    const finish = async (): Promise<void> => {
      while (this.#accepting !== undefined) await this.#accepting;
      this.#end ??= 'agent-gone';
      if (this.#execution?.isOver !== false) return;
      await (mayPark && !this.isBusy ? this.#execution.park() : this.#execution.drain());
    };
    await within(this.#parts.worker.store.clock, withinMs, finish());
    this.#end ??= 'agent-gone';
    this.#execution?.stop(notOwner());
  }

  /** Deletes the runs, which would otherwise wake the agent before its record is deleted. */
  async drop(): Promise<void> {
    const { worker, record } = this.#parts;
    this.#end = 'agent-deleted';
    this.#execution?.stop(notOwner());
    await this.#inTurn(async () => {
      accepted(await worker.store.client.submit({ kind: 'journal.drop', agent: record.id }));
    });
  }
}
