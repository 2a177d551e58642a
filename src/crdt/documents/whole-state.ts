import * as Y from 'yjs';

/** Returns one update with the effect of all. Unlike `Y.mergeUpdates`, it drops the text that was deleted. */
export function wholeStateOf(updates: Iterable<Uint8Array>): Uint8Array {
  const doc = new Y.Doc();
  for (const update of updates) Y.applyUpdate(doc, update);
  return Y.encodeStateAsUpdate(doc);
}
