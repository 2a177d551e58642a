/** Forwards the calls of a kind's agents to serving clients. An agent keeps its worker while the worker serves. */
import { warnUnless } from '../../base/catching.ts';
import { copies } from '../../base/copies.ts';
import { QuorateError } from '../../base/errors.ts';
import {
  durableCode,
  forwarded,
  HostLost,
  type InvitedMethods,
  invitedMethodsOf,
  ofDefinition,
  onDeleteCode,
  type RunControl,
} from '../../base/forwarding.ts';
import type { Mesh } from '../../node/mesh.ts';
import { describedMethods, type Invoke, methodProxy, Running } from './agent-proxy.ts';
import { migrationOf, stateForClient } from './client-state.ts';
import type { Manifest } from './manifests.ts';
import type { Undefine, Workers } from './pool.ts';
import { forwardRun } from './run-proxy.ts';
import type { Flow } from './verb-calls.ts';
import { errorIn, type Scope, type Worker } from './worker.ts';

type Context = Omit<Parameters<Parameters<Mesh['agents']['define']>[1]>[0], 'save'> & {
  save(state: never): Promise<void>;
};
type Writer = Awaited<ReturnType<ReturnType<Context['streams']['get']>['open']>>;
type State = Record<string, unknown>;

/** The node must make this of a stored state while no client serves. So it is a list of fields, and not code. */
const fieldsIn =
  (defaults: State) =>
  (state: State): State =>
    Object.fromEntries(
      Object.entries(defaults).map(([field, usual]) => [field, Object.hasOwn(state, field) ? state[field] : usual]),
    );

export function defineKind(mesh: Mesh, manifest: Manifest<'kind'>, workers: Workers): Undefine {
  const {
    type: _,
    answers: _answers,
    votes: _votes,
    bids: _bids,
    onDelete,
    name,
    methods,
    access,
    retryQueries = [],
    publish,
    metadata,
    initialState = {},
    ...options
  } = manifest;
  if (access === undefined && retryQueries.length > 0) {
    const text = `The kind '${name}' has no queries to retry: without access, any method may write. Add access to its offer.`;
    throw new QuorateError('INVALID_ARGUMENT', text);
  }
  const factory = (context: Context) => new Instance(manifest, workers, context).handler(invitedMethodsOf(mesh));
  const actions = Object.keys(methods).filter((method) => methods[method]?.durable);
  const marks = { [forwarded]: true, [copies]: workers.watchCopies };
  const cleanUp = (flow: Flow, agent: string, state: State) =>
    Instance.cleanUp(flow, workers.pick(flow.id), { name, agent, state: stateForClient(state) });
  const kind = mesh.agents.define(name, Object.assign(factory, marks), {
    ...options,
    ...migrationOf(manifest),
    initialState,
    methods: describedMethods(methods),
    ...(access && { order: 'turns', [ofDefinition]: { ...access, actions, retryQueries, isStrict: true } }),
    ...(publish && { publish: fieldsIn(publish) }),
    ...(metadata && { metadata: fieldsIn(metadata) }),
    ...(onDelete && { [onDeleteCode]: Object.assign(cleanUp, marks) }),
  });
  return () => kind[Symbol.asyncDispose]();
}

class Instance {
  static #count = 0;
  readonly #number = ++Instance.#count;
  readonly #manifest: Manifest<'kind'>;
  readonly #workers: Workers;
  readonly #context: Context;
  readonly #isDurable: boolean;
  readonly #running = new Running();
  #worker: Worker | undefined;
  /** The saved length of each list that has changed since, or -1 if it was truncated. */
  readonly #unsaved = new Map<string, number>();

  constructor(manifest: Manifest<'kind'>, workers: Workers, context: Context) {
    this.#manifest = manifest;
    this.#workers = workers;
    this.#context = context;
    this.#isDurable =
      manifest.access !== undefined ||
      manifest.answers !== undefined ||
      manifest.votes ||
      manifest.bids ||
      manifest.onDelete ||
      Object.values(manifest.methods).some(({ durable }) => durable);
    context.signal.addEventListener('abort', () => this.#worker?.send({ type: 'sleep', instance: this.#number }));
  }

  /** A deleted agent gets an instance of its own, and no services: those would reach the next agent with its id. */
  static cleanUp(flow: Flow, worker: Worker | undefined, fields: object): Promise<unknown> {
    const instance = ++Instance.#count;
    const control: RunControl = Reflect.get(flow, forwarded);
    control.over.listen(() => worker?.send({ type: 'sleep', instance }));
    return forwardRun(flow, worker, { of: 'kind', start: { ...fields, method: '$onDelete', instance } });
  }

  handler(invitedMethods: InvitedMethods<Flow>) {
    const { answers: rounds, votes, bids } = this.#manifest;
    const invited = (method: string) => (flow: Flow, input: unknown, invitation: object) =>
      this.#run(flow, { method, input, invitation });
    const methods = Object.fromEntries(
      Object.entries(this.#manifest.methods).map(([method, { durable }]) => {
        const proxy = methodProxy(this.#manifest, method, this.#invoke);
        const code = (flow: Flow, input: unknown) => this.#run(flow, { method, input });
        return [method, durable ? Object.assign(proxy, { [durableCode]: code }) : proxy];
      }),
    );
    // A language without undefined passes or abstains with null.
    const bid = async (...given: [Flow, unknown, object]) => (await invited('$bid')(...given)) ?? undefined;
    const answer = (name: string) => async (flow: Flow, input: unknown, round: object) =>
      (await this.#run(flow, { method: `$answers.${name}`, input, round })) ?? undefined;
    const answers = rounds && Object.fromEntries(rounds.map((name) => [name, answer(name)]));
    return {
      ...methods,
      ...invitedMethods({
        ...(answers && { answers }),
        ...(votes && { vote: invited('$vote') }),
        ...(bids && { bid }),
      }),
    };
  }

  get #mustMove(): boolean {
    return this.#worker === undefined || !this.#workers.has(this.#worker);
  }

  /**
   * Chooses the worker, and returns the fields that tell it about this agent. The worker keeps the state of an agent
   * without durable methods between calls, so that state is sent only after a move.
   */
  #place(): object {
    const { id: agent, state } = this.#context;
    const moves = this.#mustMove;
    // The last worker answers queries while it drains, because the agent stays here until its steps have ended.
    const draining = this.#isDurable && this.#worker?.isLost === false ? this.#worker : undefined;
    if (moves) this.#worker = this.#workers.pick(agent) ?? draining;
    return {
      agent,
      instance: this.#number,
      ...((moves || this.#isDurable) && { state: stateForClient(state as State) }),
    };
  }

  readonly #invoke: Invoke = async (message, signal, more) => {
    // The draining worker may still save state, so the agent moves only after its calls have ended.
    while (this.#mustMove && !this.#isDurable && this.#running.size > 0) await this.#running.ended();
    signal.throwIfAborted();
    const place = this.#place();
    if (this.#worker === undefined) throw new HostLost(false);
    const scope = this.#scope();
    const services = { ...scope.services, ...more };
    try {
      return await this.#running.add(
        this.#worker.invoke('kind', { ...message, ...place }, signal, { ...scope, services }),
      );
    } catch (error) {
      if (error instanceof HostLost || this.#running.size <= 1) this.#restoreLists(error);
      throw error;
    }
  };

  /** Rolls the lists back to the last save, because the worker has done the same with the state. */
  #restoreLists(error: unknown): void {
    for (const [name, length] of this.#unsaved) {
      if (length < 0) this.#context.fail(error);
      else this.#context.lists.get(name).truncate(length);
    }
    this.#unsaved.clear();
  }

  #run(flow: Flow, call: object): Promise<unknown> {
    const start = { name: this.#manifest.name, ...call, ...this.#place() };
    return forwardRun(flow, this.#worker, {
      of: 'kind',
      start,
      scope: () => this.#scope(flow.token),
      save: this.#context.save,
    });
  }

  #scope(token?: number): Scope {
    const { save, lists, alarms, streams } = this.#context;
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
    const changed = (name: string, before = this.#unsaved.get(name)) => {
      const list = lists.get(name);
      if (!this.#isDurable) this.#unsaved.set(name, before ?? list.length);
      return list;
    };
    const services = {
      save: async (state: never) => {
        this.#unsaved.clear();
        try {
          await save(state);
        } catch (error) {
          // Only a new instance knows what is stored.
          this.#context.fail(error);
          throw error;
        }
      },
      'list.push': (name: string, items: unknown[]) => changed(name).push(...items),
      'list.truncate': (name: string, length: number) => changed(name, -1).truncate(length),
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
