/**
 * Tracks the locks, claims and tasks that a node holds for control socket clients. Each is tied to the request that
 * acquired it. The node releases it when the client cancels that request or disconnects.
 */
import { once } from 'node:events';
import { QuorateError } from '../../base/errors.ts';
import type { Mesh } from '../../node/mesh.ts';

interface Held {
  readonly token: number;
  /** Aborts when the resource is lost. */
  readonly signal: AbortSignal;
}

interface Entry<Thing> {
  readonly thing: Thing;
  /** Ends the request that holds it. */
  readonly end: AbortController;
}

export class HeldByClients<Thing extends Held> {
  readonly #held = new Map<string, Entry<Thing>>();
  readonly #giveBack: (thing: Thing) => Promise<void>;

  /** `giveBack` must be idempotent: it is also called for resources that were already released or lost. */
  constructor(giveBack: (thing: Thing) => Promise<void>) {
    this.#giveBack = giveBack;
  }

  /** Yields `said` once, and ends when `takeOut` is called or `over` aborts. Throws if the resource is lost. */
  async *hold<Said>(mesh: Mesh, name: string, thing: Thing, said: Said, over: AbortSignal): AsyncGenerator<Said, void> {
    const key = keyOf(mesh, name, thing.token);
    const end = new AbortController();
    this.#held.set(key, { thing, end });
    try {
      yield said;
      const any = AbortSignal.any([over, end.signal, thing.signal]);
      if (!any.aborted) await once(any, 'abort');
      if (!over.aborted && !end.signal.aborted) throw thing.signal.reason;
    } finally {
      this.#held.delete(key);
      await this.#giveBack(thing);
    }
  }

  find(mesh: Mesh, name: string, token: number): Thing | undefined {
    return this.#held.get(keyOf(mesh, name, token))?.thing;
  }

  /** Returns a held resource. Throws `NOT_FOUND` if no client holds it. */
  get(mesh: Mesh, name: string, token: number): Thing {
    const found = this.find(mesh, name, token);
    if (found !== undefined) return found;
    throw new QuorateError('NOT_FOUND', `No client of this node holds '${name}' with token ${token}.`);
  }

  /** Works like `get`, but also ends the holding request. The caller must release the resource immediately. */
  takeOut(mesh: Mesh, name: string, token: number): Thing {
    const thing = this.get(mesh, name, token);
    const key = keyOf(mesh, name, token);
    this.#held.get(key)?.end.abort();
    this.#held.delete(key);
    return thing;
  }
}

const keyOf = ({ id }: Mesh, name: string, token: number): string => JSON.stringify([id, name, token]);
