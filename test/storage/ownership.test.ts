import { spawnSync } from 'node:child_process';
import { cpSync, existsSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { openChunkFile, removeChunkFile, viewChunkFile } from '../../src/storage/chunk-file.ts';
import { isHeld, lockDataDir } from '../../src/storage/data-dir.ts';
import { openLogFiles } from '../../src/storage/log-files.ts';
import { replaceWhole } from '../../src/storage/whole-file.ts';
import { pollUntil } from '../mesh/poll.ts';
import { newPath, startOwner } from './owners.ts';

const container = ['unshare', '--pid', '--net', '--mount-proc', '--kill-child'];
const hasContainers = spawnSync(container[0]!, [...container.slice(1), 'true']).status === 0;
const isLocked = { code: 'DATA_DIR_LOCKED' };
const isLost = { code: 'DATA_DIR_UNUSABLE', data: { reason: 'lost' } };
const bytes = Buffer.from('some bytes');

async function owned(within?: readonly string[]) {
  const dir = newPath();
  const owner = startOwner([dir], within);
  expect([await owner.ask('lock'), await owner.ask('append')]).toEqual(['done', 'done']);
  return { dir, owner };
}

describe('an owner that reads its own files', () => {
  it('keeps the directory while it stands still, and then has its lock again', async () => {
    const { dir, owner } = await owned();
    await expect(owner.whileBlocked(() => lockDataDir(dir))).rejects.toMatchObject(isLocked);
    await pollUntil(() => isHeld(dir));
    expect(await owner.ask('append')).toBe('done');
  });

  it('does not own a copy of them', async () => {
    const { dir, owner } = await owned();
    cpSync(dir, `${dir}-copy`, { recursive: true });
    await (await lockDataDir(`${dir}-copy`)).release();
    expect(await owner.ask('append')).toBe('done');
  });

  it.runIf(hasContainers)('in another container keeps the directory until it is killed', async () => {
    const { dir, owner } = await owned(container);
    await owner.ask('read');
    await expect(lockDataDir(dir)).rejects.toMatchObject(isLocked);
    await owner.kill();
    await pollUntil(() => !isHeld(dir));
    await (await lockDataDir(dir)).release();
  });

  it.runIf(hasContainers)(
    'in another container, and then stands still, confirms nothing beside its successor',
    async () => {
      const { dir, owner } = await owned(container);
      onTestFinished((await owner.whileBlocked(() => lockDataDir(dir))).release);
      expect(await owner.ask('append')).toBe('DATA_DIR_UNUSABLE');
    },
  );

  it('keeps the index of its log when another process opens a view', async () => {
    const { dir, owner } = await owned();
    await owner.ask('fill');
    await owner.ask('read');
    const index = readFileSync(join(dir, 'a.db-shm'));
    const view = await viewChunkFile(join(dir, 'a.db'));
    onTestFinished(() => view.close());
    // Bytes 8 to 11 count the writer's transactions, and a rebuilt index starts at zero.
    expect(readFileSync(join(dir, 'a.db-shm')).subarray(8, 12)).toEqual(index.subarray(8, 12));
  });

  it('does not change the snapshot of another process by starting its log again', async () => {
    const { dir, owner } = await owned();
    await owner.ask('fill');
    await owner.ask('read');
    const view = await viewChunkFile(join(dir, 'a.db'));
    onTestFinished(() => view.close());
    expect([await owner.ask('fill'), await owner.ask('fill')]).toEqual(['done', 'done']);
    expect(view.names('', 200).map((name) => view.get(name)?.at(-1))).toEqual(Array(100).fill(1));
  });
});

it('a process that views the file of a killed owner can take it over', async () => {
  const { dir, owner } = await owned();
  await owner.ask('fill');
  const view = await viewChunkFile(join(dir, 'a.db'));
  await owner.kill();
  // The backup goes on for a while.
  setTimeout(() => view.close(), 300);
  const store = await openChunkFile(join(dir, 'a.db'));
  store.put('a', bytes);
  await expect(store.close()).resolves.toBeUndefined();
});

async function writing() {
  const dir = newPath();
  const lock = await lockDataDir(dir);
  const files = await openLogFiles(dir);
  const log = await files.create('a.next');
  await files.rename('a.next', 'a.log');
  const store = await openChunkFile(join(dir, 'a.db'));
  onTestFinished(async () => void (await Promise.all([log.close(), store.close(), lock.release()])));
  const save = (): Promise<void> => {
    store.put('a', bytes);
    return store.flush();
  };
  await Promise.all([save(), log.write(bytes, 0)]);
  return { dir, lock, files, log, save };
}

function replaceByCopy(path: string): void {
  renameSync(path, `${path}-old`);
  cpSync(`${path}-old`, path, { recursive: true });
}
const mishaps = Object.entries({
  deleted: (path: string) => rmSync(path, { recursive: true }),
  moved: (path: string) => renameSync(path, `${path}-moved`),
  'replaced by a copy': replaceByCopy,
});

describe.skipIf(process.platform === 'win32').each(mishaps)('when it is %s', (_, befall) => {
  it.each(['.', 'node.lock', 'node.owner'])('%s ends all writing', async (name) => {
    const { dir, lock, files, log, save } = await writing();
    befall(join(dir, name));
    await expect(log.write(bytes, 10)).rejects.toMatchObject(isLost);
    await expect(save()).rejects.toMatchObject(isLost);
    await expect(files.create('a.log')).rejects.toMatchObject(isLost);
    await expect(files.remove('a.log')).rejects.toMatchObject(isLost);
    await expect(replaceWhole(join(dir, 'validators'), '')).rejects.toMatchObject(isLost);
    await expect(removeChunkFile(join(dir, 'a.db'))).rejects.toMatchObject(isLost);
    expect(await lock.lost).toMatchObject(isLost);
  });

  it.each(['a.log', 'a.db', 'a.db-wal'])('%s confirms no write', async (name) => {
    const { dir, log, save } = await writing();
    befall(join(dir, name));
    await expect(name === 'a.log' ? log.write(bytes, 10) : save()).rejects.toThrow(`${name} was deleted, moved or`);
  });

  it('a directory can have a new owner, whom the old one leaves alone', async () => {
    const { dir, lock } = await writing();
    befall(dir);
    onTestFinished((await lockDataDir(dir)).release);
    expect(await lock.lost).toMatchObject(isLost);
    await lock.release();
    expect(existsSync(join(dir, 'node.owner'))).toBe(true);
    await replaceWhole(join(dir, 'validators'), '');
  });
});

it('a log that was overwritten in place with an older copy confirms no write', async () => {
  const { dir, log } = await writing();
  const older = readFileSync(join(dir, 'a.log'));
  await log.write(bytes, 10);
  writeFileSync(join(dir, 'a.log'), older);
  await expect(log.write(bytes, 20)).rejects.toThrow('a.log was deleted, moved or replaced');
});
