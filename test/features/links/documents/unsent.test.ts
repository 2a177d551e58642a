import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { below } from '../../../../src/crdt/documents/names.ts';
import { countUnsent } from '../../../../src/features/links/documents/unsent.ts';
import { writeCrewNotes, writeKept } from '../../../../src/protocols/documents/copies/notes.ts';
import { openChunkFile } from '../../../../src/storage/chunk-file.ts';
import { documentsName, writeSnapshot } from '../../../../src/storage/document-records.ts';

it("a document that only the crew's grant names is not unsent", async () => {
  const directory = await mkdtemp(join(tmpdir(), 'quorate-unsent-'));
  onTestFinished(() => rm(directory, { recursive: true }));
  const store = await openChunkFile(join(directory, documentsName));
  for (const name of ['orders/open', 'orders/paid/1', 'diary']) writeSnapshot(store, name, Uint8Array.of(0, 0), []);
  writeKept(store, { prefixes: [''], checkedThrough: 0 });
  writeCrewNotes(store, { ofCrew: [below('orders/')], ofHub: [below('orders/paid/')], withheld: [] });
  await store.flush();
  await store.close();
  expect(await countUnsent(directory, undefined)).toBe(2);
});
