/**
 * A document in memory. It passes each change that is new to the copy, and each new awareness state, to all handles
 * and peers but the one that it came from.
 */
import * as Y from 'yjs';
import type { Logger } from '../../base/reporting/log.ts';
import { every, steadyNow } from '../../base/runtime/clock.ts';
import type { Runtime } from '../../base/runtime/runtime.ts';
import type { DocumentCopy } from './copies/document-copy.ts';
import type { DocumentStore } from './copies/document-store.ts';
import type { ClientState } from './frames.ts';
import { Handle } from './handle.ts';
import type { Holders } from './holders.ts';
import { nameIn } from './keys.ts';
import { Presence } from './presence.ts';

/** Just before the timer of y-protocols would. That timer is real, and so too slow for a simulation. */
const renewMs = 14_000;

export interface LoadedDocumentParts extends Runtime {
  readonly store: DocumentStore;
  readonly holders: Holders;
  readonly logger: Logger;
}

/** Passes changes on to the peers. `origin` is a handle, or what a peer's change was applied with. */
export interface Broadcaster {
  update(update: Uint8Array, origin: unknown): void;
  state(state: ClientState, origin: unknown): void;
}

export class LoadedDocument {
  readonly copy: DocumentCopy;
  readonly presence = new Presence();
  readonly handles = new Set<Handle>();
  readonly #parts: LoadedDocumentParts;
  readonly #broadcaster: Broadcaster;
  /** The clients that the handles show. */
  readonly #shown = new Set<number>();
  readonly #stopRenewing: () => void;

  static async load(name: string, parts: LoadedDocumentParts, broadcaster: Broadcaster): Promise<LoadedDocument> {
    return new LoadedDocument(await parts.store.open(name, new Y.Doc()), parts, broadcaster);
  }

  private constructor(copy: DocumentCopy, parts: LoadedDocumentParts, broadcaster: Broadcaster) {
    this.copy = copy;
    this.#parts = parts;
    this.#broadcaster = broadcaster;
    copy.doc.on('update', (update, origin) => {
      broadcaster.update(update, origin);
      for (const handle of this.handles) if (handle !== origin) handle.receive(update);
    });
    this.#stopRenewing = every(parts.clock, renewMs, () => {
      for (const handle of this.handles) handle.renewState();
      for (const state of this.presence.expire(steadyNow(parts.clock))) this.#show(state, false);
    });
  }

  /** Adds a handle. This node must have announced the document as open, with `stamp`. */
  attach(stamp: number): Handle {
    const { clock, rng, logger, holders, onError } = this.#parts;
    const handle: Handle = new Handle({
      name: nameIn(this.copy.name),
      client: new DataView(rng.bytes(4).slice().buffer).getUint32(0),
      copy: this.copy,
      clock,
      logger,
      onState: (state) => this.spread({ ...state, owner: holders.self, stamp }, handle, true),
      onError: (error) => onError(error, `listener of document '${nameIn(this.copy.name)}'`),
    });
    this.handles.add(handle);
    for (const state of this.presence.all()) if (this.#shown.has(state.client)) handle.show(state, true);
    return handle;
  }

  takeState(state: ClientState, origin: unknown): void {
    if (state.owner !== this.#parts.holders.self) this.spread(state, origin, false);
  }

  /** Shows the clients whose nodes have come, and hides those whose nodes have gone. */
  onHolders(): void {
    for (const state of [...this.presence.all()]) {
      const isThere = this.#isThere(state);
      if (isThere !== this.#shown.has(state.client)) this.#show(state, isThere);
    }
  }

  /** Rejects if the last changes cannot be saved yet. */
  unload(): Promise<void> {
    this.#stopRenewing();
    return this.copy.close();
  }

  spread(state: ClientState, origin: unknown, isOwn: boolean): void {
    if (!this.presence.take(state, steadyNow(this.#parts.clock), isOwn)) return;
    this.#broadcaster.state(state, origin);
    this.#show(state, this.#isThere(state));
  }

  /** A client is gone when its node has died, restarted or closed the document: then the stamp is another. */
  #isThere({ owner, stamp, json }: ClientState): boolean {
    return json !== 'null' && this.#parts.holders.stampOf(this.copy.name, owner) === stamp;
  }

  #show(state: ClientState, isShown: boolean): void {
    if (isShown) this.#shown.add(state.client);
    else if (!this.#shown.delete(state.client)) return;
    for (const handle of [...this.handles]) handle.show(state, isShown);
  }
}
