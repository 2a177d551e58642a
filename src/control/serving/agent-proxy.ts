/** Forwards calls to serving clients: those of a registered agent, and those of a kind's queries. */

import { setTimeout } from 'node:timers/promises';
import { ignoring, warnUnless, whenSettled } from '../../base/catching.ts';
import { copies } from '../../base/copies.ts';
import { isQuorateError } from '../../base/errors.ts';
import { HostLost } from '../../base/forwarding.ts';
import type { Services } from '../../base/served-calls.ts';
import type { Mesh } from '../../node/mesh.ts';
import type { Manifest } from './manifests.ts';
import type { Undefine, Workers } from './pool.ts';
import type {} from './worker.ts';

interface CallContext {
  readonly signal: AbortSignal;
  readonly subject?: string | undefined;
}
export type Invoke = (message: object, signal: AbortSignal, services: Services) => Promise<unknown>;

/** A standby node checks its own copy of the registry at this interval, to see whether the agent's id is free. */
const standByMs = 100;

export function methodProxy({ type: of, name, methods }: Manifest<'agent' | 'kind'>, method: string, invoke: Invoke) {
  return (input: unknown, { signal, subject }: CallContext): unknown => {
    const message = { type: 'call', of, name, method, input, subject };
    return methods[method]?.streams ? streamed(message, signal, invoke) : invoke(message, signal, {});
  };
}

/** Yields the client's items. Each is acknowledged only when the reader has room, which gives backpressure. */
async function* streamed(message: object, signal: AbortSignal, invoke: Invoke): AsyncGenerator<unknown, void> {
  const { readable, writable } = new TransformStream();
  const [writer, left] = [writable.getWriter(), new AbortController()];
  const item = (value: unknown) => writer.write(value).catch(ignoring(() => left.signal.aborted));
  const ended = invoke(message, AbortSignal.any([signal, left.signal]), { item });
  void whenSettled(ended.finally(() => writer.close()));
  try {
    yield* readable.values({ preventCancel: true });
    await ended;
  } finally {
    left.abort();
    await readable.cancel();
    await whenSettled(ended);
  }
}

export const describedMethods = (methods: Manifest<'agent'>['methods']) =>
  Object.fromEntries(Object.entries(methods).map(([name, { streams: _, durable: __, ...rest }]) => [name, rest]));

class Running {
  readonly #calls = new Set<Promise<void>>();

  get size(): number {
    return this.#calls.size;
  }

  add(call: Promise<unknown>): Promise<unknown> {
    const over: Promise<void> = whenSettled(call).then(() => void this.#calls.delete(over));
    this.#calls.add(over);
    return call;
  }

  async ended(): Promise<void> {
    await Promise.all(this.#calls);
  }
}

/** Registers the client's agent. If another node holds the id, this node stands by until the id is free. */
export async function defineAgent(mesh: Mesh, manifest: Manifest<'agent'>, workers: Workers): Promise<Undefine> {
  const { type, name, methods, concurrency, ...rest } = manifest;
  const running = new Running();
  const invoke: Invoke = async (message, signal, services) => {
    const worker = workers.pick();
    if (worker === undefined) throw new HostLost(false);
    return running.add(worker.invoke(type, message, signal, { services }));
  };
  const proxies = Object.fromEntries(Object.keys(methods).map((one) => [one, methodProxy(manifest, one, invoke)]));
  const described = describedMethods(methods);
  const metadata = { capabilities: [], ...(described[''] ?? { methods: described }), ...rest };
  const holder = () => mesh.registry.query({ id: name })[0]?.node;
  const isElsewhere = (error: unknown): boolean => isQuorateError(error, 'ALREADY_REGISTERED') && holder() !== mesh.id;
  const register = () => mesh.registry.register(name, proxies[''] ?? proxies, metadata).catch(ignoring(isElsewhere));
  let registration = await register();
  let count = 1;
  let isSized = concurrency !== undefined;
  const resize = (): void => {
    // Until there is a reason, the limits that the node's own program has set stay.
    isSized ||= count > 1;
    const limits = { ...(concurrency && { concurrency }), [copies]: count };
    if (isSized && registration?.active) mesh.setAgentLimits(name, limits);
  };
  workers.watchCopies((now) => {
    count = now;
    resize();
  });
  const over = new AbortController();
  const standBy = async (): Promise<void> => {
    for (;;) {
      await setTimeout(standByMs, undefined, { signal: over.signal, ref: false });
      if (registration?.active || holder() !== undefined) continue;
      registration = await register();
      resize();
    }
  };
  const standing = standBy().catch(warnUnless(`registering '${name}' for a client`, 'ABORT_ERR', 'STOPPED'));
  return async () => {
    over.abort();
    // Unregistering would abort the calls, also those whose replies are just being passed on.
    await Promise.all([standing, running.ended()]);
    await setTimeout(0);
    if (registration?.active) await registration.unregister();
  };
}
