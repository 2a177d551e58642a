import * as Y from 'yjs';
import { GuardedDocument } from './guarded-document.ts';
import { defaultMaxBytes } from './limits.ts';

/** Returns one update with the effect of all. Unlike `Y.mergeUpdates`, it drops the text that was deleted. */
export function wholeStateOf(updates: Iterable<Uint8Array>): Uint8Array {
  const doc = new Y.Doc();
  for (const update of updates) Y.applyUpdate(doc, update);
  return Y.encodeStateAsUpdate(doc);
}

/** Returns why an update from outside is not a whole document, or undefined if it is one. */
export function faultOfWholeState(update: Uint8Array, onError: (error: unknown) => void): string | undefined {
  const outcome = new GuardedDocument(new Y.Doc(), defaultMaxBytes, onError).apply(update, undefined);
  if (outcome.status === 'applied') return undefined;
  return outcome.status === 'waiting' ? 'it builds on changes that it lacks' : outcome.reason;
}
