/** `mesh.workflows`: the workflows of all homes. A run lives in the home that its id names. */
import type { Value } from '../../base/value.ts';
import type { OrderingOptions } from '../../protocols/store/options.ts';
import type { Store } from '../../protocols/store/store.ts';
import { type Home, type Homes, PerHome } from '../homes/homes.ts';
import type { MeshFlow } from './mesh-flow.ts';
import { MeshWorkflows } from './mesh-workflows.ts';
import type {
  ListRunsOptions,
  StartRunOptions,
  Workflow,
  WorkflowOptions,
  WorkflowRun,
  WorkflowStatus,
  Workflows,
} from './workflows.ts';

export class HomeWorkflows implements Workflows {
  readonly root: MeshWorkflows;
  readonly #homes: Homes;
  readonly #all: PerHome<MeshWorkflows>;

  /** `storeOf` adds to a home's store what flows need of their node. */
  constructor(homes: Homes, storeOf: (home: Home) => Store, warn?: (message: string) => void) {
    this.#homes = homes;
    // A durable call starts its children in its own home, so this node offers its workflows there too.
    this.#all = new PerHome(
      (home) => new MeshWorkflows(storeOf(home), warn, home === homes.own ? this.root.worker : undefined),
    );
    this.root = this.at(homes.root);
    const { own } = homes;
    if (own !== undefined) homes.whenUsed(() => this.at(own));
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
    input?: unknown,
    options?: StartRunOptions,
  ): Promise<WorkflowRun<Result>> {
    const id = options?.id;
    const homes = this.#homes;
    const home = typeof id === 'string' ? (homes.known(id) ?? (await homes.settle(id, options))) : homes.root;
    return this.at(home).start<Result>(workflow, input, options);
  }

  get<Result = Value>(id: string): WorkflowRun<Result> {
    const home = typeof id === 'string' ? this.#homes.known(id) : undefined;
    return this.at(home ?? this.#homes.root).get<Result>(id);
  }

  list(options?: ListRunsOptions): Promise<readonly WorkflowStatus[]> {
    const home = typeof options?.agent === 'string' ? this.#homes.known(options.agent) : undefined;
    return this.at(home ?? this.#homes.root).list(options);
  }

  defined(options?: OrderingOptions): Promise<readonly string[]> {
    return this.root.defined(options);
  }

  /** Lets running steps finish, and hands the runs over to other nodes. */
  async stop(): Promise<void> {
    await Promise.all(this.#all.made().map((workflows) => workflows.stop()));
  }
}
