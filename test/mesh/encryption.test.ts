import { statSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { backupDataDir, checkStoredFiles, ensureNodeKey, recoverDataDir, restoreDataDir } from '../../src/admin.ts';
import type { AgentContext, Mesh, MeshOptions } from '../../src/index.ts';
import { restoreFromArchive } from '../../src/node/backup/from-archive.ts';
import { hashOf } from '../../src/storage/chunk-store.ts';
import { filesIn, filesWith } from '../node/files/plain-text.ts';
import { directory, failure, meet, node } from './mesh-nodes.ts';
import { pollUntil } from './poll.ts';

const [key, next] = ['a'.repeat(64), 'b'.repeat(64)];
const large = Array.from({ length: 20_000 }, (_, index) => `secret-large ${index}`).join();
const texts = [
  ...['small', 'large', 'streamed', 'queued', 'written', 'name'].map((one) => `secret-${one}`),
  'PRIVATE KEY',
];

async function start(
  dataDir: string,
  encryptionKey?: MeshOptions['encryptionKey'],
  options: MeshOptions = { coordination: { validators: ['self'] } },
): Promise<Mesh> {
  const mesh = await node({ dataDir, encryptionKey, ...options });
  mesh.agents.define(
    'note',
    ({ state, save }: AgentContext<string>) =>
      async (text: string) => {
        if (text !== '') await save(text);
        return state ?? '';
      },
    { consistency: 'eventual' },
  );
  return mesh;
}

async function fill(mesh: Mesh): Promise<void> {
  for (const [id, text] of Object.entries({ small: 'secret-small', large })) {
    await mesh.agents.start('note', { id });
    await mesh.call(id, text);
  }
  await mesh.coordination.map<string>('values').set('large', large);
  await mesh.streams.get<string>('answer').pipeFrom(['secret-streamed']);
  // Past a checkpoint, so that rows are written.
  for (let count = 0; count < 130; count++) await mesh.coordination.counter('hits').add(1);
  await mesh.coordination.tasks('jobs').add({ key: 'job', input: 'secret-queued' });
  await using plan = await mesh.documents.open('secret-name');
  plan.getText().insert(0, 'secret-written');
  await plan.saved();
}

async function checkAndStop(mesh: Mesh): Promise<void> {
  await using _ = mesh;
  for (const [id, text] of Object.entries({ small: 'secret-small', large })) {
    await mesh.agents.start('note', { id });
    expect((await mesh.call(id, '')) === text).toBe(true);
  }
  expect((await mesh.coordination.map<string>('values').get('large'))?.value === large).toBe(true);
  expect(await mesh.coordination.counter('hits').get()).toBe(130);
  await using plan = await mesh.documents.open('secret-name');
  expect(plan.getText().toString()).toBe('secret-written');
}

const readable = (folder: string): string[] => ['secret-', 'PRIVATE KEY'].flatMap((text) => filesWith(folder, text));
const hashesIn = (folder: string) => [...filesIn(folder)].map(([name, content]) => [name, hashOf(content)]);

async function site(): Promise<string> {
  const state = await directory();
  vi.stubEnv('QUORATE_STATE_DIR', state);
  onTestFinished(() => void vi.unstubAllEnvs());
  return state;
}

it('writes no known text to a file or a backup, and brings it all back', async () => {
  const folder = await directory();
  const [dataDir, backup, restored] = [join(folder, 'node'), join(folder, 'backup'), join(folder, 'restored')];
  const id = await ensureNodeKey(dataDir, { encryptionKey: key });
  expect(readable(folder)).toEqual([]);
  const mesh = await start(dataDir, key);
  await fill(mesh);
  await failure(backupDataDir(dataDir, backup), 'KEY_INVALID');
  await backupDataDir(dataDir, backup, { encryptionKey: key });
  await mesh.stop();
  expect([mesh.id, await ensureNodeKey(dataDir)]).toEqual([id, id]);
  expect(await checkStoredFiles(dataDir, { encryptionKey: key })).toMatchObject([{ level: 'ok' }]);
  expect(await checkStoredFiles(dataDir)).toMatchObject([{ level: 'fail' }]);

  const before = hashesIn(folder);
  for (const encryptionKey of [undefined, next]) {
    await failure(start(dataDir, encryptionKey), 'KEY_INVALID');
    await failure(restoreDataDir(backup, restored, { validator: 'alone', encryptionKey }), 'KEY_INVALID');
  }
  expect(hashesIn(folder)).toEqual(before);

  await restoreDataDir(backup, restored, { validator: 'alone', encryptionKey: [next, key] });
  await checkAndStop(await start(restored, next));
  expect(readable(folder)).toEqual([]);
});

it('recovers from a directory, a backup and an archive into encrypted directories', async () => {
  const folder = await directory();
  const path = (name: string): string => join(folder, name);
  const mesh = await start(path('node'), key, { archive: path('archive'), coordination: { validators: ['self'] } });
  await fill(mesh);
  await pollUntil(() => mesh.coordination.status().archive?.lagMs === 0);
  await mesh.stop();
  const options = { encryptionKey: key };
  await backupDataDir(path('node'), path('backup'), options);
  await failure(recoverDataDir(path('node')), 'KEY_INVALID');
  await recoverDataDir(path('node'), options);
  await recoverDataDir(path('of backup'), { ...options, backup: path('backup') });
  await restoreFromArchive(path('archive'), path('of archive'), { ...options, full: true });
  expect(readable(folder)).toEqual([]);
  for (const name of ['node', 'of backup', 'of archive']) {
    await using again = await start(path(name), key);
    expect((await again.coordination.map<string>('values').get('large'))?.value === large).toBe(true);
  }
});

it('encrypts a directory that has all those texts, and changes its key', async () => {
  const [dataDir, backups] = [await directory(), await directory()];
  const mesh = await start(dataDir);
  await fill(mesh);
  await mesh.stop();
  await backupDataDir(dataDir, join(backups, 'plain'));
  for (const folder of [dataDir, backups])
    expect(texts.filter((text) => filesWith(folder, text).length === 0)).toEqual([]);
  expect(filesWith(dataDir, 'secret-')).toEqual([
    'documents.db',
    'feeds.log',
    'states.db',
    'validator/pbft.log',
    'validator/rows.db',
    'validator/values.db',
  ]);
  await checkAndStop(await start(dataDir, key));
  expect(readable(dataDir)).toEqual([]);
  await (await start(dataDir, [next, key])).stop();
  await failure(start(dataDir, key), 'KEY_INVALID');
  await checkAndStop(await start(dataDir, next));
});

it('gives the numbered directories of a machine one key, also the stopped ones and the standby', async () => {
  const state = await site();
  const onSite = (encryptionKey?: string): Promise<Mesh> => node({ discover: true, encryptionKey });
  const plain = [await onSite(), await onSite()] as const;
  await plain[1].coordination.map('values').set('small', 'secret-small');
  for (const mesh of plain.toReversed()) await mesh.stop();
  const stoppedAt = (): number => statSync(join(state, 'default/node-2/feeds.log')).mtime.getTime();
  const before = stoppedAt();
  const first = await onSite(key);
  expect(readable(join(state, 'default/node-2'))).toEqual([]);
  expect(stoppedAt()).toBe(before);
  const second = await onSite(key);
  for (const wrong of [undefined, next]) await failure(onSite(wrong), 'KEY_INVALID');
  await meet(first, second);
  await first.stop();
  expect(await second.coordination.map('values').get('small', { timeoutMs: 60_000 })).toMatchObject({
    value: 'secret-small',
  });
  await second.stop();
  expect(readable(state)).toEqual([]);
});

it('does not lock another program out of its directory by standing in for it', async () => {
  await site();
  const dataDir = await directory();
  const owner = await node({ discover: true, dataDir });
  const standby = await node({ discover: true, encryptionKey: key });
  await meet(owner, standby);
  await owner.stop();
  await standby.coordination.counter('hits').add(1, { timeoutMs: 60_000 });
  await standby.stop();
  expect(await (await node({ discover: true, dataDir })).coordination.counter('hits').get()).toBe(1);
});
