/** `mesh.workflows`: the workflows of all homes. A run lives in the home that its id names. */

import { checkCall } from '../../base/checks/arguments.ts';
import { type CleanupOptions, type CleanupReport, cleanup } from '../../base/cleanup.ts';
import { takeFirst } from '../../base/collections/take-first.ts';
import { copyToStore } from '../../base/encoding/codec.ts';
import { isQuorateError } from '../../base/errors.ts';
import type { Fill } from '../../base/reporting/caps.ts';
import { storedRunId } from '../../base/reporting/run-names.ts';
import { servedCalls } from '../../base/served-calls.ts';
import type { Value } from '../../base/value.ts';
import type { FeatureWorkflows } from '../../features/api.ts';
import type { Store } from '../../protocols/store/store.ts';
import { Homed } from '../homes/homed.ts';
import { type Home, type Homes, PerHome, widestOf } from '../homes/homes.ts';
import { askEach, homesUnder, merged } from '../homes/listing.ts';
import { isUnstorable } from './failures.ts';
import type { Verb } from './flow/verb.ts';
import { standInWorkflow } from './journal/stand-in-commands.ts';
import type { MeshFlow } from './mesh-flow.ts';
import { listArguments, MeshWorkflows, startArguments } from './mesh-workflows.ts';
import { noRoomFor, PatientSteps, stuckMessageIn } from './patient-steps.ts';
import { inRun } from './run/tenure.ts';
import type {
  ListRunsOptions,
  StartRunOptions,
  Workflow,
  WorkflowOptions,
  WorkflowRun,
  WorkflowStatus,
  Workflows,
} from './workflows.ts';

export class HomeWorkflows implements Omit<Workflows, keyof FeatureWorkflows> {
  readonly root: MeshWorkflows;
  readonly patientSteps: PatientSteps;
  /** Returns the methods of a run that cross a link. Set once this mesh has one. */
  linkedRun: ((peer: string, id: string) => Partial<WorkflowRun>) | undefined;
  readonly #homes: Homes;
  readonly #all: PerHome<MeshWorkflows>;

  /** `storeOf` adds to a home's store what flows need of their node. */
  constructor(homes: Homes, storeOf: (home: Home) => Store, warn?: (message: string) => void) {
    this.#homes = homes;
    this.patientSteps = new PatientSteps(homes);
    // A durable call starts its children in its own home, so this node serves its workflows there too.
    this.#all = new PerHome(
      (home) => new MeshWorkflows(storeOf(home), warn, home === homes.own ? { beside: this.root.worker } : {}),
    );
    this.root = this.at(homes.root);
    const { own } = homes;
    if (own !== undefined) homes.whenUsed(() => this.at(own));
  }

  get [servedCalls](): Verb['served'] {
    const { ofFlows, ofActions } = this.root.worker.verbs;
    return [...ofFlows, ...ofActions].flatMap(({ served }) => served);
  }

  fills(): Fill[] {
    return this.#all.made().flatMap(({ worker }) => worker.fills());
  }

  at(home: Home): MeshWorkflows {
    return this.#all.at(home);
  }

  define<Input = Value, Result = Value>(
    name: string,
    code: (flow: MeshFlow, input: Input) => Result | Promise<Result>,
    options?: WorkflowOptions,
  ): Workflow<Input, Result> {
    return { ...this.root.define(name, code, options), start: (...rest) => this.start<Result>(name, ...rest) };
  }

  async start<Result = Value>(
    workflow: string,
    given?: unknown,
    options?: StartRunOptions,
  ): Promise<WorkflowRun<Result>> {
    const id = options?.id;
    if (typeof id !== 'string' || inRun.getStore()?.step === undefined) return this.#start(workflow, given, options);
    const input = copyToStore('The input of a workflow', given);
    const asked = { ...options };
    await this.patientSteps.send({
      id,
      options: asked,
      send: () => this.#start<Result>(workflow, input, asked),
      obstacleIn(error) {
        if (isUnstorable(error)) return noRoomFor(id);
        return isQuorateError(error, 'UNKNOWN_OUTCOME') ? `The home of run '${id}' does not answer.` : undefined;
      },
    });
    return this.get(id);
  }

  async #start<Result>(workflow: string, given: unknown, options?: StartRunOptions): Promise<WorkflowRun<Result>> {
    const id = options?.id;
    const known = typeof id === 'string' ? this.#homes.known(id) : this.#homes.root;
    if (known !== undefined) return this.at(known).start<Result>(workflow, given, options);
    const { signal, timeoutMs } = checkCall('start', startArguments, options, { workflow });
    const input = copyToStore('The input of a workflow', given);
    return this.at(await this.#homes.settle(id as string, { signal, timeoutMs })).start(workflow, input, options);
  }

  get<Result = Value>(given: string): WorkflowRun<Result> {
    const id = storedRunId(given);
    const run = this.#handleOf<Result>(id);
    const obstacleIn = (error: unknown): string | undefined => stuckMessageIn(error, id);
    return {
      ...run,
      result: (options) => this.patientSteps.send({ id, options, obstacleIn, send: () => run.result(options) }),
    };
  }

  #handleOf<Result>(id: string): WorkflowRun<Result> {
    if (this.root.worker.store.reserved?.ids.test(id)) return this.at(widestOf(this.#homes)).get(id);
    const ofRoot = this.root.get<Result>(id);
    // Only an id below a kind can have another home.
    if (!id.includes('/')) return ofRoot;
    // A run has its home before it starts, so no use of its handle has to settle one.
    const run = new Homed(this.#homes, id, (home) => {
      const handle = this.at(home).get<Result>(id);
      return home.link === undefined ? handle : ({ ...handle, ...this.linkedRun?.(home.link, id) } as typeof handle);
    });
    return {
      id,
      result: (options) => run.wait(options, (one) => one.result(options)),
      status: (options) => run.use('find', options, (one) => one.status(options)),
      watch(options = {}) {
        ofRoot.watch(options); // This checks the options, and reads nothing.
        return run.follow(options, (one, signal) => one.watch({ signal }));
      },
      history: (options) => run.use('find', options, (one) => one.history(options)),
      steps: (options) => run.use('find', options, (one) => one.steps(options)),
      pause: (options) => run.use('find', options, (one) => one.pause(options)),
      resume: (options) => run.use('find', options, (one) => one.resume(options)),
      cancel: (options) => run.use('find', options, (one) => one.cancel(options)),
      delete: (options) => run.use('find', options, (one) => one.delete(options)),
      rerun: (options) => run.use('find', options, (one) => one.rerun(options)),
      async signal(event, given, options) {
        const value = run.isReady('find') ? given : copyToStore('The value of a signal or approval', given);
        return run.use('find', options, (one) => one.signal(event, value, options));
      },
      approve: (question, decision, options) =>
        run.use('find', options, (one) => one.approve(question, decision, options)),
    };
  }

  async list(options?: ListRunsOptions): Promise<readonly WorkflowStatus[]> {
    const { onAbsent, ...wanted } = checkCall('list', listArguments, options);
    const homes = await this.#homesFor(wanted);
    const all = this.#all;
    const runsOf = async function* (home: Home): AsyncGenerator<WorkflowStatus, void> {
      yield* await all.at(home).list(wanted);
    };
    const newestFirst = merged(homes, runsOf, ({ startedAt }) => -startedAt, onAbsent);
    return takeFirst(newestFirst, wanted.limit);
  }

  readonly [cleanup] = async (options: CleanupOptions): Promise<CleanupReport> => {
    const { workflow, signal, timeoutMs } = options;
    // This fails if a home is away, before anything is deleted of which nobody would be told.
    await this.list({ workflow, signal, timeoutMs, limit: 1 });
    const report = { deleted: 0, kept: 0, spared: [], dismissed: [], freedKeys: [] };
    await askEach(this.#homes.all(), (home) => this.at(home).cleanUp(options, report));
    return report;
  };

  async #homesFor({ agent, subject, owed, signal, timeoutMs }: ListRunsOptions): Promise<readonly Home[]> {
    if (agent !== undefined) return homesUnder(this.#homes, `${agent}/`, { signal, timeoutMs });
    // A client's own runs have ids of the root, so its list does not depend on every home.
    return subject === undefined || owed ? this.#homes.all() : [this.#homes.root];
  }

  async defined(options?: Parameters<Workflows['defined']>[0]): Promise<readonly string[]> {
    return this.root.defined(options, [standInWorkflow, this.root.worker.store.reserved?.name]);
  }

  /** Lets running steps finish, and hands the runs over to other nodes. */
  async stop(): Promise<void> {
    await Promise.all(this.#all.made().map((workflows) => workflows.stop()));
  }
}
