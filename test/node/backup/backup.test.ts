import { existsSync } from 'node:fs';
import { cp, mkdtemp, readdir, readFile, rm, stat, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { backupDataDir, ensureNodeKey, restoreDataDir } from '../../../src/admin.ts';
import { type AgentContext, createMesh, type Mesh } from '../../../src/index.ts';
import { beside, node } from '../../mesh/mesh-nodes.ts';
import { pollUntil } from '../../mesh/poll.ts';

let folder: string;
const path = (name: string): string => join(folder, name);
const refused = (why: string) => ({ code: 'INVALID_ARGUMENT', message: expect.stringContaining(why) });

const temperature = { min: 0, max: 2, default: 1.8, learn: true };

/** A node that decides alone, and keeps a list running. */
async function start(dataDir: string): Promise<Mesh> {
  const validators = [await ensureNodeKey(dataDir)];
  const mesh = await createMesh({ mode: 'cluster', mesh: 'kept', dataDir, coordination: { validators } });
  mesh.agents.define(
    'list',
    ({ state = [], save }: AgentContext<readonly string[]>) => {
      let words = state;
      return async (word: string) => {
        words = [...words, word];
        await save(words);
        return words;
      };
    },
    { consistency: 'eventual' },
  );
  return mesh;
}

beforeAll(async () => {
  folder = await mkdtemp(join(tmpdir(), 'quorate-backup-'));
  await using mesh = await start(path('node'));
  await mesh.agents.start('list', { id: 'x' });
  await mesh.call('x', 'before');
  const counter = mesh.coordination.counter('hits');
  await counter.add(7);
  mesh.variables.float('temperature', temperature).report(0.9, { value: 0.6 });
  for await (const _stored of mesh.coordination.map('quorate/sums').watch()) break;
  await mesh.variables.boolean('cache', { learn: true }).pin(true);
  // While it works.
  let isDone = false;
  const work = (async () => {
    while (!isDone) await counter.add(1);
  })();
  await backupDataDir(path('node'), path('backup'));
  isDone = true;
  await work;
  await mesh.call('x', 'after');
});
afterAll(() => rm(folder, { recursive: true, force: true }));

it('brings back the only validator with what was agreed on, and agents with their state', async () => {
  const { id, mesh: name } = await restoreDataDir(path('backup'), path('alone'), { validator: 'alone' });
  expect(name).toBe('kept');
  await using mesh = await start(path('alone'));
  expect(mesh.id).toBe(id);
  expect(id).toBe(await ensureNodeKey(path('node')));
  expect(await mesh.coordination.counter('hits').get()).toBeGreaterThanOrEqual(7);
  expect(await mesh.variables.float('temperature', temperature).get()).toBe(0.6);
  expect(await mesh.variables.boolean('cache', { learn: true }).get()).toBe(true);
  expect(mesh.variables.get('temperature')?.explain().learnt?.trials).toBe(1);
  await mesh.agents.start('list', { id: 'x' });
  expect(await mesh.call('x', 'again')).toEqual(['before', 'again']);
});

it('has no validator vote that may have promised more since', async () => {
  await expect(restoreDataDir(path('backup'), path('vague'))).rejects.toMatchObject(
    refused('lost the votes that it cast'),
  );
  await using first = await start(path('first'));
  await using second = await beside([first], { mesh: 'kept', dataDir: path('second') });
  await first.coordination.validators.add(second.id);
  await pollUntil(() => first.coordination.validators.list().validators.length === 2);
  // Both have agreed to this as validators.
  await first.coordination.counter('hits').add(1);
  for (const name of ['first', 'second']) {
    const file = path(`backup of ${name}`);
    await backupDataDir(path(name), file);
    const alone = restoreDataDir(file, path(`${name} alone`), { validator: 'alone' });
    await expect(alone).rejects.toMatchObject(refused('there were others'));
    const { id } = await restoreDataDir(file, path(`${name} new`), { validator: 'new' });
    expect([first.id, second.id]).not.toContain(id);
    expect((await readdir(path(`${name} new`))).sort()).toEqual([
      'feeds.log',
      'layout',
      'node.epoch',
      'node.key',
      'node.lock',
      'validators',
    ]);
  }
});

it('leaves no group waiting for its only validator', async () => {
  const isNew = restoreDataDir(path('backup'), path('lost'), { validator: 'new' });
  await expect(isNew).rejects.toMatchObject(refused("Restore it with validator: 'alone'"));
  // Alone in its zone, and one of two in the mesh.
  const validators = [await ensureNodeKey(path('hybrid')), await ensureNodeKey(path('other'))];
  const coordination = { validators, zoneValidators: ['self' as const] };
  await using hybrid = await node({
    mode: 'hybrid',
    mesh: 'kept',
    zone: 'shop',
    dataDir: path('hybrid'),
    coordination,
  });
  await hybrid.coordination.counter('hits', { scope: 'zone' }).add(1);
  await pollUntil(() => existsSync(path('hybrid/mesh/validator/started')));
  await backupDataDir(path('hybrid'), path('backup of hybrid'));
  const alone = restoreDataDir(path('backup of hybrid'), path('hybrid alone'), { validator: 'alone' });
  await expect(alone).rejects.toMatchObject(refused('there were others'));
  const isNowNew = await restoreDataDir(path('backup of hybrid'), path('hybrid new'), { validator: 'new' });
  expect(isNowNew).toMatchObject({ mesh: 'kept', zone: 'shop' });
  expect(existsSync(path('hybrid new/mesh/validators'))).toBe(true);
  expect(existsSync(path('hybrid new/validators'))).toBe(false);
});

it('keeps the secret, and writes over nothing', async () => {
  expect((await stat(path('backup'))).mode & 0o777).toBe(0o600);
  const isThere = { code: 'INVALID_ARGUMENT', message: expect.stringContaining('already') };
  await expect(backupDataDir(path('node'), path('backup'))).rejects.toMatchObject(isThere);
  const isUsed = { code: 'DATA_DIR_UNUSABLE', message: expect.stringContaining('a node has run there already') };
  await expect(restoreDataDir(path('backup'), path('node'), { validator: 'alone' })).rejects.toMatchObject(isUsed);
  await expect(backupDataDir(folder, path('other'))).rejects.toMatchObject({ code: 'DATA_DIR_UNUSABLE' });
});

it('backs up no validator that has lost its log, unless it may be incomplete', async () => {
  await cp(path('node'), path('forgetful'), { recursive: true });
  await rm(path('forgetful/validator'), { recursive: true });
  await expect(backupDataDir(path('forgetful'), path('empty'))).rejects.toThrow('has lost votes');
  const losses: string[] = [];
  await backupDataDir(path('forgetful'), path('empty'), { onLoss: (what) => losses.push(what) });
  expect(losses).toEqual([expect.stringContaining('may lack confirmed writes')]);
});

it('refuses a damaged backup', async () => {
  const content = await readFile(path('backup'));
  const middle = content.length >> 1;
  content[middle] = (content[middle] as number) ^ 255;
  await writeFile(path('damaged'), content);
  const damaged = restoreDataDir(path('damaged'), path('none'), { validator: 'new' });
  await expect(damaged).rejects.toMatchObject(refused('damaged'));
  await writeFile(path('text'), 'Not a backup.');
  await expect(restoreDataDir(path('text'), path('none'))).rejects.toMatchObject(
    refused('it is not a backup of a node'),
  );
});

it('says which values `validator` takes', async () => {
  const restored = restoreDataDir(path('backup'), path('wrong'), { validator: true as never });
  await expect(restored).rejects.toMatchObject(refused('must be one of alone, new'));
});
