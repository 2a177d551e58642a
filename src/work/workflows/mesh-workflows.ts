/** The workflows of a node: it defines them, starts runs, and has handles for any run. */

import * as v from 'valibot';
import { checkCall, wholeFrom } from '../../base/checks/arguments.ts';
import type { CleanupOptions, CleanupReport } from '../../base/cleanup.ts';
import { isWorkflowOfKind } from '../../base/reporting/run-names.ts';
import { during, type Work } from '../../base/reporting/telemetry.ts';
import { currentChain, currentDependent } from '../../base/run-scope.ts';
import { untilAborted, within } from '../../base/runtime/waiting.ts';
import type { Value } from '../../base/value.ts';
import type { FeatureWorkflows } from '../../features/api.ts';
import {
  encodeInput,
  givenName,
  newId,
  orderingOptions,
  type RetryOptions,
  startFields,
  subjectField,
} from '../../protocols/store/store.ts';
import { acrossHomes } from '../homes/listing.ts';
import type { Verbs } from './flow/verb.ts';
import { coreVerbs } from './flow/verbs/core-verbs.ts';
import { cleanUp } from './handles/cleanup.ts';
import type { ReaderStore } from './handles/delay-reader.ts';
import { type HandleParts, runHandle } from './handles/run-handle.ts';
import { RunReader } from './handles/run-reader.ts';
import { states } from './journal/commands.ts';
import { accepted } from './journal/refusals.ts';
import { dependentField } from './journal/retention.ts';
import { standInWorkflow } from './journal/stand-in-commands.ts';
import type { MeshFlow } from './mesh-flow.ts';
import type { Child } from './run/children.ts';
import { hasHome, type RunStore, untilStored } from './run/tenure.ts';
import type { WaitKind } from './wait-kind.ts';
import { coreWaits } from './waits/core-waits.ts';
import { type WorkerParts, WorkflowWorker } from './worker/workflow-worker.ts';
import type {
  ListRunsOptions,
  StartRunOptions,
  Workflow,
  WorkflowOptions,
  WorkflowRun,
  WorkflowStatus,
  Workflows,
} from './workflows.ts';

export const startArguments = v.object({
  workflow: givenName,
  id: v.optional(givenName),
  subject: v.optional(givenName),
  ...orderingOptions,
});
export const listArguments = v.object({
  workflow: v.optional(givenName),
  agent: v.optional(givenName),
  subject: v.optional(givenName),
  seenBy: v.optional(givenName),
  skipsAnswers: v.optional(v.boolean('must be true or false')),
  withFailures: v.optional(v.boolean('must be true or false')),
  owed: v.optional(v.boolean('must be true or false')),
  open: v.optional(v.boolean('must be true or false')),
  state: v.optional(v.picklist(states, `must be one of ${states.join(', ')}`)),
  limit: v.optional(wholeFrom(1, 100_000), 100),
  ...acrossHomes,
  ...orderingOptions,
});

/** A home's store, with what its node adds for runs. Without `verbs`, flows have only those of the core. */
export type WorkflowStore = RunStore & ReaderStore & { readonly verbs?: Verbs };

export class MeshWorkflows implements Omit<Workflows, keyof FeatureWorkflows> {
  readonly #store: RunStore;
  readonly worker: WorkflowWorker;
  readonly waitKinds: readonly WaitKind[];
  readonly #handles: HandleParts;
  /** The number in the last id that was generated. */
  #lastId: number | undefined;

  constructor(
    store: WorkflowStore,
    warn: (message: string) => void = () => undefined,
    role: Pick<WorkerParts, 'beside' | 'outsider'> = {},
  ) {
    const stopping = new AbortController();
    this.#store = store;
    this.waitKinds = store.waitKinds ?? coreWaits;
    this.worker = new WorkflowWorker({
      store,
      verbs: store.verbs ?? coreVerbs,
      stopping,
      ...role,
      startChild: (child, parent, signal) =>
        this.#start(child, { signal, withinMs: Number.POSITIVE_INFINITY, retryUnsent: true }, parent),
    });
    this.#handles = {
      store,
      reader: new RunReader(store, this.waitKinds, warn),
      stopping: stopping.signal,
      newId: (workflow) => this.#nextId(workflow),
      endOf: (id, signal) => this.worker.endOf(id, signal),
    };
  }

  get reader(): RunReader {
    return this.#handles.reader;
  }

  define<Input = Value, Result = Value>(
    name: string,
    code: (flow: MeshFlow, input: Input) => Result | Promise<Result>,
    options: WorkflowOptions = {},
  ): Workflow<Input, Result> {
    const [version, dispose] = this.worker.define(name, code, options);
    return {
      name,
      version,
      start: (...rest) => this.start<Result>(name, ...rest),
      dispose,
      [Symbol.asyncDispose]: dispose,
    };
  }

  async start<Result = Value>(
    workflow: string,
    input?: unknown,
    options: StartRunOptions = {},
  ): Promise<WorkflowRun<Result>> {
    checkCall('start', startArguments, options, { workflow });
    const { id = this.#nextId(workflow), subject, ...waiting } = options;
    const isGenerated = options.id === undefined;
    const bytes = encodeInput('The input of a workflow', input);
    // A stand-in only holds something for its run, so no limit or stop may end it.
    const chain = workflow === standInWorkflow ? undefined : currentChain();
    const storing = untilStored();
    if (storing !== undefined) await storing;
    await this.#start({ id, workflow, input: bytes, isGenerated, isUndoable: false, subject, chain }, waiting);
    return this.get<Result>(id);
  }

  /** Counts up from a random number, so that the runs of one process are neighbours in the index of ids. */
  #nextId(workflow: string): string {
    this.#lastId = ((this.#lastId ?? Number.parseInt(newId(this.#store).slice(0, 12), 16)) + 1) % 16 ** 12;
    // An id below a kind would say that the run is in one of its homes.
    const name = hasHome(this.#store, workflow) ? workflow.replaceAll('/', '-') : workflow;
    return `${name.slice(0, 200).toWellFormed()}-${this.#lastId.toString(16).padStart(12, '0')}`;
  }

  async #start(started: Child, waiting: RetryOptions, parent?: readonly [id: string, token: number]): Promise<void> {
    const { id, workflow, input, isGenerated, isUndoable, subject, chain, keys } = started;
    const { client, telemetry } = this.#store;
    // A parent keeps its children, and a stand-in that is gone is replaced (`stand-in-reconciler.ts`).
    const isKeyed = !isGenerated && parent === undefined && workflow !== standInWorkflow;
    const dependent = isKeyed ? currentDependent() : undefined;
    // The run must get the version that this process has just defined.
    const { announcing } = this.worker;
    if (announcing !== undefined)
      await within(this.#store.clock, client.timeoutOf(waiting.timeoutMs), untilAborted(announcing, waiting.signal));
    const onAnswer = this.worker.claim(started);
    const command = {
      kind: 'journal.start',
      id,
      workflow,
      input,
      ...(parent !== undefined && { parent }),
      ...(parent === undefined ? startFields(subject) : subjectField(subject)),
      ...(isGenerated && { generated: true }),
      ...(dependent !== undefined && dependentField(this.#store, dependent)),
      ...(chain !== undefined && { chain }),
      ...(isUndoable && { undoable: true }),
      ...(keys && { keys }),
      ...(onAnswer !== undefined && { claim: true }),
    };
    const work = (): Work => ({ name: `start ${workflow}`, kind: 'producer', details: { 'quorate.run': id } });
    let traceparent: string | undefined;
    const answer = await during(telemetry, work, async (trace) => {
      traceparent = trace?.traceparent;
      const traced = trace === undefined ? command : { ...command, trace: traceparent };
      return accepted(await client.repeat(traced, { ...waiting, need: parent === undefined ? 'new' : 'open' }), {
        ALREADY_EXISTS: (data) =>
          `Run '${id}' of workflow '${data['workflow']}' already exists, with a different workflow or input. Use another id.`,
        NOT_PERMITTED: () => `Run '${id}' of the original is still being undone. The new child starts after that.`,
      });
    });
    onAnswer?.(answer, traceparent);
  }

  get<Result = Value>(id: string): WorkflowRun<Result> {
    return runHandle<Result>(this.#handles, id);
  }

  async list(options: ListRunsOptions = {}): Promise<readonly WorkflowStatus[]> {
    return this.#handles.reader.list(checkCall('list', listArguments, options));
  }

  cleanUp(options: CleanupOptions, report: CleanupReport): Promise<void> {
    return cleanUp(this.#handles, options, report);
  }

  async defined(
    options?: Parameters<Workflows['defined']>[0],
    hidden: readonly (string | undefined)[] = [],
  ): Promise<readonly string[]> {
    checkCall('defined', v.object({ ...orderingOptions, limit: v.optional(wholeFrom(1, 100_000)) }), options);
    const { limit, ...waiting } = options ?? {};
    const names: string[] = [];
    for await (const name of this.#handles.reader.defined(waiting)) {
      if (!hidden.includes(name) && !isWorkflowOfKind(name)) names.push(name);
      if (names.length === limit) break;
    }
    return names;
  }

  /** Lets running steps finish, and hands the runs over to other nodes. */
  stop(): Promise<void> {
    return this.worker.stop();
  }
}
