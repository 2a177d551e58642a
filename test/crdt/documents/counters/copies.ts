/** Copies of a document with counters, without a mesh. */
import * as Y from 'yjs';
import { countersOf } from '../../../../src/crdt/documents/counters/counters.ts';
import { rootName } from '../../../../src/crdt/documents/counters/totals.ts';
import type { CounterWriter } from '../../../../src/crdt/documents/counters/writer.ts';
import { newDoc } from '../edits.ts';

let lastClient = 0;

export type Copy = ReturnType<typeof open>;

/** Returns a `Y.Doc` with a new client id, and with the content of the others. */
export function open(writer: CounterWriter, ...from: readonly Y.Doc[]) {
  const doc = newDoc(++lastClient);
  for (const other of from) send(other, doc);
  return Object.assign(
    doc,
    countersOf(doc, () => writer),
  );
}

export const send = (from: Y.Doc, to: Y.Doc): void =>
  Y.applyUpdate(to, Y.encodeStateAsUpdate(from, Y.encodeStateVector(to)));

export const valuesOf = (copy: Copy): Record<string, number> =>
  Object.fromEntries(copy.listCounters().map(({ name, value }) => [name, value]));

export const structsOf = (doc: Y.Doc): number => [...doc.store.clients.values()].flat().length;

/** The live data of the counters, without the tombstones of Yjs. */
export const liveBytesOf = (doc: Y.Doc): number => JSON.stringify(doc.getArray(rootName).toJSON()).length;
