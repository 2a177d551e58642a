/** Which data a node gets, for each history of its machine. */
import { mkdtemp, rename, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { ensureNodeKey } from '../../../src/node/files/node-key.ts';
import {
  type Neighbourhood,
  type NeighbourhoodOptions,
  openNeighbourhood,
} from '../../../src/node/neighbours/neighbourhood.ts';

let folder: string;
const open: Neighbourhood[] = [];
const at = (name: string): string => join(folder, name);
const stopAll = () => Promise.all(open.splice(0).map((here) => here.close()));
beforeEach(async () => {
  folder = await mkdtemp(join(tmpdir(), 'quorate-sets-'));
});
afterEach(async () => {
  vi.unstubAllEnvs();
  await stopAll();
  await rm(folder, { recursive: true, force: true });
});

async function start(name?: string, more: Partial<NeighbourhoodOptions> = {}) {
  const said: string[] = [];
  const logger = {
    info: (text: string) => said.push(`info ${text}`),
    warn: (text: string) => said.push(`warn ${text}`),
  };
  const role = { dialsOut: false, isAlone: true, mayDecide: true, machines: [], signal: undefined };
  const here = await openNeighbourhood(at('state'), {
    mesh: 'app',
    dataDir: name && at(name),
    logger,
    ...role,
    ...more,
  });
  open.push(here);
  await ensureNodeKey(here.dataDir);
  await here.listening([`/dns/${name}`]);
  return { data: here.validatorDir, meets: [...here.neighbours, ...here.beside], said };
}

async function ranTogether(...names: (string | undefined)[]): Promise<void> {
  for (const name of names) await start(name);
  await stopAll();
}

const dataIsIn = (level: string, name: string) => [
  expect.stringContaining(`${level} The data of mesh 'app' is in ${at(name)},`),
];

it.each(['a', undefined])('a new directory does not get the data of %s, and the two stay separate', async (first) => {
  const { data } = await start(first);
  await stopAll();
  expect(await start('b')).toEqual({ data: at('b'), meets: [], said: [expect.stringContaining(`${data},`)] });
  expect(await start(first)).toEqual({ data, meets: [], said: [expect.stringContaining(at('b'))] });
  await stopAll();
  expect(await start('b')).toEqual({ data: at('b'), meets: [], said: [] });
});

it('nodes that ran together share their validator in any order, also after a wipe', async () => {
  await ranTogether('a', 'b');
  await ranTogether('c', 'd', undefined);
  await rm(at('d'), { recursive: true });
  expect(await start('d')).toMatchObject({ data: at('c'), said: dataIsIn('warn', 'c') });
  expect(await start('b')).toMatchObject({ data: at('a'), meets: [] });
  await stopAll();
  expect((await start()).data).toBe(at('c'));
});

it('new directories that start at once form one set', async () => {
  await ranTogether('a');
  const [b, c] = await Promise.all([start('b'), start('c')]);
  expect([at('b'), at('c')]).toContain(b.data);
  expect(c.data).toBe(b.data);
});

it('a new directory joins a running node, also from another zone', async () => {
  await ranTogether('a');
  await start('b');
  expect(await start('c')).toEqual({ data: at('b'), meets: ['/dns/b'], said: dataIsIn('info', 'b') });
  expect((await start('d', { zone: 'till' })).meets).toContain('/dns/b');
});

it('a new directory with a bootstrap list keeps the validator that other machines count on', async () => {
  await ranTogether('a');
  expect(await start('b', { isAlone: false })).toMatchObject({ data: at('a'), said: dataIsIn('warn', 'a') });
});

it('a deployment of 0.2.0 that takes a new directory at each start keeps its data, and is told where', async () => {
  await ranTogether('a');
  await rm(at('state/app/members'), { recursive: true });
  await ranTogether('a', 'b');
  expect(await start('c')).toMatchObject({ data: at('a'), said: dataIsIn('warn', 'a') });
});

it('a missing disk stops the members of its set, and no other directory', async () => {
  await ranTogether('disk/a', 'disk/b');
  await rm(at('disk'), { recursive: true });
  for (const name of ['disk/a', 'disk/b']) await expect(start(name)).rejects.toThrow('Mount its disk');
  expect(await start('c')).toEqual({ data: at('c'), meets: [], said: [] });
});

it('real nodes count in their own directories, also after a move', async () => {
  const { createMesh } = await import('../../../src/index.ts');
  const { validatorDataDir } = await import('../../../src/admin.ts');
  vi.stubEnv('QUORATE_STATE_DIR', at('state'));
  const logger = { debug: vi.fn(), info: vi.fn(), warn: vi.fn(), error: vi.fn() };
  const count = async (name: string, beside?: string): Promise<number> => {
    await using mesh = await createMesh({ mode: 'cluster', dataDir: at(name), listen: ['127.0.0.1:0'], logger });
    return await (beside === undefined ? mesh.coordination.counter('starts').add(1) : count(beside));
  };
  expect([await count('a'), await count('b'), await count('b', 'c'), await count('c')]).toEqual([1, 1, 2, 3]);
  expect(await validatorDataDir(at('c'))).toBe(at('b'));
  await rename(at('b'), at('moved'));
  expect([await count('moved'), await count('c'), await count('a')]).toEqual([4, 5, 2]);
  expect(logger.error.mock.calls).toEqual([]);
});
