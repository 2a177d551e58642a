import { cpSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import files from 'node:fs/promises';
import { syncBuiltinESMExports } from 'node:module';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { feedFileHead, feedRecord, readFeedRecords } from '../../../src/crdt/feeds/feed-file.ts';
import { encodeBackup, openBackup } from '../../../src/node/backup/backup-file.ts';
import { openGatekeeperFile } from '../../../src/node/files/gatekeeper-file.ts';
import { openDataDir } from '../../../src/node/files/open-data-dir.ts';
import { readLog } from '../../../src/protocols/pbft/driver/log-frames.ts';
import { openFileLog } from '../../../src/protocols/pbft/driver/write-ahead-log.ts';
import { requireCounts } from '../../../src/protocols/store/values/counted-chunks.ts';
import { openChunkFile, viewChunkFile } from '../../../src/storage/chunk-file.ts';
import { salvageChunkFile } from '../../../src/storage/chunk-salvage.ts';
import type { Cipher } from '../../../src/storage/encryption/cipher.ts';
import { EncryptionKeys } from '../../../src/storage/encryption/keys.ts';
import { loadOrCreateIdentity, readIdentity } from '../../../src/storage/key-file.ts';
import { temporaryFolder } from '../../releases/folders.ts';
import { filesIn, filesWith } from './plain-text.ts';

/** Runs before each step that gives a file its name. */
const step = vi.fn<(to: string) => void>();
const real = { rename: files.rename, link: files.link };
const watched = (call: typeof real.rename) => async (from: string, to: string) => {
  step(to);
  await call(from, to);
};

const [key, next] = [Buffer.alloc(32, 1), Buffer.alloc(32, 2)];
const keys = new EncryptionKeys(key);
const secret = new TextEncoder().encode('a secret');
const group = new Uint8Array(32);
const record = { kind: 'proposal', epoch: 0, seq: 1, view: 0, bytes: secret } as const;
const gatekeeperFile = { excluded: [] };
const values = 'validator/values.db';
const damage = expect.objectContaining({ data: expect.objectContaining({ reason: 'damaged' }) });

let place: ReturnType<typeof temporaryFolder>;
let dataDir: string;
let id: string;
const path = (name: string): string => join(dataDir, name);

beforeEach(async () => {
  Object.assign(files, { rename: watched(real.rename), link: watched(real.link) });
  syncBuiltinESMExports();
  place = temporaryFolder();
  dataDir = join(place.folder, 'node');
  mkdirSync(dataDir);
  ({ id } = await loadOrCreateIdentity(dataDir));
  const log = await openFileLog(path('validator'), group, { reserveBytes: 0 });
  log.append(record);
  await log.close();
  const store = await openChunkFile(join(place.folder, 'live.db'));
  for (const name of ['a', 'b']) store.put(name, secret);
  store.put('empty', new Uint8Array());
  await store.flush();
  // As a killed process leaves it.
  for (const end of ['-wal', '']) cpSync(join(place.folder, `live.db${end}`), path(values + end));
  await store.close();
  writeFileSync(path('feeds.log'), Buffer.concat([feedFileHead, feedRecord(secret), feedRecord(secret)]));
  await (await openGatekeeperFile(dataDir)).save(gatekeeperFile);
  for (const name of ['feeds.damaged', 'documents.db.rescued', 'node.key.1.00000000.tmp'])
    writeFileSync(path(name), secret);
});
afterEach(() => {
  step.mockReset();
  Object.assign(files, real);
  syncBuiltinESMExports();
  place[Symbol.dispose]();
});

async function expectWhole(folder: string, cipher: Cipher | undefined): Promise<void> {
  expect((await readIdentity(folder, cipher))?.id).toBe(id);
  const log = readLog(readFileSync(join(folder, 'validator/pbft.log')), group, cipher);
  expect(log.ok && log.records.map(({ bytes }) => new Uint8Array(bytes))).toEqual([secret]);
  expect(feedsIn(readFileSync(join(folder, 'feeds.log')), cipher)).toEqual({ count: 2, damagedAt: undefined });
  expect((await openGatekeeperFile(folder, cipher)).stored).toEqual(gatekeeperFile);
  const view = await viewChunkFile(join(folder, values), cipher);
  expect(view.names('', 9).map((name) => view.get(name))).toEqual([secret, secret, new Uint8Array()]);
  await view.close();
}

function feedsIn(content: Uint8Array, cipher: Cipher | undefined) {
  let count = 0;
  const damagedAt = readFeedRecords(content, cipher, () => count++);
  return { count, damagedAt };
}

function changeValues(statement: string): void {
  const database = new DatabaseSync(path(values));
  database.exec(statement);
  database.close();
}

it('goes on after a crash at any step of a conversion or a change of key', async () => {
  const crashes: string[] = [];
  step.mockImplementation(() => {
    const copy = join(place.folder, `crash-${crashes.length}`);
    cpSync(dataDir, copy, { recursive: true });
    crashes.push(copy);
  });
  const both = new EncryptionKeys(next, key);
  await openDataDir(dataDir, keys);
  await openDataDir(dataDir, both);
  step.mockReset();
  expect(crashes.length).toBeGreaterThan(15);
  for (const folder of crashes) {
    const cipher = await openDataDir(folder, both);
    expect(['a secret', 'PRIVATE KEY', 'excluded'].flatMap((text) => filesWith(folder, text))).toEqual([]);
    await expectWhole(folder, cipher);
    expect(cipher?.open(readFileSync(join(folder, 'feeds.damaged')), 'kept 0')).toEqual(secret);
    await expect(openDataDir(folder, keys)).rejects.toMatchObject({ code: 'KEY_INVALID' });
  }
});

it('stays plain and whole if the disk fills up', async () => {
  step.mockImplementation((to) => {
    if (to.includes('data.key.copy')) throw Object.assign(new Error('no space'), { code: 'ENOSPC' });
  });
  await expect(openDataDir(dataDir, keys)).rejects.toThrow('the disk is full');
  expect([...filesIn(dataDir).keys()].join()).not.toContain('encrypting');
  await expectWhole(dataDir, await openDataDir(dataDir, undefined));
});

it('mends one copy of the data key, and does not blame the user for the loss of both', async () => {
  await openDataDir(dataDir, keys);
  const stored = readFileSync(path('data.key'));
  writeFileSync(path('data.key'), stored.with(9, stored[9] === 65 ? 66 : 65));
  rmSync(path('layout'));
  await expectWhole(dataDir, await openDataDir(dataDir, keys));
  expect(readFileSync(path('data.key'))).toEqual(stored);
  for (const name of ['data.key', 'data.key.copy']) rmSync(path(name));
  await expect(openDataDir(dataDir, keys)).rejects.toThrow('both missing or damaged');
});

it('does not hide the damage of a store that it converts', async () => {
  changeValues("UPDATE chunks SET sum = 0 WHERE name = 'a'");
  const view = await viewChunkFile(path(values), await openDataDir(dataDir, keys));
  expect(() => requireCounts(view)).toThrow(damage);
  expect(view.get('b')).toEqual(secret);
  await view.close();
  expect(filesIn(dataDir).has(`${values}.damaged`)).toBe(true);
  expect(filesWith(dataDir, 'a secret')).toEqual([]);
});

it('takes a moved record for damage, and rescues the others', async () => {
  const cipher = await openDataDir(dataDir, keys);
  changeValues("UPDATE chunks SET name = 'c' WHERE name = 'a'");
  const view = await viewChunkFile(path(values), cipher);
  expect(() => view.get('c')).toThrow(damage);
  await view.close();
  await salvageChunkFile(path(values), path('validator/values.damaged'), cipher);
  const rescued = await viewChunkFile(path(values), cipher);
  expect([rescued.get('b'), rescued.get('c')]).toEqual([secret, undefined]);
  await rescued.close();
  expect(filesWith(dataDir, 'a secret')).toEqual([]);
});

it('tells torn logs from damaged ones', async () => {
  const cipher = await openDataDir(dataDir, keys);
  const feeds = readFileSync(path('feeds.log'));
  expect(feedsIn(feeds.subarray(0, -3), cipher)).toEqual({ count: 1, damagedAt: undefined });
  expect(feedsIn(feeds.fill(1, 40, 56), cipher)).toEqual({ count: 1, damagedAt: 16 });
  const log = await openFileLog(path('validator'), group, { reserveBytes: 0, cipher });
  log.append({ ...record, seq: 2 });
  await log.close();
  const unclosed = readFileSync(path('validator/pbft.log')).subarray(0, -64);
  const endingIn = (byte: number) => readLog(new Uint8Array(unclosed).fill(byte, -64), group, cipher);
  expect(endingIn(0)).toMatchObject({ ok: true, records: [{ seq: 1 }] });
  expect(endingIn(1)).toMatchObject({ ok: false });
});

it('takes no damage to a backup for a wrong key', async () => {
  const data = { files: { 'node.key': secret }, batches: [], async [Symbol.asyncDispose]() {} };
  const content = Buffer.concat(await Array.fromAsync(encodeBackup(data, keys)));
  const read = async (bytes: Uint8Array): Promise<unknown> => {
    writeFileSync(path('backup'), bytes);
    await using backup = await openBackup(path('backup'), keys);
    return await Array.fromAsync(backup.batches);
  };
  expect(await read(content)).toEqual([]);
  for (const [at, byte] of content.entries()) {
    await expect(read(content.with(at, byte ^ 1))).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' });
  }
});
