/** The workflows of a node: its definitions, the runs that it executes, and handles for any run. */
import * as v from 'valibot';
import { checkCall, checked, functionOf, wholeFrom } from '../../base/checks/arguments.ts';
import { encodeLarge } from '../../base/encoding/codec.ts';
import { isQuorateError, QuorateError, stopped } from '../../base/errors.ts';
import { during, type Work } from '../../base/reporting/telemetry.ts';
import { pause } from '../../base/runtime/clock.ts';
import { OwnContext } from '../../base/runtime/own-context.ts';
import { Turns } from '../../base/runtime/turns.ts';
import { within } from '../../base/runtime/waiting.ts';
import type { Value } from '../../base/value.ts';
import { understood } from '../../protocols/coordination/client/answers.ts';
import { givenName, orderingArguments, orderingOptions } from '../../protocols/coordination/client/arguments.ts';
import { isExpected, type RetryOptions } from '../../protocols/coordination/client/client.ts';
import { KeptLease, leaseFromNow } from '../../protocols/coordination/client/lease.ts';
import type { OrderingOptions } from '../../protocols/coordination/client/ordering.ts';
import { type CoordinationTools, newId } from '../../protocols/coordination/client/tools.ts';
import type { Flow } from './calls.ts';
import { Execution } from './execution.ts';
import { flowOver } from './flow.ts';
import { firstTurn, forEver, maxNodeName, maxServed, states } from './journal/commands.ts';
import { accepted } from './journal/refusals.ts';
import { type Assignment, OwnedRuns } from './owned-runs.ts';
import { type HandleParts, runHandle } from './run-handle.ts';
import { RunReader } from './run-reader.ts';
import { Slots } from './slots.ts';
import { UnwrittenOutcomes } from './unwritten-outcomes.ts';
import type {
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
  readonly keepMs: number | undefined;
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
const isRetention = (ms: unknown): boolean =>
  ms === Number.POSITIVE_INFINITY || (Number.isSafeInteger(ms) && (ms as number) >= 1_000);
const definitionArguments = v.object({
  name: givenName,
  code: functionOf(),
  version: v.optional(versions, 1),
  since: v.optional(versions),
  concurrency: v.optional(wholeFrom(1, 10_000), 100),
  keepMs: v.optional(v.custom<number>(isRetention, 'must be a whole number of at least 1000, or Infinity')),
});
const startArguments = v.object({ workflow: givenName, id: v.optional(givenName), ...orderingOptions });
const listArguments = v.object({
  workflow: v.optional(givenName),
  open: v.optional(v.boolean('must be true or false')),
  state: v.optional(v.picklist(states, `must be one of ${states.join(', ')}`)),
  limit: v.optional(wholeFrom(1, 100_000), 100),
  ...orderingOptions,
});

export class MeshWorkflows implements Workflows {
  readonly #tools: CoordinationTools;
  readonly #handles: HandleParts;
  readonly #definitions: Definition[] = [];
  readonly #outcomes = new UnwrittenOutcomes();
  /** Runs execute in this asynchronous context, and not in that of the call that triggered their start. */
  readonly #context = new OwnContext();
  readonly #turns: Turns;
  readonly #stopping = new AbortController();
  /** Counts the leases of this process. A new lease makes the validators reassign the runs of earlier ones. */
  #turn = 0;
  #isLeaving = false;
  /** The validators are known to be in format 6, so they can be told that this node takes large runs. */
  #isUpgraded = false;
  /** A new group is upgraded in its first moments, so the first questions are repeated after these pauses. */
  readonly #upgradeWaitsMs = [20, 80, 300, 600];
  #lease: KeptLease | undefined;
  #owned: OwnedRuns | undefined;
  /** The number in the last id that was generated. */
  #lastId: number | undefined;
  /** The last agreed time received, and the local time of its receipt. */
  #agreed = { time: 0, heardAt: 0 };

  constructor(tools: CoordinationTools, warn: (message: string) => void = () => undefined) {
    this.#tools = tools;
    this.#turns = new Turns(tools.clock);
    this.#handles = {
      tools,
      reader: new RunReader(tools, warn),
      stopping: this.#stopping.signal,
      newId: (workflow) => this.#nextId(workflow),
    };
  }

  define<Input = Value, Result = Value>(
    name: string,
    code: (flow: Flow, input: Input) => Result | Promise<Result>,
    options: WorkflowOptions = {},
  ): Workflow<Input, Result> {
    const given = checkCall('define', definitionArguments, options, { name, code });
    const { version, since = version, concurrency, keepMs } = given;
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
    this.#definitions.push({ name, version, since, keepMs, code, slots: new Slots(concurrency) });
    if (this.#turn === 0) void this.#serve();
    // On failure, the next lease renewal announces the definition.
    else void this.#attend({ signal: this.#stopping.signal }).catch(() => undefined);
    return { name, version, start: (...rest) => this.start<Result>(name, ...rest) };
  }

  async start<Result = Value>(
    workflow: string,
    input?: unknown,
    options: StartRunOptions = {},
  ): Promise<WorkflowRun<Result>> {
    checkCall('start', startArguments, options, { workflow });
    const { id = this.#nextId(workflow), ...patience } = options;
    return this.#start(workflow, encodeLarge('The input of a workflow', input), id, patience);
  }

  /** Counts up from a random number, so that the runs of one process are neighbours in the index of ids. */
  #nextId(workflow: string): string {
    this.#lastId = ((this.#lastId ?? Number.parseInt(newId(this.#tools).slice(0, 12), 16)) + 1) % 16 ** 12;
    return `${workflow.slice(0, 200).toWellFormed()}-${this.#lastId.toString(16).padStart(12, '0')}`;
  }

  async #start<Result>(
    workflow: string,
    input: Uint8Array,
    id: string,
    patience: RetryOptions,
    more: {
      readonly parent?: readonly [id: string, token: number];
      readonly generated?: true;
      readonly undoable?: true;
    } = {},
  ): Promise<WorkflowRun<Result>> {
    const { client, telemetry } = this.#tools;
    const { parent } = more;
    const command = { kind: 'journal.start', id, workflow, input, ...more };
    const work = (): Work => ({ name: `start ${workflow}`, kind: 'producer', details: { 'quorate.run': id } });
    return during(telemetry, work, async (trace) => {
      const traced = trace === undefined ? command : { ...command, trace: trace.traceparent };
      accepted(await client.repeat(traced, { ...patience, need: parent === undefined ? 'new' : 'open' }), {
        ALREADY_EXISTS: (data) =>
          `Run '${id}' of workflow '${data['workflow']}' already exists, with a different workflow or input. Use another id.`,
      });
      return this.get<Result>(id);
    });
  }

  get<Result = Value>(id: string): WorkflowRun<Result> {
    return runHandle<Result>(this.#handles, id);
  }

  async list(options: ListRunsOptions = {}): Promise<readonly WorkflowStatus[]> {
    return this.#handles.reader.list(checkCall('list', listArguments, options));
  }

  async defined(options?: OrderingOptions): Promise<readonly string[]> {
    checkCall('defined', orderingArguments, options);
    return this.#handles.reader.defined(options);
  }

  /** Lets running steps finish, and hands the runs over to other nodes. */
  async stop(): Promise<void> {
    const { clock, client } = this.#tools;
    if (this.#turn > 0) {
      this.#isLeaving = true;
      void this.#attend({ timeoutMs: leaveMs }).catch(() => undefined);
      const drained = Promise.all([...(this.#owned?.executions.values() ?? [])].map((execution) => execution.drain()));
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
      this.#owned = new OwnedRuns(this.#tools, {
        execute: (assignment) => this.#execute(assignment),
        isUpgraded: () => this.#isUpgraded,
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
    this.#owned?.stop();
  }

  async #attend(options: OrderingOptions): Promise<void> {
    const { client, clock, epoch, nameOf, self } = this.#tools;
    const serves = (this.#isLeaving ? [] : this.#definitions).map(({ name, since, version, keepMs }) =>
      keepMs === undefined ? [name, since, version] : [name, since, version, Math.min(keepMs, forEver)],
    );
    const command = {
      kind: 'journal.attend',
      session: [epoch, firstTurn + this.#turn],
      leaseMs,
      serves,
      name: nameOf(self).slice(0, maxNodeName),
    };
    const answer = await client.submit(command, options).catch((error: unknown) => {
      // This node may follow another group by now.
      if (isQuorateError(error, 'WRONG_VERSION')) this.#isUpgraded = false;
      throw error;
    });
    this.#agreed = { time: understood(v.number(), accepted(answer)), heardAt: clock.now() };
    if (!this.#isUpgraded) void this.#offerLarge();
  }

  /** Asking first would let a `start` overtake the `define` before it. On failure, the next renewal asks again. */
  async #offerLarge(): Promise<void> {
    const { client, clock } = this.#tools;
    const { signal } = this.#stopping;
    try {
      while (!(await client.isUpgraded({ signal }))) {
        const waitMs = this.#upgradeWaitsMs.shift();
        if (waitMs === undefined) return;
        await pause(clock, waitMs, signal);
      }
      if (this.#isUpgraded) return;
      this.#isUpgraded = true;
      await this.#attend({ signal });
    } catch (error) {
      if (!signal.aborted && !isExpected(error)) this.#tools.onError(error, 'taking large runs of workflows');
    }
  }

  #execute({ id, workflow, version, token, mark }: Assignment): Execution | undefined {
    const definition = this.#definitions.find(
      (one) => one.name === workflow && one.since <= version && version <= one.version,
    );
    if (definition === undefined || this.#isLeaving) return undefined;
    const { clock } = this.#tools;
    const patience = { withinMs: Number.POSITIVE_INFINITY, isPatient: true };
    return new Execution({
      tools: this.#tools,
      id,
      workflow,
      token,
      slots: definition.slots,
      leaseMs,
      context: this.#context,
      mark,
      turns: this.#turns,
      outcomesOf: (startedAt) => this.#outcomes.of(`${version} ${startedAt} ${mark} ${id}`),
      code: (self, input) => definition.code(flowOver(self, version), input as never),
      executionOf: (run) => this.#owned?.executions.get(run),
      startChild: async (child, signal) => {
        await this.#start(
          child.workflow,
          child.input,
          child.id,
          { signal, ...patience },
          {
            parent: [id, token],
            ...(child.isGenerated && this.#isUpgraded && { generated: true }),
            ...(child.isUndoable && { undoable: true }),
          },
        );
      },
      agreedNow: () => this.#agreed.time + clock.now() - this.#agreed.heardAt,
    });
  }
}
