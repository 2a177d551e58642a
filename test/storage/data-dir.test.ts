import { spawn } from 'node:child_process';
import { mkdir, mkdtemp, readdir, readFile, rm, stat, symlink, utimes, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Worker } from 'node:worker_threads';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { backupDataDir, restoreDataDir } from '../../src/node/backup/backup.ts';
import { ensureNodeKey } from '../../src/node/files/node-key.ts';
import { checkLayout, isHeld, lockDataDir } from '../../src/storage/data-dir.ts';
import { lookAtDisk } from '../../src/storage/disk-room.ts';

let dir: string;
beforeEach(async () => {
  dir = await mkdtemp(join(tmpdir(), 'quorate-dir-'));
});
afterEach(() => rm(dir, { recursive: true, force: true }));

/** Locks the directory `dir` and does not end. */
const source = new URL('../../src/storage/data-dir.ts', import.meta.url).href;
const holder = `const { lockDataDir } = await import(${JSON.stringify(source)}); await lockDataDir(dir); setInterval(() => {}, 1000);`;

describe('the lock of a data directory', () => {
  it('is seen at once, and a look neither takes nor frees it', async () => {
    const path = join(dir, 'a');
    expect(isHeld(path)).toBe(false);
    const lock = await lockDataDir(path);
    expect([isHeld(path), isHeld(path)]).toEqual([true, true]);
    await lock.release();
    expect(isHeld(path)).toBe(false);
    await (await lockDataDir(path)).release();
  });

  it('creates the directory for its owner, keeps others out while held, and lets them in after', async () => {
    const path = join(dir, 'a', 'b');
    const lock = await lockDataDir(path);
    expect((await stat(path)).mode & 0o777).toBe(0o700);
    await expect(lockDataDir(path)).rejects.toMatchObject({
      code: 'DATA_DIR_LOCKED',
      message: expect.stringContaining(`in use by process ${process.pid} on `),
    });
    await Promise.all([lock.release(), lock.release()]);
    const next = await lockDataDir(path);
    await lock.release();
    await expect(lockDataDir(path)).rejects.toMatchObject({ code: 'DATA_DIR_LOCKED' });
    await next.release();
  });

  it.runIf(process.platform === 'linux')('ends with an error where no directory can be made', async () => {
    await expect(lockDataDir('/proc/a/b')).rejects.toMatchObject({ code: 'DATA_DIR_UNUSABLE' });
  });

  it('is held by exactly one of many racing starters', async () => {
    for (let round = 0; round < 10; round++) {
      const outcomes = await Promise.allSettled(Array.from({ length: 6 }, () => lockDataDir(dir)));
      const held = outcomes.flatMap((outcome) => (outcome.status === 'fulfilled' ? [outcome.value] : []));
      expect(held).toHaveLength(1);
      for (const outcome of outcomes) {
        if (outcome.status === 'rejected') expect(outcome.reason).toMatchObject({ code: 'DATA_DIR_LOCKED' });
      }
      await held[0]?.release();
    }
  });

  it('names another process that holds it, and is free after its kill -9', async () => {
    const program = `const dir = process.argv[1]; ${holder} console.log('locked');`;
    const child = spawn(process.execPath, ['--input-type=module', '-e', program, dir], {
      stdio: ['ignore', 'pipe', 'inherit'],
    });
    try {
      await new Promise((resolve, reject) => {
        child.stdout.once('data', resolve);
        child.once('exit', () => reject(new Error('The holder ended early.')));
      });
      await expect(lockDataDir(dir)).rejects.toMatchObject({
        code: 'DATA_DIR_LOCKED',
        data: { path: dir, holder: expect.stringContaining(`process ${child.pid} on `) },
      });
      const ended = new Promise((resolve) => child.once('exit', resolve));
      child.kill('SIGKILL');
      await ended;
      await (await lockDataDir(dir)).release();
    } finally {
      child.kill('SIGKILL');
    }
  });

  it('is free after the worker thread that held it was terminated', async () => {
    const program = `const { parentPort, workerData: dir } = await import('node:worker_threads'); ${holder} parentPort.postMessage('locked');`;
    const worker = new Worker(new URL(`data:text/javascript,${encodeURIComponent(program)}`), { workerData: dir });
    await new Promise((resolve, reject) => worker.once('message', resolve).once('error', reject));
    await expect(lockDataDir(dir)).rejects.toMatchObject({ code: 'DATA_DIR_LOCKED' });
    await worker.terminate();
    await (await lockDataDir(dir)).release();
  });

  it('does not keep others from reading the id of the node', async () => {
    const id = await ensureNodeKey(dir);
    const lock = await lockDataDir(dir);
    expect(await ensureNodeKey(dir)).toBe(id);
    await lock.release();
  });

  it('leaves nothing that names an owner', async () => {
    await (await lockDataDir(dir)).release();
    expect(await readdir(dir)).toEqual(['node.lock']);
  });

  it('removes what a start that was killed has left, and nothing else', async () => {
    await mkdir(join(dir, 'validator'), { recursive: true });
    const stay = ['node.key', 'mine.tmp', 'node.key.7.0123abcd.tmp'];
    const go = ['node.key.8.0123abcd.tmp', 'validator/pbft.log.next'];
    for (const name of [...stay, ...go]) await writeFile(join(dir, name), 'x');
    const before = new Date(Date.now() - 120_000);
    await utimes(join(dir, 'node.key.8.0123abcd.tmp'), before, before);
    const lock = await lockDataDir(dir);
    const left = await readdir(dir, { recursive: true });
    expect(go.filter((name) => left.includes(name))).toEqual([]);
    expect(stay.filter((name) => left.includes(name))).toEqual(stay);
    await lock.release();
  });

  it('changes no file of the user or of another node, in it or behind a link', async () => {
    const data = join(dir, 'data');
    const stay = ['outside/precious', 'outside/pbft.log.next', 'data/notes.next', 'data/other/feeds.log.next'];
    for (const folder of ['outside', 'data/other']) await mkdir(join(dir, folder), { recursive: true });
    for (const name of stay) await writeFile(join(dir, name), 'x');
    await symlink(join(dir, 'outside/precious'), join(data, 'node.owner'));
    await symlink(join(dir, 'outside'), join(data, 'link'));
    await (await lockDataDir(data)).release();
    for (const name of stay) expect(await readFile(join(dir, name), 'utf8')).toBe('x');
  });

  it('is locked, backed up and restored although it has links to itself', async () => {
    const [from, to] = [join(dir, 'from'), join(dir, 'to')];
    for (const data of [from, to]) {
      await mkdir(data);
      for (const name of ['x', 'y']) await symlink('.', join(data, name));
    }
    const id = await ensureNodeKey(from);
    await backupDataDir(from, join(dir, 'backup'));
    expect(await restoreDataDir(join(dir, 'backup'), to)).toMatchObject({ id });
  });

  it('says when the path cannot be used', async () => {
    await writeFile(join(dir, 'file'), '');
    for (const path of [join(dir, 'file'), join(dir, 'file', 'below')]) {
      await expect(lockDataDir(path)).rejects.toMatchObject({ code: 'DATA_DIR_UNUSABLE' });
    }
    await writeFile(join(dir, 'node.lock'), 'no database');
    await expect(lockDataDir(dir)).rejects.toMatchObject({ code: 'DATA_DIR_UNUSABLE' });
  });
});

describe('the layout of a data directory', () => {
  it('is noted at the first start, and one of a newer version is refused', async () => {
    await checkLayout(dir);
    await checkLayout(dir);
    await writeFile(join(dir, 'layout'), '2\n');
    await expect(checkLayout(dir)).rejects.toMatchObject({
      code: 'DATA_DIR_UNUSABLE',
      message: expect.stringContaining('a newer version of Quorate has written it (layout 2; this one reads 1)'),
    });
  });
});

it('a directory that was emptied while its node runs is a problem', async () => {
  const lock = await lockDataDir(dir);
  expect((await lookAtDisk(dir)).problem).toBeUndefined();
  for (const name of await readdir(dir)) await rm(join(dir, name));
  expect((await lookAtDisk(dir)).problem).toContain('its files were deleted');
  await lock.release();
});
