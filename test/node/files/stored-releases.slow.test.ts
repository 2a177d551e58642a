/** Directories that released commits have written open whole. */
import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { backupDataDir, recoverDataDir } from '../../../src/admin.ts';
import { createMesh, defineStateMachine } from '../../../src/index.ts';
import { migrateFiles } from '../../../src/migrate/load.ts';
import { checkStoredFiles } from '../../../src/node/backup/stored-files.ts';
import { createReducers } from '../../../src/node/reducers.ts';
import { readLog } from '../../../src/protocols/pbft/driver/log-frames.ts';
import { defineLedger, type Filled } from '../../releases/contents.ts';
import { temporaryFolder, unpackCopy } from '../../releases/folders.ts';
import { releases } from '../../releases/releases.ts';
import { type Stored, stored } from '../../releases/stored.ts';

const freshReducers = () => createReducers(() => false, []);

async function open(name: string, { read }: Stored): Promise<void> {
  using place = temporaryFolder();
  const { written, now } = unpackCopy(name, place.folder);
  await expect(read({ ...place, now }, written)).resolves.toBeUndefined();
}

/** A restored node spends most of its time waiting for the former one, so these run side by side. */
const isRestored = ([name]: [string, Stored]): boolean => /-(archive|backup)$/.test(name);
const directories = Object.entries(stored);

test.each(directories.filter((one) => !isRestored(one)))('%s opens whole', open);
test.concurrent.each(directories.filter(isRestored))('%s opens whole', open);

test('every release has stored something', () => {
  expect(new Set(Object.values(stored).map(({ release }) => release))).toEqual(new Set(releases));
});

describe.each(['d54ad5b0-killed', 'd54ad5b0-before-a-checkpoint'])('the files of %s', (name) => {
  function unpacked() {
    const place = temporaryFolder();
    unpackCopy(name, place.folder);
    const dataDir = join(place.folder, 'data');
    const log = join(dataDir, 'validator/pbft.log');
    return { ...place, dataDir, log, before: digestOf(log) };
  }
  const digestOf = (file: string) => createHash('sha256').update(readFileSync(file)).digest('hex');
  const recordsIn = (log: string) =>
    readLog(readFileSync(log), Buffer.from(readFileSync(join(log, '../started'), 'latin1'), 'hex'));

  test('pass the check of doctor and can be backed up, before and after the migration', async () => {
    using place = unpacked();
    for (const backup of ['before', 'after']) {
      expect((await checkStoredFiles(place.dataDir)).map(({ level }) => level)).toEqual(['ok']);
      await backupDataDir(place.dataDir, join(place.folder, backup));
      await migrateFiles(place.dataDir, 'default', freshReducers);
    }
    expect(digestOf(`${place.log}.format-1`)).toBe(place.before);
    expect(digestOf(place.log)).not.toBe(place.before);
  });

  test('lose nothing if the migration fails halfway, and it is repeated', async () => {
    using whole = unpacked();
    await migrateFiles(whole.dataDir, 'default', freshReducers);
    using place = unpacked();
    // A folder in its place makes the new log fail after the fallback was made.
    mkdirSync(`${place.log}.next`);
    await expect(migrateFiles(place.dataDir, 'default', freshReducers)).rejects.toMatchObject({
      code: 'DATA_DIR_UNUSABLE',
    });
    expect([digestOf(place.log), digestOf(`${place.log}.format-1`)]).toEqual([place.before, place.before]);
    rmSync(`${place.log}.next`, { recursive: true });
    writeFileSync(`${place.log}.next`, 'half of a log');
    await migrateFiles(place.dataDir, 'default', freshReducers);
    expect(recordsIn(place.log)).toEqual({ ...recordsIn(whole.log), ok: true });
    expect(digestOf(`${place.log}.format-1`)).toBe(place.before);
  });

  test('are enough to recover the mesh, with rising tokens', async () => {
    using place = temporaryFolder();
    const { written, now } = unpackCopy(name, place.folder);
    const [{ tag, held }] = written as [Filled];
    const dataDir = join(place.folder, 'data');
    const machines = [defineLedger(defineStateMachine)];
    await recoverDataDir(dataDir, { machines });
    await using mesh = await createMesh({ mode: 'cluster', dataDir, coordination: { machines } });
    expect(await mesh.coordination.counter(tag).add(1, { timeoutMs: 120_000 })).toBe(8);
    expect((await mesh.coordination.lock('new')).token).toBeGreaterThan(Math.max(held.leader, now));
  });

  test('are not abandoned by a node that is started for another mesh', async () => {
    using place = unpacked();
    const { dataDir } = place;
    const starting = createMesh({ mode: 'cluster', mesh: 'other', dataDir, coordination: { validators: ['self'] } });
    await expect(starting).rejects.toMatchObject({
      code: 'DATA_DIR_UNUSABLE',
      message: expect.stringContaining("Pass mesh: 'default'"),
    });
    expect([digestOf(place.log), existsSync(join(dataDir, 'layout'))]).toEqual([place.before, false]);
  });

  test('are left as they are if the log is damaged', async () => {
    using place = unpacked();
    const content = readFileSync(place.log);
    content.writeUInt8(content.readUInt8(600) ^ 1, 600);
    writeFileSync(place.log, content);
    await expect(migrateFiles(place.dataDir, 'default', freshReducers)).rejects.toThrow(
      /cannot be migrated: at byte 512/,
    );
    expect(readFileSync(place.log).equals(content)).toBe(true);
  });
});
