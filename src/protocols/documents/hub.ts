/** What documents need from the links of a site. The hub's validators keep the documents that reach them. */
import type { Names } from '../../crdt/documents/names.ts';
import type { OrderingOptions } from '../store/options.ts';
import type { HeldDocuments } from './closed/held-documents.ts';
import type { Change } from './copies/document-copy.ts';
import type { DocumentStore } from './copies/document-store.ts';
import type { Visitors } from './visitors.ts';

/** What the site's side of the link gets. */
export interface SiteCopies {
  readonly held: HeldDocuments;
  readonly store: Pick<DocumentStore, 'noteGeneration' | 'readCrewNotes' | 'writeCrewNotes'>;
  readonly visitors: Pick<Visitors, 'charge'>;
  /** Returns what the application keeps. */
  kept(): readonly Names[];
  /** Like `kept`, and also for what the last process kept, until that lapses. */
  keeps(name: string): boolean;
  /** False for a document of the site's own agents. Any other crosses the link if it is kept and granted. */
  mayCross(name: string): boolean;
}

export interface Hub {
  /** Exchanges the changes of a document over the links that are up. It rejects only for a refusal. */
  exchange(name: string): Promise<void>;
  /** Resolves when the hub has all changes so far. It waits for the link, and rejects for a refusal. */
  handIn(name: string, signal: AbortSignal): Promise<void>;
  /** Resolves when all documents are level or refused, or the links are down. */
  catchUp(signal: AbortSignal): Promise<void>;
  /** Deletes a document everywhere. Resolves with whether the hub had it. */
  delete(name: string, options: OrderingOptions): Promise<boolean>;
  /** Deletes a document that is a user's alone, as far as the links and the grants allow. */
  erase(name: string, user: string, options: OrderingOptions): Promise<void>;
  onUpdate(change: Change): void;
  onRemoved(key: string): void;
  /** This node has learnt that a document was deleted. */
  onDeletion(name: string): void;
  /** The application keeps other documents now. */
  onKept(): void;
  /** A document that is not kept is being opened or saved. Throws if it needs validators, and those would be the hub's. */
  onUnkept(name: string, durable: boolean): void;
  /** Says which edits do not cross a link although it is up, and why. */
  problems(): Iterable<string>;
  stop(): void;
}

export type ConnectHub = (copies: SiteCopies) => Hub;
