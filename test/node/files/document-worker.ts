/** Appends numbers to a document in the directory of its argument, and prints each that is saved, until it is killed. */
import * as Y from 'yjs';
import { realClock } from '../../../src/base/runtime/clock.ts';
import { documentsIn } from '../../../src/node/files/document-file.ts';
import { DocumentStore } from '../../../src/protocols/documents/copies/document-store.ts';

const store = new DocumentStore({
  open: documentsIn(process.argv[2], console),
  clock: realClock,
  log: console.error,
  onError: console.error,
});
const copy = await store.open('plan', new Y.Doc());
const numbers = copy.doc.getArray('numbers');
for (;;) {
  numbers.push([numbers.length]);
  // Every other write is then a snapshot.
  copy.doc.getMap('map').set('ballast', 'x'.repeat(20_000));
  await copy.saved();
  console.log(numbers.length);
}
