/** Forwards the calls of a kind's agents to serving clients. An agent keeps its worker while the worker serves. */
import { warnUnless } from '../../base/catching.ts';
import { QuorateError } from '../../base/errors.ts';
import { forwarded, HostLost, hostForwardedOf, type RunControl, replaceState } from '../../base/forwarding.ts';
import type { Mesh } from '../../node/mesh.ts';
import { describedMethods, type Invoke, methodProxy } from './agent-proxy.ts';
import { migrationOf, stateForClient } from './client-state.ts';
import type { Manifest } from './manifests.ts';
import type { Undefine, Workers } from './pool.ts';
import { forwardRun } from './run-proxy.ts';
import type { Flow } from './verb-calls.ts';
import { errorIn, type Scope, type Worker } from './worker.ts';

/** What this file reads of the argument of a definition's `local`. */
interface Context
  extends Pick<Parameters<Parameters<Mesh['agents']['define']>[1]>[0], 'id' | 'signal' | 'alarms' | 'streams'> {
  readonly state: State;
  readonly lists: { get(name: string): List };
  [replaceState](state: unknown): void;
}
interface List {
  readonly length: number;
  push(...items: unknown[]): number;
  truncate(length: number): void;
  slice(start: number, end?: number): Promise<unknown[]>;
}
/** What this file reads of the contexts of the other functions. Each sort of function has only some of these. */
interface Call {
  readonly id: string;
  readonly state: State;
  readonly local: Instance;
  readonly flow: Flow;
  readonly signal: AbortSignal;
  readonly invitation: object;
  readonly round: object;
}
type Code = (call: Call, input: unknown) => unknown;
type Writer = Awaited<ReturnType<ReturnType<Context['streams']['get']>['open']>>;
type State = Record<string, unknown>;

/** The node must make this of a stored state while no client serves. So it is a list of fields, and not code. */
const fieldsIn =
  (defaults: State) =>
  (state: State): State =>
    Object.fromEntries(
      Object.entries(defaults).map(([field, usual]) => [field, Object.hasOwn(state, field) ? state[field] : usual]),
    );

const codeOf = (names: readonly string[], make: (name: string) => Code): Record<string, Code> =>
  Object.fromEntries(names.map((name) => [name, make(name)]));

/** Hosts a definition whose functions forward to the clients. */
export function defineKind(mesh: Mesh, manifest: Manifest<'kind'>, workers: Workers): Undefine {
  const {
    type: _,
    answers = [],
    votes,
    bids,
    onDelete,
    methods,
    access,
    home,
    publish,
    metadata,
    initialState,
    ...options
  } = manifest;
  const { name } = manifest;
  const names = Object.keys(methods);
  const actions = names.filter((method) => methods[method]?.durable);
  const queries = names.filter((method) => !actions.includes(method));
  if (access === undefined && actions.length + answers.length === 0 && !votes && !bids && !onDelete) {
    const text = `The kind '${name}' has neither actions nor access, so its plain methods would change its state, and only an action may. In Python, define it with @quorate.agent instead of @mesh.agent.`;
    throw new QuorateError('INVALID_ARGUMENT', text, { kind: name });
  }
  const vote: Code = ({ local, flow, invitation }, input) => local.run(flow, { method: '$vote', input, invitation });
  // A language without undefined passes or abstains with null.
  const bid: Code = async ({ local, flow, invitation }, input) =>
    (await local.run(flow, { method: '$bid', input, invitation })) ?? undefined;
  const cleanUp: Code = ({ flow, id: agent, state }) =>
    Instance.cleanUp(flow, workers.pick(flow.id), { name, agent, state: stateForClient(state) });
  const definition = {
    retryQueries: false,
    rebalance: false,
    ...options,
    ...migrationOf(manifest),
    ...(access ?? { clients: names, order: 'arrival' }),
    home: home === 'zone' ? 'byKey' : home,
    state: initialState,
    methods: describedMethods(methods),
    publish: publish && fieldsIn(publish),
    metadata: metadata && fieldsIn(metadata),
    local: (context: Context) => new Instance(name, workers, context),
    actions: codeOf(
      actions,
      (method) =>
        ({ local, flow }, input) =>
          local.run(flow, { method, input }),
    ),
    queries: codeOf(
      queries,
      (method) => (call, input) => methodProxy(manifest, method, call.local.invoke)(input, call),
    ),
    answers: codeOf(
      answers,
      (answer) =>
        async ({ local, flow, round }, input) =>
          (await local.run(flow, { method: `$answers.${answer}`, input, round })) ?? undefined,
    ),
    ...(votes && { vote }),
    ...(bids && { bid }),
    ...(onDelete && { onDelete: cleanUp }),
  };
  return hostForwardedOf(mesh)(definition, workers.watchCopies);
}

/** An agent that is awake. */
class Instance {
  static #count = 0;
  readonly #number = ++Instance.#count;
  readonly #kind: string;
  readonly #workers: Workers;
  readonly #context: Context;
  #worker: Worker | undefined;

  constructor(kind: string, workers: Workers, context: Context) {
    this.#kind = kind;
    this.#workers = workers;
    this.#context = context;
    context.signal.addEventListener('abort', () => this.#worker?.send({ type: 'sleep', instance: this.#number }));
  }

  /** A deleted agent gets an instance of its own, and no services: those would reach the next agent with its id. */
  static cleanUp(flow: Flow, worker: Worker | undefined, fields: object): Promise<unknown> {
    const instance = ++Instance.#count;
    const control: RunControl = Reflect.get(flow, forwarded);
    control.over.listen(() => worker?.send({ type: 'sleep', instance }));
    return forwardRun(flow, worker, { of: 'kind', start: { ...fields, method: '$onDelete', instance } });
  }

  /** Chooses the worker, and returns the fields that tell it about this agent. */
  #place(): object {
    const { id: agent, state } = this.#context;
    const worker = this.#worker;
    // The last worker answers queries while it drains, because the agent stays here until its steps have ended.
    if (worker === undefined || !this.#workers.has(worker))
      this.#worker = this.#workers.pick(agent) ?? (worker?.isLost === false ? worker : undefined);
    return { agent, instance: this.#number, state: stateForClient(state) };
  }

  readonly invoke: Invoke = async (message, signal, more) => {
    signal.throwIfAborted();
    const place = this.#place();
    if (this.#worker === undefined) throw new HostLost(false);
    const scope = this.#scope();
    const services = { ...scope.services, ...more };
    return this.#worker.invoke('kind', { ...message, ...place }, signal, { ...scope, services });
  };

  run(flow: Flow, call: object): Promise<unknown> {
    const start = { name: this.#kind, ...call, ...this.#place() };
    return forwardRun(flow, this.#worker, {
      of: 'kind',
      start,
      scope: () => this.#scope(flow.token),
      replaceState: this.#context[replaceState],
    });
  }

  #scope(token?: number): Scope {
    const { lists, alarms, streams } = this.#context;
    const writers = new Map<string, Writer>();
    let isClosed = false;
    const close = (): void => {
      isClosed = true;
      for (const writer of writers.values())
        Promise.resolve(writer[Symbol.asyncDispose]()).catch(warnUnless("interrupting a client's stream", 'STOPPED'));
    };
    const writer = (name: string): Writer => {
      const found = writers.get(name);
      if (found === undefined) throw new QuorateError('INVALID_ARGUMENT', 'This stream is not open. Open it first.');
      return found;
    };
    const services = {
      'list.push': (name: string, items: unknown[]) => lists.get(name).push(...items),
      'list.truncate': (name: string, length: number) => lists.get(name).truncate(length),
      'list.length': (name: string) => lists.get(name).length,
      'list.slice': (name: string, start: number, end: number | null) => lists.get(name).slice(start, end ?? undefined),
      'alarm.set': (name: string, alarm: never) => alarms.set(name, alarm),
      'alarm.delete': (name: string) => alarms.delete(name),
      'alarm.list': () => alarms.list(),
      'stream.append': (name: string, value: unknown) => streams.get(name).append(value),
      'stream.open': async (name: string) => {
        writers.set(name, await streams.get(name).open({ token }));
        if (isClosed) close();
      },
      'stream.write': (name: string, value: unknown) => void writer(name).write(value),
      'stream.end': (name: string) => writer(name).end(),
      // A run may retry the stream, so its writer is only released. Otherwise the run fails the stream.
      'stream.fail': (name: string, error: unknown) =>
        token === undefined ? writer(name).fail(errorIn(error)) : writer(name)[Symbol.asyncDispose](),
    };
    return { services, close };
  }
}
