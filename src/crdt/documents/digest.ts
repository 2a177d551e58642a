import { hash } from 'node:crypto';
import * as Y from 'yjs';
import { tagOf } from './comparison.ts';

/**
 * Returns a tag that is the same for two copies exactly if they have the same changes. A deletion does not move the
 * state vector, so the deleted ranges count too. It takes time for each part of the document, and none for its text.
 */
export function digestOf(name: string, doc: Y.Doc): number {
  const { sv: clocks, ds: deleted } = Y.snapshot(doc);
  const writers = [...clocks].sort(([one], [other]) => one - other);
  const state = writers.map(([client, clock]) => [
    client,
    clock,
    deleted.clients.get(client)?.map(({ clock: from, len }) => [from, len]),
  ]);
  return tagOf(name, hash('sha256', JSON.stringify(state), 'hex'));
}
