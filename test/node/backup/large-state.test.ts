/** Backups and recoveries of a state that lies in stores: rows, large values and saved states. */
import { execFile } from 'node:child_process';
import { createHash } from 'node:crypto';
import { cp, mkdtemp, readdir, readFile, rm, stat, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { gunzipSync, gzipSync } from 'node:zlib';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { backupDataDir, checkStoredFiles, ensureNodeKey, recoverDataDir, restoreDataDir } from '../../../src/admin.ts';
import { decodeValue, encodeValue } from '../../../src/base/encoding/codec.ts';
import { type AgentContext, createMesh, type Mesh } from '../../../src/index.ts';
import { openChunkFile } from '../../../src/storage/chunk-file.ts';
import { type ChunkStore, hashOf } from '../../../src/storage/chunk-store.ts';

let folder: string;
let made = 0;
const path = (name: string = `new-${made++}`): string => join(folder, name);
const refused = (code: string, why: string) => ({ code, message: expect.stringContaining(why) });
const noise = (seed: string, outputLength: number) =>
  new Uint8Array(createHash('shake128', { outputLength }).update(seed).digest());
const entries = 140;

async function start(dataDir: string): Promise<Mesh> {
  const validators = [await ensureNodeKey(dataDir)];
  const options = { mesh: 'kept', dataDir, logLevel: 'silent' } as const;
  // A recovered node follows its new group by itself.
  const mesh = await createMesh({
    mode: 'cluster',
    ...options,
    ...(dataDir === path('node') && { coordination: { validators } }),
  });
  mesh.agents.define(
    'memory',
    ({ state, save }: AgentContext<Uint8Array>) =>
      async (seed: string | null) => {
        if (seed !== null) await save(noise(seed, 300_000));
        return state === undefined ? null : hashOf(state);
      },
    { consistency: 'eventual' },
  );
  return mesh;
}

async function expectAll(dataDir: string): Promise<void> {
  await using mesh = await start(dataDir);
  const map = mesh.coordination.map<Uint8Array>('files');
  const read = async (key: string) => hashOf((await map.get(key))?.value ?? new Uint8Array());
  for (const key of ['0', '77', `${entries - 1}`]) expect(await read(key)).toBe(hashOf(noise(key, 2_000)));
  expect(await read('early')).toBe(hashOf(noise('early', 1_500_000)));
  expect(await read('late')).toBe(hashOf(noise('late', 100_000)));
}

async function expectSavedState(dataDir: string): Promise<void> {
  await using mesh = await start(dataDir);
  await mesh.agents.start('memory', { id: 'x' });
  expect(await mesh.call('x', null)).toBe(hashOf(noise('saved', 300_000)));
}

beforeAll(async () => {
  folder = await mkdtemp(join(tmpdir(), 'quorate-backup-'));
  await using mesh = await start(path('node'));
  const map = mesh.coordination.map<Uint8Array>('files');
  await map.set('early', noise('early', 1_500_000));
  // Past a checkpoint, so that some rows and values are in it, and others only in the log.
  for (let key = 0; key < entries; key++) await map.set(`${key}`, noise(`${key}`, 2_000));
  await map.set('late', noise('late', 100_000));
  await mesh.agents.start('memory', { id: 'x' });
  await mesh.call('x', 'saved');
  await backupDataDir(path('node'), path('backup'));
});
afterAll(() => rm(folder, { recursive: true, force: true }));

async function copy(): Promise<string> {
  const dataDir = path();
  await cp(path('node'), dataDir, { recursive: true });
  return dataDir;
}

/** Returns a copy of the node, in which something has happened to the largest record of a store. */
async function harmed(name: string, harm: (store: ChunkStore, name: string) => void): Promise<string> {
  const dataDir = await copy();
  const store = await openChunkFile(join(dataDir, name));
  const sizeOf = (one: string) => store.get(one)?.length ?? 0;
  const names = store.names('', Infinity);
  const largest = Math.max(...names.map(sizeOf));
  for (const one of names.filter((other) => sizeOf(other) === largest)) harm(store, one);
  await store.close();
  return dataDir;
}

const change = (store: ChunkStore, name: string) => store.put(name, Uint8Array.of(0, 1, 2));

async function withWrongState(): Promise<string> {
  const dataDir = await copy();
  const store = await openChunkFile(join(dataDir, 'states.db'));
  change(store, '0'.repeat(64));
  await store.close();
  return dataDir;
}

const storesIn = async (dataDir: string) =>
  (await readdir(dataDir, { recursive: true })).filter((name) => /\.db$/.test(name));

it('restores rows, large values and saved states', async () => {
  const dataDir = path();
  await restoreDataDir(path('backup'), dataDir, { validator: 'alone' });
  expect(await checkStoredFiles(dataDir)).toMatchObject([{ level: 'ok' }]);
  expect((await stat(join(dataDir, 'states.db'))).size).toBeGreaterThan(300_000);
  await expectAll(dataDir);
  await expectSavedState(dataDir);
});

it('recovers them from a backup', async () => {
  const dataDir = path();
  expect(await recoverDataDir(dataDir, { backup: path('backup') })).toMatchObject({ losses: [] });
  expect(await storesIn(dataDir)).toContain('states.db');
  await expectAll(dataDir);
});

it('recovers them from the disk, keeps one copy, and backs that up', async () => {
  const dataDir = await copy();
  expect(await recoverDataDir(dataDir)).toMatchObject({ losses: [] });
  expect((await storesIn(dataDir)).length).toBe((await storesIn(path('node'))).length);
  const [backup, again] = [path(), path()];
  await backupDataDir(dataDir, backup);
  await recoverDataDir(again, { backup });
  for (const one of [dataDir, again]) await expectAll(one);
});

it('has every value that its log uses, while values are replaced and checkpoints pass', {
  tags: ['large'],
}, async () => {
  const dataDir = await copy();
  const backups = [path(), path(), path()];
  {
    await using mesh = await start(dataDir);
    const map = mesh.coordination.map<Uint8Array>('files');
    let isDone = false;
    const load = [100, 40_000].map(async (bytes) => {
      for (let i = 0; !isDone; i++) await map.set(`busy ${bytes}`, noise(`${i}`, bytes));
    });
    for (const backup of backups) {
      for (let i = 0; i < 60; i++) await mesh.coordination.counter('n').add(1);
      await backupDataDir(dataDir, backup);
      expect(await checkStoredFiles(dataDir)).toMatchObject([{ level: 'ok' }]);
    }
    isDone = true;
    await Promise.all(load);
  }
  for (const backup of backups) expect(await recoverDataDir(path(), { backup })).toMatchObject({ losses: [] });
});

it('does each job to its end in a process that has nothing else to do', { tags: ['large'] }, async () => {
  const script = `
    const { backupDataDir, checkStoredFiles, recoverDataDir, restoreDataDir } = await import(process.argv[1]);
    const [, , from, backup, dataDir] = process.argv;
    await backupDataDir(from, backup);
    await restoreDataDir(backup, dataDir, { validator: 'alone' });
    await recoverDataDir(dataDir);
    console.log((await checkStoredFiles(dataDir))[0].level);`;
  const admin = new URL('../../../src/admin.ts', import.meta.url).href;
  const args = ['--input-type=module', '-e', script, admin, path('node'), path(), path()];
  expect((await promisify(execFile)(process.execPath, args)).stdout).toBe('ok\n');
});

describe('a damaged directory', { tags: ['large'] }, () => {
  it.each([
    ['changed', change],
    ['missing', (store: ChunkStore, name: string) => store.delete(name)],
  ])('with a %s page fails the check, the backup and the recovery', async (_, harm) => {
    const dataDir = await harmed('validator/rows.db', harm);
    const before = [await storesIn(dataDir), await readdir(folder)];
    expect(await checkStoredFiles(dataDir)).toMatchObject([
      { level: 'fail', found: expect.stringContaining('rows.db') },
    ]);
    const error = refused('DATA_DIR_UNUSABLE', 'of the agreed state is');
    await expect(backupDataDir(dataDir, path(), { onLoss: () => {} })).rejects.toMatchObject(error);
    await expect(recoverDataDir(dataDir)).rejects.toMatchObject(error);
    expect([await storesIn(dataDir), await readdir(folder)]).toEqual(before);
  });

  it.each<[string, () => Promise<string>]>([
    ['values.db has damaged records', () => harmed('validator/values.db', change)],
    ['states.db has damaged records', withWrongState],
    [
      'values.db is damaged',
      () => copy().then((one) => writeFile(join(one, 'validator/values.db'), 'text'.repeat(999)).then(() => one)),
    ],
    ['values.db lacks 1 of', () => copy().then((one) => rm(join(one, 'validator/values.db')).then(() => one))],
  ])('is backed up only on request if %s', async (what, make) => {
    const [dataDir, backup] = [await make(), path()];
    await expect(backupDataDir(dataDir, backup)).rejects.toMatchObject(refused('DATA_DIR_UNUSABLE', what));
    const losses: string[] = [];
    await backupDataDir(dataDir, backup, { onLoss: (loss) => losses.push(loss) });
    expect(losses).toEqual([expect.stringContaining(what)]);
    await restoreDataDir(backup, path(), { validator: 'alone' });
  });

  // The third is the saved state, if it had reached the validator.
  it('is recovered without the values that it lacks, and says so', async () => {
    const dataDir = await copy();
    await rm(join(dataDir, 'validator/values.db'));
    expect((await recoverDataDir(dataDir)).losses).toEqual([expect.stringMatching(/lacks [23] of the large values/)]);
  });
});

describe('a damaged backup', { tags: ['large'] }, () => {
  type Block = { store?: string; records?: [string, Uint8Array][]; number?: number };
  const line = 'quorate backup 2\n';

  /** Changes the blocks of a backup, and gives them right checksums. */
  const withBlocks = (edit: (blocks: Block[]) => unknown) => (content: Buffer) => {
    const blocks: Block[] = [];
    for (let at = line.length; at < content.length; at += 4 + content.readUInt32BE(at)) {
      const found = decodeValue(gunzipSync(content.subarray(at + 4, at + 4 + content.readUInt32BE(at))));
      blocks.push((found.ok && found.value) as Block);
    }
    edit(blocks);
    const packed = blocks.map((block) => gzipSync(encodeValue(block), { level: 0 }));
    const lengthOf = ({ length }: Buffer) => Buffer.from(length.toString(16).padStart(8, '0'), 'hex');
    return Buffer.concat([Buffer.from(line), ...packed.flatMap((one) => [lengthOf(one), one])]);
  };
  const of = (blocks: Block[], store: string) =>
    blocks.find((block) => block.store?.endsWith(store)) as Required<Block>;
  const flip = (at: number) => (content: Buffer) => content.with(at, (content.at(at) as number) ^ 64);

  it.each<[string, string, (content: Buffer) => Uint8Array]>([
    ['is cut in a block', 'damaged', (content) => content.subarray(0, -100_000)],
    ['lacks its last block', 'damaged', withBlocks((blocks) => blocks.pop())],
    ['lacks a block in the middle', 'damaged', withBlocks((blocks) => blocks.splice(-2, 1))],
    ['has a changed length', 'damaged', flip(line.length)],
    ['has a changed byte', 'damaged', flip(-100_000)],
    [
      'has a chunk that is not its hash',
      'damaged',
      withBlocks((blocks) =>
        of(blocks, 'values.db')
          .records.find(([name]) => name.length === 64)?.[1]
          .fill(7),
      ),
    ],
    ['lacks a page', 'agreed', withBlocks((blocks) => of(blocks, 'rows.db').records.pop())],
    [
      'names a store elsewhere',
      'damaged',
      withBlocks((blocks) => Object.assign(of(blocks, 'rows.db'), { store: '../rows.db' })),
    ],
    ['is of a later version', 'a newer version', (content) => content.with(line.length - 2, 0x34)],
  ])('that %s is refused, and leaves no node behind', async (_, why, harm) => {
    const [backup, dataDir] = [path(), path()];
    await writeFile(backup, harm(await readFile(path('backup'))));
    const error = refused('INVALID_ARGUMENT', why);
    await expect(restoreDataDir(backup, dataDir, { validator: 'alone' })).rejects.toMatchObject(error);
    await expect(recoverDataDir(dataDir, { backup })).rejects.toMatchObject(error);
    const left = await readdir(dataDir, { recursive: true }).catch(() => []);
    expect(left.filter((name) => !['node.lock', 'validator'].includes(name))).toEqual([]);
  });
});
