/** `quorate/client-documents`: Yjs documents for a client. It is apart, so that other pages do not load Yjs. */

export type { ClientDocument } from './client/documents.ts';
export { openDocument } from './client/documents.ts';
export type { DocumentCounter, DocumentCounters } from './crdt/documents/counters/counter.ts';
