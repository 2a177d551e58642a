/** Shared documents: Yjs documents that agents, devices and pages edit together. */
import type { Awareness } from 'y-protocols/awareness';
import type { Doc } from 'yjs';
import type { NodeId } from '../../base/identity/node-id.ts';
import type { DocumentCounters } from '../../crdt/documents/counters/counter.ts';
import type { OrderingOptions } from '../store/options.ts';

/**
 * A `Y.Doc` that the mesh stores and shares. Yjs' own `isSynced`, `whenSynced` and `sync` event say whether it has
 * caught up with the holders that this node can reach.
 *
 * @remarks
 * It is made with your application's own Yjs. Subdocuments are not synced, so open each as a document of its own.
 * Insert whole characters: Yjs turns half an emoji into U+FFFD for everyone but the writer. While a document cannot be
 * saved or shared, `mesh.health()` and `quorate doctor` have the finding `documents`.
 */
export interface SharedDocument extends Doc, DocumentCounters, AsyncDisposable {
  readonly name: string;
  /**
   * Who has the document open, and what they show of themselves, such as a cursor. It is not stored.
   * A state disappears when its node closes the document or is lost.
   */
  readonly awareness: Awareness;
  /**
   * Resolves when all changes so far are on this node's disk, if it has one. Rejects with `DATA_DIR_UNUSABLE`, with
   * `PAYLOAD_TOO_LARGE` if an edit made the document too large, or with `STOPPED` once it is closed or deleted.
   * For a durable document it also waits for the validators; without `durable: true`, only while they can be reached.
   * At a site, it waits for the hub only with `durable: true`. If you do not call it, changes are written within about
   * 100 ms.
   */
  saved(options?: DocumentSaveOptions): Promise<void>;
  /**
   * Resolves when this node and the holders to which it is linked have each other's changes so far. At a site, that
   * includes the hub and the neighbours. Offline, it resolves at once. Rejects with `TIMED_OUT`, or with `PAYLOAD_TOO_LARGE`, `CONFLICT` or
   * the hub's error if changes were refused.
   */
  synced(options?: DocumentSyncOptions): Promise<void>;
  /**
   * Saves and sends the last changes, and destroys this `Y.Doc`. The node keeps its copy. Rejects if saving fails.
   * Idempotent. `destroy()` does the same without waiting.
   * `mesh.stop()` closes all documents. A later edit is not kept, and the node logs a warning.
   */
  close(): Promise<void>;
}

export interface OpenDocumentOptions {
  /**
   * Has the validators keep the document, and makes `open`, `saved`, `synced` and `close` reject when they cannot.
   * Without it, they still keep a document that they have already, or whose name is an agent's id or below it.
   *
   * @remarks
   * A document with content stays durable until it is deleted. One that a client opens is durable too. If its name lies
   * below several agents, it belongs to the nearest. A document that comes straight from 0.1.0 belongs to none.
   *
   * With this option, the errors are `NO_QUORUM` or `UNKNOWN_OUTCOME` without a quorum, and `LIMIT_EXCEEDED` if the
   * storage is full. Without it, nodes continue with their own copies, which may be behind, and hand in their edits
   * later, even after a restart. An agent's empty document then has `isSynced` false.
   *
   * For a document that a site keeps, the validators are the hub's. The calls then wait for the link for 30 s. If
   * only the crew's grant names the document, they reject with `NOT_PERMITTED` at once.
   */
  readonly durable?: boolean | undefined;
  /**
   * How long to wait for holders that send nothing, in milliseconds. The document then opens with `isSynced` false.
   * Default 10,000.
   */
  readonly waitMs?: number | undefined;
  readonly signal?: AbortSignal | undefined;
}

export interface DocumentSyncOptions {
  /** Default 30,000. */
  readonly timeoutMs?: number | undefined;
  readonly signal?: AbortSignal | undefined;
}

export interface DocumentSaveOptions extends DocumentSyncOptions {
  /**
   * Also waits until the validators have the changes, and has them keep the document. For a document that a site keeps,
   * those are the hub's, and it waits for the link. It then rejects with `TIMED_OUT`, with `NOT_PERMITTED` if the grant
   * lacks `write`, and with `LIMIT_EXCEEDED` or `PAYLOAD_TOO_LARGE` beyond the grant's limits. The changes stay on this
   * disk in any case, and are sent again. Default: as in `open`.
   */
  readonly durable?: boolean | undefined;
}

export interface KeepDocumentsOptions {
  /** The start of the names. `''` is all. */
  readonly prefix: string;
}

export interface KeptDocuments extends Disposable {
  readonly prefix: string;
  /**
   * Resolves when this node has exchanged all changes with the holders, the validators, the hub and the neighbours that
   * it can reach. Offline, it resolves as soon as it has found that out. Health names the documents that were refused.
   * Rejects with `TIMED_OUT`.
   */
  synced(options?: DocumentSyncOptions): Promise<void>;
  /** Fetches no further documents, and lets none cross a link. The copies stay until `forget`. Idempotent. */
  stop(): void;
}

export interface DocumentInfo {
  readonly name: string;
  /** Undefined if this node has no copy. */
  readonly here: 'open' | 'stored' | undefined;
  /** The live nodes that have a copy or keep the name, including this one. */
  readonly holders: readonly NodeId[];
}

/** Why documents cannot be saved or shared now, and why awareness states cannot be shared. For `mesh.health()`. */
export interface DocumentProblems {
  readonly content: readonly string[];
  /** Why copies are not merged with another holder's, the validators' or the hub's. They stay as they are. */
  readonly closed: readonly string[];
  readonly awareness: readonly string[];
}

export interface VisitOptions {
  /** Who the client is. Its awareness state gets this as `$subject`. */
  readonly subject: string;
  /** That of an earlier visit. If the document was deleted since, the visit is refused with `NOT_FOUND`. */
  readonly generation?: number | undefined;
  /** Ends the visit. */
  readonly signal?: AbortSignal | undefined;
}

export interface DocumentNews {
  /** Whether `update` is the answer to `follow`. */
  readonly isAnswer: boolean;
  readonly update?: Uint8Array;
  readonly awareness?: Uint8Array;
}

/** A document as bytes of Yjs (V1) and y-protocols, for a client that is not trusted. */
export interface DocumentVisit extends Disposable {
  /** Rises with each deletion. */
  readonly generation: number;
  /** Returns the state vector. */
  vector(): Uint8Array;
  /** Makes `next` give what a copy with this state vector lacks, and each later change. */
  follow(vector?: Uint8Array): void;
  /** Resolves with all that is unread, for one caller at a time. Rejects when the visit or the document has ended. */
  next(): Promise<DocumentNews>;
  /** Applies an update, or throws `INVALID_ARGUMENT`, `PAYLOAD_TOO_LARGE`, `RATE_LIMITED` or, for a gap, `CONFLICT`. */
  edit(update: Uint8Array): void;
  /** Shows the client's own state until the visit ends, and ignores others. `admit` may throw to refuse it. */
  present(awareness: Uint8Array, admit?: () => void): void;
  /** Resolves when the validators have all changes so far. For a document that a site keeps: when its disk has them. */
  saved(): Promise<void>;
}

/**
 * Every member of the mesh may read and write every document. A malicious member can also make copies differ.
 *
 * @remarks
 * A node that has opened a document is a *holder* until it calls `forget`. All members see the names, but only holders
 * get the content, and the validators that of a durable document. Copies lie in the data directory, or in memory if
 * there is none. Holders that can reach each other merge their copies, also closed ones. One that does not `keep` a
 * document gets the later edits of a node when that closes it.
 *
 * Closed durable documents are a cache. A node whose list is full, at about 20,000 names, forgets those that it
 * has used least recently, once the validators have all their edits.
 */
export interface Documents {
  /**
   * Opens a document, which is empty if it is new. It has this node's stored copy, merged with those of the holders
   * that can be reached. Each call returns a `Y.Doc` of its own. A name is any text of 1 to 256 bytes.
   *
   * Rejects with `INVALID_ARGUMENT`, `LIMIT_EXCEEDED`, `DATA_DIR_UNUSABLE` or `STOPPED`.
   *
   * @remarks
   * Offline, it resolves at once. A site that is still trying its link waits a second, or `waitMs` if it has no copy.
   * Names are case-sensitive, and must not end with `\0generation ` and a number. Each `Y.Doc` has its own cursor and
   * undo history, and takes the memory of one more copy. A durable document takes another while it is open.
   *
   * To fill an empty document only once, hold a lock, and call `synced()` before and after.
   *
   * @example
   * await using plan = await mesh.documents.open('plan');
   * plan.getText('body').insert(0, 'Ship on Friday');
   */
  open(name: string, options?: OpenDocumentOptions): Promise<SharedDocument>;
  /**
   * Makes this node a holder of all documents with a prefix, without opening them. It fetches them from other holders
   * and the validators, follows their changes, and passes them on to each holder that it meets. At a site, it also
   * exchanges them with the hub and the neighbours, as far as the `documents` of its own grant and of its crew's allow.
   * Call it at each start.
   *
   * Throws `INVALID_ARGUMENT`, `LIMIT_EXCEEDED` or `STOPPED`.
   *
   * @remarks
   * Kept documents are never evicted, and one that you `forget` comes back. Two nodes that keep the same prefix pay only
   * for the documents that differ when they meet.
   *
   * The documents of a site's own agents stay at the site. Those of a linked cluster do too.
   *
   * @example
   * mesh.documents.keep({ prefix: 'surveys/' });
   */
  keep(options: KeepDocumentsOptions): KeptDocuments;
  /**
   * For a transport of your own, such as `serveClients` is. All visits of a name share one open, durable document.
   * It checks no grant.
   */
  visit(name: string, options: VisitOptions): Promise<DocumentVisit>;
  /**
   * Returns the documents that this node or another live node holds, sorted by name. It leaves out the closed ones that
   * only other nodes have, if those `keep` them.
   */
  list(): Promise<readonly DocumentInfo[]>;
  /**
   * Deletes this node's copy, with the changes that no other node has yet. Other nodes keep theirs. Resolves with
   * whether there was one. Rejects with `CONFLICT` while the document is open here.
   */
  forget(name: string): Promise<boolean>;
  /**
   * Deletes a document everywhere, and closes it where it is open. A node that is away drops its copy when it returns.
   * Resolves with whether the validators or a live node had it. Rejects with `NO_QUORUM`.
   *
   * @remarks
   * The name can be used again, and begins empty. A node that has not heard of the deletion can still read its copy,
   * but its edits are lost. With `durable: true`, such an edit is never confirmed. Earlier backups keep the text, and
   * so does a file `documents.damaged`.
   *
   * A site deletes a document that it keeps at the hub. That needs `manage` in its grant, and its link. If only
   * its crew's grant names the document, it needs `manage` there, and the neighbours pass the deletion on. A copy that the
   * hub has all the same comes back through a site that may read it.
   */
  delete(name: string, options?: OrderingOptions): Promise<boolean>;
}
