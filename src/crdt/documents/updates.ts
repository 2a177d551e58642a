/** Work on encoded updates (V1), without a document. Both functions trust their input. */
import * as Y from 'yjs';

export const merged = (updates: readonly Uint8Array[]): Uint8Array => Y.mergeUpdates([...updates]);

/** Leaves out of each update the insertions that the sender of `sent` has. */
export function withoutEcho(updates: readonly Uint8Array[], sent: Uint8Array): Uint8Array[] {
  const vector = Y.encodeStateVector(Y.parseUpdateMeta(sent).to);
  return updates.map((update) => Y.diffUpdate(update, vector));
}
