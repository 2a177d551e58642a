/** The layout of the data directory did not change with formats 6 to 9. So a release itself must know when it cannot go on. */
import { expect, test } from 'vitest';
import * as Y from 'yjs';
import { realClock } from '../../src/base/runtime/clock.ts';
import { documentsIn } from '../../src/node/files/document-file.ts';
import { DocumentStore } from '../../src/protocols/documents/copies/document-store.ts';
import { hosts } from './hosts.ts';
import { lastRelease, type Release, releasedPackage } from './releases.ts';

async function group(release: Release, size: number) {
  const from = await releasedPackage(release);
  const site = await hosts(size);
  const coordination = { validators: await site.ids() };
  const start = (host: number, version?: string) =>
    site.start(host, version, { dataDir: site.dataDirOf(host), coordination });
  return { ...site, from, start };
}

test('a validator can go back to the last release until its group has switched', async () => {
  await using site = await group(lastRelease, 2);
  const [old, upgraded] = [site.start(0, site.from), site.start(1)];
  await upgraded.call('count', 130);
  await upgraded.kill();
  expect(await site.start(1, site.from).call('count', 130)).toBe(260);
  expect(await old.call('count', 0)).toBe(260);
});

test.each([
  ['bfe389bf', 'in the log', 3],
  ['bfe389bf', 'before the checkpoint', 130],
  [lastRelease, 'in the log', 3],
  [lastRelease, 'before the checkpoint', 130],
] as const)('%s refuses a validator whose switch is %s, and harms nothing', async (release, _, times) => {
  await using site = await group(release, 1);
  const founder = site.start(0, site.from);
  await founder.call('count', 0);
  await founder.stop();
  const upgraded = site.start(0);
  await upgraded.call('fillRows', 5);
  await upgraded.call('count', times);
  await upgraded.kill();
  const old = site.start(0, site.from);
  await expect(old.call('count', 1)).rejects.toMatchObject({ code: 'VALIDATOR_FAILED' });
  await old.kill();
  const again = site.start(0);
  await again.call('checkRows', 5);
  expect(await again.call('count', 0)).toBe(times);
});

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
