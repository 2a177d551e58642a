/** The workflows of a node: its definitions, the runs that it executes, and handles for any run. */
import * as v from 'valibot';
import { checkCall, checked, functionOf, wholeFrom } from '../../base/checks/arguments.ts';
import { isQuorateError, QuorateError, stopped } from '../../base/errors.ts';
import { during, type Work } from '../../base/reporting/telemetry.ts';
import { pause } from '../../base/runtime/clock.ts';
import { OwnContext } from '../../base/runtime/own-context.ts';
import { within } from '../../base/runtime/waiting.ts';
import type { Value } from '../../base/value.ts';
import { understood } from '../../protocols/coordination/client/answers.ts';
import {
  encodedWithin,
  givenName,
  orderingArguments,
  orderingOptions,
} from '../../protocols/coordination/client/arguments.ts';
import type { Following, RetryOptions } from '../../protocols/coordination/client/client.ts';
import { KeptLease, leaseFromNow } from '../../protocols/coordination/client/lease.ts';
import type { OrderingOptions } from '../../protocols/coordination/client/ordering.ts';
import { type CoordinationTools, newId } from '../../protocols/coordination/client/tools.ts';
import { maxValueBytes } from '../../protocols/coordination/machine/limits.ts';
import { Execution } from './execution.ts';
import { type FlowParts, flowOver } from './flow.ts';
import {
  definedSchema,
  listSchema,
  maxNodeName,
  maxServed,
  nodeTopic,
  ownedSchema,
  type Serves,
} from './journal/commands.ts';
import { accepted } from './journal/refusals.ts';
import { runHandle, statusOf } from './run-handle.ts';
import { Slots } from './slots.ts';
import { UnwrittenOutcomes } from './unwritten-outcomes.ts';
import type {
  Flow,
  ListRunsOptions,
  StartRunOptions,
  Workflow,
  WorkflowOptions,
  WorkflowRun,
  WorkflowStatus,
  Workflows,
} from './workflows.ts';

interface Definition {
  readonly name: string;
  readonly version: number;
  readonly since: number;
  readonly slots: Slots;
  readonly code: (flow: Flow, input: never) => unknown;
}

/** Time until the runs of an unresponsive node move to another node. Locks use the same default. */
const leaseMs = 10_000;
/** At shutdown: the time that running steps get to finish, and the timeout for notifying the validators. */
const drainMs = 5_000;
const leaveMs = 1_000;
/** Delay before a retry after the validators rejected this node's workflows. */
const refusedMs = 10_000;

const versions = wholeFrom(1, Number.MAX_SAFE_INTEGER);
const definitionArguments = v.object({
  name: givenName,
  code: functionOf(),
  version: v.optional(versions, 1),
  since: v.optional(versions),
  concurrency: v.optional(wholeFrom(1, 10_000), 100),
});
const startArguments = v.object({ workflow: givenName, id: v.optional(givenName), ...orderingOptions });
const listArguments = v.object({
  workflow: v.optional(givenName),
  open: v.optional(v.boolean('must be true or false')),
  limit: v.optional(wholeFrom(1, 100_000), 100),
  ...orderingOptions,
});

export class MeshWorkflows implements Workflows {
  readonly #tools: CoordinationTools;
  readonly #definitions: Definition[] = [];
  readonly #executions = new Map<string, Execution>();
  readonly #outcomes = new UnwrittenOutcomes();
  /** Runs execute in this asynchronous context, and not in that of the call that triggered their start. */
  readonly #context = new OwnContext();
  readonly #stopping = new AbortController();
  /** Counts the leases of this process. A new lease makes the validators reassign the runs of earlier ones. */
  #turn = 0;
  #isLeaving = false;
  #lease: KeptLease | undefined;
  #following: Following | undefined;
  /** The last agreed time received, and the local time of its receipt. */
  #agreed = { time: 0, heardAt: 0 };

  constructor(tools: CoordinationTools) {
    this.#tools = tools;
  }

  define<Input = Value, Result = Value>(
    name: string,
    code: (flow: Flow, input: Input) => Result | Promise<Result>,
    options: WorkflowOptions = {},
  ): Workflow<Input, Result> {
    const { version, since = version, concurrency } = checkCall('define', definitionArguments, options, { name, code });
    checked(v.object({ since: wholeFrom(1, version) }), { since });
    const same = this.#definitions.find((one) => one.name === name && one.since <= version && since <= one.version);
    if (same !== undefined) {
      const text = `This process already defines version ${same.version} of workflow '${name}'. Give the new code a different 'version'.`;
      throw new QuorateError('ALREADY_EXISTS', text, { name, version: same.version });
    }
    if (this.#definitions.length >= maxServed) {
      throw new QuorateError(
        'LIMIT_EXCEEDED',
        `A process can define at most ${maxServed} workflows, counting each version. Remove unused versions.`,
        { limit: maxServed },
      );
    }
    this.#definitions.push({ name, version, since, code, slots: new Slots(concurrency) });
    if (this.#turn === 0) void this.#serve();
    // On failure, the next lease renewal announces the definition.
    else void this.#attend({ signal: this.#stopping.signal }).catch(() => undefined);
    return { name, version, start: (...given) => this.start<Result>(name, ...given) };
  }

  async start<Result = Value>(
    workflow: string,
    input?: unknown,
    options: StartRunOptions = {},
  ): Promise<WorkflowRun<Result>> {
    checkCall('start', startArguments, options, { workflow });
    const { id = `${workflow.slice(0, 200).toWellFormed()}-${newId(this.#tools).slice(0, 12)}`, ...patience } = options;
    return this.#start(workflow, input, id, patience);
  }

  async #start<Result>(
    workflow: string,
    input: unknown,
    id: string,
    patience: RetryOptions,
    parent?: readonly [id: string, token: number],
  ): Promise<WorkflowRun<Result>> {
    const bytes = encodedWithin(maxValueBytes, 'The input of a workflow', input);
    const { client, telemetry } = this.#tools;
    const command = { kind: 'journal.start', id, workflow, input: bytes, ...(parent !== undefined && { parent }) };
    const work = (): Work => ({ name: `start ${workflow}`, kind: 'producer', details: { 'quorate.run': id } });
    return during(telemetry, work, async (trace) => {
      const traced = trace === undefined ? command : { ...command, trace: trace.traceparent };
      accepted(await client.repeat(traced, patience), {
        ALREADY_EXISTS: (data) =>
          `Run '${id}' of workflow '${data['workflow']}' already exists, with a different workflow or input. Use another id.`,
      });
      return this.get<Result>(id);
    });
  }

  get<Result = Value>(id: string): WorkflowRun<Result> {
    return runHandle<Result>(this.#tools, id, this.#stopping.signal);
  }

  async list(options: ListRunsOptions = {}): Promise<readonly WorkflowStatus[]> {
    const { workflow, open, limit, ...patience } = checkCall('list', listArguments, options);
    const wanted = { ...(workflow !== undefined && { workflow }), ...(open !== undefined && { open }) };
    const found: WorkflowStatus[] = [];
    const query = { kind: 'journal.list', ...wanted };
    for await (const { runs } of this.#tools.client.pages(query, listSchema, ({ next }) => next, patience)) {
      found.push(...runs.map(statusOf));
      if (found.length >= limit) break;
    }
    return found.slice(0, limit);
  }

  async defined(options?: OrderingOptions): Promise<readonly string[]> {
    checkCall('defined', orderingArguments, options);
    return understood(definedSchema, accepted(await this.#tools.client.query({ kind: 'journal.defined' }, options)));
  }

  /** Lets running steps finish, and hands the runs over to other nodes. */
  async stop(): Promise<void> {
    const { clock, client } = this.#tools;
    if (this.#turn > 0) {
      this.#isLeaving = true;
      void this.#attend({ timeoutMs: leaveMs }).catch(() => undefined);
      const drained = Promise.all([...this.#executions.values()].map((execution) => execution.drain()));
      await within(clock, drainMs, drained);
    }
    this.#stopping.abort(stopped());
    this.#end();
    if (this.#turn > 0) {
      // On failure, the lease expires instead.
      await client.submit({ kind: 'journal.leave' }, { timeoutMs: leaveMs }).catch(() => undefined);
    }
  }

  /** Acquires a lease, and executes the assigned runs until the mesh stops. */
  async #serve(): Promise<void> {
    const { signal } = this.#stopping;
    const { client, clock } = this.#tools;
    this.#turn += 1;
    try {
      const lease = await client.retry(
        async (within) => {
          const beginning = leaseFromNow(clock, leaseMs);
          await this.#attend(within);
          return beginning;
        },
        { signal, withinMs: Number.POSITIVE_INFINITY, isPatient: true },
      );
      if (signal.aborted) return;
      this.#lease = new KeptLease({
        tools: this.#tools,
        leaseMs,
        lease,
        what: 'the workflows of this node',
        renew: async (within) => void (await this.#attend(within)),
        onLost: () => {
          this.#end();
          if (!signal.aborted) void this.#serve();
        },
      });
      this.#following = client.follow({
        topics: [nodeTopic(this.#tools.self)],
        read: (within) => this.#syncRuns(within),
        onError: (error) => this.#tools.onError(error, 'reading the runs of this node'),
      });
    } catch (error) {
      if (signal.aborted || isQuorateError(error, 'STOPPED')) return;
      this.#tools.onError(error, 'taking runs of workflows');
      // The validators rejected the announcement. They may have space later.
      await pause(clock, refusedMs, signal).then(
        () => void this.#serve(),
        () => undefined,
      );
    }
  }

  #end(): void {
    this.#lease?.end();
    this.#following?.stop();
    for (const execution of this.#executions.values()) execution.stop(notOwner());
    this.#executions.clear();
  }

  async #attend(options: OrderingOptions): Promise<void> {
    const { client, clock, epoch, nameOf, self } = this.#tools;
    const serves: Serves = (this.#isLeaving ? [] : this.#definitions).map(({ name, since, version }) => [
      name,
      since,
      version,
    ]);
    const command = {
      kind: 'journal.attend',
      session: [epoch, this.#turn],
      leaseMs,
      serves,
      name: nameOf(self).slice(0, maxNodeName),
    };
    const time = understood(v.number(), accepted(await client.submit(command, options)));
    this.#agreed = { time, heardAt: clock.now() };
  }

  /** Starts the runs that are assigned to this node, and stops those that no longer are. */
  async #syncRuns(signal: AbortSignal): Promise<void> {
    const { client, self } = this.#tools;
    const owned = new Set<string>();
    const pages = client.pages({ kind: 'journal.owned', node: self }, ownedSchema, ({ next }) => next, { signal });
    for await (const { runs } of pages) {
      for (const [id, workflow, version, token, length] of runs) {
        owned.add(id);
        const known = this.#executions.get(id);
        if (known?.token === token) known.readUpTo(length);
        else if (!signal.aborted) {
          known?.stop(notOwner());
          this.#execute(id, workflow, version, token);
        }
      }
    }
    for (const [id, execution] of this.#executions) {
      if (owned.has(id)) continue;
      execution.stop(notOwner());
      this.#executions.delete(id);
    }
  }

  #execute(id: string, workflow: string, version: number, token: number): void {
    const definition = this.#definitions.find(
      (one) => one.name === workflow && one.since <= version && version <= one.version,
    );
    if (definition === undefined || this.#isLeaving) return;
    const { clock } = this.#tools;
    const patience = { withinMs: Number.POSITIVE_INFINITY, isPatient: true };
    const parts: FlowParts = {
      version,
      startChild: (child, input, { id: as, signal }) =>
        this.#start(child, input, as, { signal, ...patience }, [id, token]),
      executionOf: (run) => this.#executions.get(run),
    };
    const execution = new Execution({
      tools: this.#tools,
      id,
      workflow,
      token,
      slots: definition.slots,
      leaseMs,
      context: this.#context,
      outcomesOf: (startedAt) => this.#outcomes.of(`${version} ${startedAt} ${id}`),
      code: (self, input) => definition.code(flowOver(self, parts), input as never),
      agreedNow: () => this.#agreed.time + clock.now() - this.#agreed.heardAt,
    });
    this.#executions.set(id, execution);
    void execution.start();
  }
}

const notOwner = (): QuorateError =>
  new QuorateError(
    'STALE_TOKEN',
    'This node no longer owns the run. Stop working on it; another node will continue it.',
  );
