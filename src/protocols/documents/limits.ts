/** The limits of the protocol for documents, in bytes, counts and milliseconds. */
import type { Cap } from '../../base/reporting/caps.ts';
import { defaultMaxBytes } from '../../crdt/documents/limits.ts';

export const documentsProtocol = '/quorate/documents/1';
export const meetingsProtocol = '/quorate/meetings/1';

/**
 * The name of a document.
 * @limit Documents
 */
export const maxNameBytes = 256;
/**
 * The list of documents that one node holds: about 20,000 names of 20 bytes. Closed documents under a kept prefix do not
 * count. When it is full, closed durable ones are evicted. If the others fill it, `open` rejects with `LIMIT_EXCEEDED`.
 * @limit Documents
 */
export const maxAnnouncedBytes = 1024 * 1024;
export const documentListCap: Cap = {
  what: 'the names of documents that are open or not durable',
  most: maxAnnouncedBytes,
  unit: 'bytes',
  advice:
    'Open documents with durable: true and close them, so that the node can evict them while it reaches the validators. Drop those that you no longer need with documents.forget.',
};
/**
 * Documents that one node keeps by prefix. Further ones are not fetched, and `open` rejects with `LIMIT_EXCEEDED`.
 * @limit Documents
 */
export const maxKeptDocuments = 200_000;
export const keptDocumentsCap: Cap = {
  what: 'the documents that this node keeps',
  most: maxKeptDocuments,
  advice: 'Delete documents, or keep a longer prefix.',
};
/**
 * Prefixes that one node keeps. Another `keep` throws `LIMIT_EXCEEDED`.
 * @limit Documents
 */
export const maxKeptPrefixes = 100;
/** Only a state vector is larger than a piece. This one has 100,000 clients. */
export const maxFrameBytes = 1024 * 1024;
/** A larger answer goes in pieces of this size, and a larger update is fetched as an answer. */
export const pieceBytes = 64 * 1024;
/** Twice a document, because deleted content may be sent before it is collected. */
export const maxStep2Bytes = 2 * defaultMaxBytes;
/** What may wait for a slow peer, beyond its channel's buffer or behind an answer. It then has to ask again. */
export const maxBacklogBytes = 256 * 1024;
/** The holders that one node names to another, and the closed copies that an opening node fetches itself. */
export const maxNamedHolders = 8;

/**
 * An awareness state, as JSON. A larger one is not shared, and the node logs an error.
 * @limit Documents
 */
export const maxStateBytes = 32 * 1024;
export const maxStateDepth = 32;
/** The awareness states of one document. */
export const maxStates = 4_096;
export const maxStatesBytes = 4 * 1024 * 1024;
/** As in y-protocols. */
export const stateLifeMs = 30_000;
