/** What the visits of one document share: its changes, and whose each awareness id is. */
import { LRUCache } from 'lru-cache';
import { QuorateError, stopped } from '../../base/errors.ts';
import type { SharedDocument } from './documents.ts';
import type { ClientState, OwnState } from './frames.ts';
import type { Keeper } from './keeper.ts';
import { maxStates } from './limits.ts';
import type { LoadedDocument } from './loaded-document.ts';

/** A document that is open for clients. Their changes go straight to the copy, which checks them. */
export interface Hosted {
  readonly document: SharedDocument;
  readonly loaded: LoadedDocument;
  readonly generation: number;
  readonly host: Pick<ClientState, 'owner' | 'stamp'>;
  /** Undefined at a site, for a document that the hub keeps. */
  readonly keeper: Keeper | undefined;
  isDeleted(): boolean;
}

export interface Visitor {
  onUpdate(update: Uint8Array): void;
  onState(state: OwnState): void;
  onEnd(error: Error): void;
}

export const wasDeleted = (name: string): QuorateError =>
  new QuorateError('NOT_FOUND', `Document '${name}' was deleted. Open it with an empty Y.Doc.`, { reason: 'deleted' });

export class VisitorRoom {
  readonly hosted: Hosted;
  readonly visitors = new Set<Visitor>();
  /** The states that are shown. */
  readonly states = new Map<number, OwnState>();
  /** The subject of each id, or false for a member. It outlasts the state, so that an absent client keeps its id. */
  readonly #subjects = new LRUCache<number, string | false>({ maxSize: 4 * maxStates, sizeCalculation: () => 1 });

  constructor(hosted: Hosted) {
    const { document, loaded } = hosted;
    const { awareness } = document;
    this.hosted = hosted;
    awareness.setLocalState(null);
    for (const client of awareness.getStates().keys()) this.#note(client);
    awareness.on('update', (changed: Record<string, number[]>) => {
      for (const client of Object.values(changed).flat()) this.#note(client);
    });
    const onUpdate = loaded.copy.doc.on('update', (update) => {
      for (const visitor of this.visitors) visitor.onUpdate(update);
    });
    document.on('destroy', () => {
      loaded.copy.doc.off('update', onUpdate);
      for (const visitor of this.visitors) visitor.onEnd(hosted.isDeleted() ? wasDeleted(document.name) : stopped());
    });
  }

  isFreeFor(subject: string, client: number): boolean {
    return (this.#subjects.peek(client) ?? subject) === subject;
  }

  claim(subject: string | false, client: number): void {
    if (this.#subjects.get(client) === undefined) this.#subjects.set(client, subject);
  }

  #note(client: number): void {
    const { awareness } = this.hosted.document;
    const shown = awareness.getStates().get(client) ?? null;
    const state = { client, clock: awareness.meta.get(client)?.clock ?? 0, json: JSON.stringify(shown) };
    if (shown === null) this.states.delete(client);
    else {
      this.states.set(client, state);
      this.claim(shown['$subject'] ?? false, client);
    }
    for (const visitor of this.visitors) visitor.onState(state);
  }
}
