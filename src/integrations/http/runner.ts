/** Runs the operations of admitted requests, for HTTP and for WebSocket. */
import { ofAgents } from '../../base/access/grant.ts';
import { ignorePromise } from '../../base/catching.ts';
import { stopped } from '../../base/errors.ts';
import { untilAborted } from '../../base/runtime/waiting.ts';
import { type Facts, gatherFacts } from '../../control/facts.ts';
import { writeValue, writeWithHints } from '../../control/json-form.ts';
import type { Fields, Input, Operation, OperationContext } from '../../control/operation.ts';
import type { Mesh, Principal } from '../../index.ts';
import { IdempotencyKeys, type KeyedRequest, type KeySettings } from './idempotency.ts';
import { type Problem, problemForClients, problemOf } from './problems.ts';
import type { Replies } from './replies.ts';
import { withFields } from './routes.ts';

interface Admitted {
  readonly operation: Operation;
  readonly input: Input<Fields>;
  readonly client: Principal | undefined;
  /** With a key, the request runs at most once in the mesh. */
  readonly key: string | undefined;
  readonly signal: AbortSignal;
  /** Whether the client reads hints. An answer under a key has none, since another client may repeat the request. */
  readonly hints?: boolean | undefined;
  readonly onReplay?: () => void;
}

export const problemFor = (client: Principal | undefined, operation: Operation | undefined, error: unknown): Problem =>
  (client ? problemForClients : problemOf)(error, (text) => withFields(text, operation ?? { input: {} }));

const writerFor = ({ hints, key }: Admitted) => (hints && key === undefined ? writeWithHints : writeValue);
const jsonOf = (request: Admitted, answer: unknown): string | undefined =>
  answer === undefined ? undefined : writerFor(request)(answer);

/** The context is a class, because an object literal with a getter is slow to create. */
class Context implements OperationContext {
  readonly signal: AbortSignal;
  readonly client: Principal | undefined;
  readonly #gather: () => Facts;

  constructor(signal: AbortSignal, client: Principal | undefined, gather: () => Facts) {
    this.signal = signal;
    this.client = client;
    this.#gather = gather;
  }

  get facts(): Facts {
    return this.#gather();
  }
}

export class Runner {
  readonly #mesh: Mesh;
  readonly #settings: KeySettings;
  /** The idempotency keys, by the home that keeps them. Those of this node's zone are under undefined. */
  readonly #keys = new Map<string | undefined, IdempotencyKeys>();
  #facts: Facts | undefined;
  /** Gathering begins with the first operation that asks, as most handlers never need it. */
  readonly #gather = (): Facts => {
    this.#facts ??= gatherFacts(this.#mesh, {});
    return this.#facts;
  };

  constructor(mesh: Mesh, settings: KeySettings) {
    this.#mesh = mesh;
    this.#settings = settings;
  }

  replies(request: Admitted): Replies {
    const { operation, input, client, key, onReplay } = request;
    const run = (given: Input<Fields>): Replies => this.#run(request, given);
    if (key === undefined) return run(input);
    const [need] = typeof operation.access === 'object' ? operation.access.needs(input) : [];
    const agent = need?.resource === 'agents' && need.verb === 'call' ? need.name : undefined;
    // A reader could otherwise store a copy of the agent with each request.
    if (client && agent && this.#mesh.access.gate.onlyQueries(client, agent)) return run(input);
    const describe = (error: unknown): Problem => problemFor(client, operation, error);
    return this.#once({ key, subject: client?.subject, agent, operation, input, run, describe, onReplay }, client);
  }

  /** Resolves with the JSON of a single reply. Calls come this way, so it avoids the generators where it can. */
  async reply(request: Admitted): Promise<string | undefined> {
    const { operation, input, client, key, signal } = request;
    if (key !== undefined) return (await Array.fromAsync(this.replies(request)))[0]?.json;
    return jsonOf(
      request,
      await untilAborted(this.#start(operation, input, signal, client) as Promise<unknown>, signal),
    );
  }

  #start(
    operation: Operation,
    input: Input<Fields>,
    signal: AbortSignal,
    client: Principal | undefined,
  ): ReturnType<Operation['run']> {
    signal.throwIfAborted();
    return operation.run(this.#mesh, input, new Context(signal, client, this.#gather));
  }

  async *#run(request: Admitted, input: Input<Fields>): Replies {
    const { operation, client, signal } = request;
    const answers = this.#start(operation, input, signal, client);
    // An operation that ignores its signal must not keep the request open.
    if (answers instanceof Promise) {
      yield { json: jsonOf(request, await untilAborted(answers, signal)) };
      return;
    }
    try {
      for (;;) {
        const { done, value } = await untilAborted(answers.next(), signal);
        if (done) break;
        yield { json: writerFor(request)(value), offset: operation.resume?.offsetOf(value) };
      }
    } finally {
      ignorePromise(answers.return());
    }
    // Loops end quietly when they are aborted or the mesh stops. A client must not take that for their end.
    signal.throwIfAborted();
    if (operation.isReading && this.#mesh.status().state !== 'running') throw stopped();
  }

  async *#once(request: KeyedRequest, client: Principal | undefined): Replies {
    yield* this.#keysIn(await this.#homeOf(request, client)).once(request);
  }

  #keysIn(home: string | undefined): IdempotencyKeys {
    const known = this.#keys.get(home);
    if (known !== undefined) return known;
    const mesh = this.#mesh;
    const group = home ? mesh.homes.at(home) : undefined;
    // A link carries calls, but no writes to the maps of its site.
    const keys = group?.isLinked
      ? this.#keysIn('')
      : new IdempotencyKeys(mesh, (group ?? mesh).coordination, home ?? mesh.status().zone, this.#settings);
    this.#keys.set(home, keys);
    return keys;
  }

  /** A key is kept with what its request changes. So it needs no link to the root, and its answer stays in that home. */
  async #homeOf(
    { operation: { access }, input }: KeyedRequest,
    client: Principal | undefined,
  ): Promise<string | undefined> {
    if (input['scope'] === 'home' || input['scope'] === 'zone') {
      const { mode, home, zone } = this.#mesh.status();
      return input['scope'] === 'home' && mode !== 'local' && home !== zone ? home : undefined;
    }
    if (client?.home !== undefined) return client.home;
    const [need] = typeof access === 'object' ? access.needs(input) : [];
    if (input['inHome'] === true && this.#mesh.status().mode !== 'local') return need?.name?.split('/')[1] ?? '';
    if (!need?.name || !ofAgents.includes(need.resource)) return '';
    // A repeat must find the same home, so an unused `spread` key gets one now.
    return this.#mesh.homes.of(need.name, { settle: true });
  }
}
