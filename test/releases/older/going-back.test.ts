/** A node is rolled back to bfe389bf. */
import { expect, test } from 'vitest';
import * as Y from 'yjs';
import { realClock } from '../../../src/base/runtime/clock.ts';
import { documentsIn } from '../../../src/node/files/document-file.ts';
import { DocumentStore } from '../../../src/protocols/documents/copies/document-store.ts';
import { group, testRefusalOfSwitch } from '../going-back.ts';

testRefusalOfSwitch('bfe389bf');

test('bfe389bf runs in a directory with shared documents, and leaves them whole', async () => {
  await using site = await group('bfe389bf', 1);
  const fail = (why: unknown) => expect.unreachable(String(why));
  const append = async (words: string): Promise<string> => {
    const open = documentsIn(site.dataDirOf(0), { error: fail });
    const store = new DocumentStore({ open, clock: realClock, log: fail, onError: fail });
    const text = (await store.open('plan', new Y.Doc())).doc.getText();
    text.insert(text.length, words);
    await store.close();
    return text.toString();
  };
  await append('before');
  const old = site.start(0, site.from);
  expect(await old.call('count', 1)).toBe(1);
  await old.kill();
  expect(await append(' and after')).toBe('before and after');
});
