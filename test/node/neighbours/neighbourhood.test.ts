import { existsSync } from 'node:fs';
import { mkdir, mkdtemp, rename, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import type { NodeId } from '../../../src/base/identity/node-id.ts';
import { ofWholeMesh } from '../../../src/node/files/group-directories.ts';
import { ensureNodeKey } from '../../../src/node/files/node-key.ts';
import { groupMemory } from '../../../src/node/files/validator-files.ts';
import { type Neighbourhood, openNeighbourhood, type Seat } from '../../../src/node/neighbours/neighbourhood.ts';
import { defineGroup, encodeDefinition } from '../../../src/protocols/store/group/definition.ts';
import { lockDataDir } from '../../../src/storage/data-dir.ts';
import { stateDirectory, stateDirectoryIn } from '../../../src/storage/state-directory.ts';

let state: string;
let open: Neighbourhood[];
beforeEach(async () => {
  state = await mkdtemp(join(tmpdir(), 'quorate-site-'));
  open = [];
});
afterEach(async () => {
  for (const here of open) await here.close();
  await rm(state, { recursive: true, force: true });
});

const seatOf = ({ seat }: Neighbourhood): Seat => seat as Seat;

async function start(
  mesh: string,
  dataDir?: string,
  machines: string[] = [],
  dialsOut = false,
  zone?: string,
): Promise<Neighbourhood> {
  const logger = { info: () => {}, warn: (text: string) => expect(text).toMatch(/^The data of mesh/) };
  const here = await openNeighbourhood(state, {
    mesh,
    zone,
    dataDir,
    dialsOut,
    isAlone: !dialsOut,
    mayDecide: true,
    machines,
    signal: undefined,
    logger,
  });
  open.push(here);
  await ensureNodeKey(here.dataDir);
  await here.listening(['/ip4/127.0.0.1/tcp/4700']);
  return here;
}

it('leaves alone the file that a starting node is writing, and removes it at the next start if it stays', async () => {
  const first = await start('app', undefined, [], false, 'till-1');
  const unfinished = join(dirname(first.dataDir), 'running', '1-0bd88f32.1.58f75e05.tmp');
  await writeFile(unfinished, '');
  await seatOf(first).isLast();
  await start('app', undefined, [], false, 'till-2');
  await start('app');
  expect(existsSync(unfinished)).toBe(true);
  await start('app', undefined, [], false, 'till-1');
  expect(existsSync(unfinished)).toBe(false);
});

it('takes no directory of another mesh whose name begins alike', async () => {
  const first = await start('app', join(state, 'app-billing'));
  await first.close();
  const second = await start('app');
  expect(second.validatorDir).toBe(first.dataDir);
  expect(second.dataDir).toBe(join(state, 'app', 'node-1'));
});

it('asks for the seat only where the seat is meant', async () => {
  const first = await start('app');
  const other = await start('app', join(state, 'other'));
  const asked: boolean[] = [];
  const failed = start('app', join(state, 'other')).catch((error: { code: string }) => error.code);
  while (asked.length < 5) asked.push(await seatOf(first).isWanted());
  expect(await failed).toBe('DATA_DIR_LOCKED');
  expect(asked).toEqual(asked.map(() => false));
  expect(await seatOf(other).isLast()).toBe(false);
});

it('gives a kept seat back to the node that starts with it', async () => {
  const first = await start('app');
  const second = await start('app');
  await first.close();
  const kept = await seatOf(second).keep();
  const validator = await lockDataDir(first.dataDir);
  const again = start('app');
  while (!(await seatOf(second).isWanted()));
  await validator.release();
  await kept.release();
  expect((await again).dataDir).toBe(first.dataDir);
});

it('leaves the seat to a process that defines its state machines', async () => {
  const first = await start('app', undefined, ['sum']);
  await first.declareMachines();
  await first.close();
  const plain = await start('app');
  expect([plain.dataDir, await plain.missingMachines()]).toEqual([join(state, 'app', 'node-2'), ['sum']]);
  expect((await start('app', undefined, ['sum', 'more'])).dataDir).toBe(first.dataDir);
});

it('gives a node the same directory, whichever machines its bootstrap list names', async () => {
  const first = await start('app');
  await first.close();
  const joining = await start('app', undefined, [], true);
  expect(joining).toMatchObject({ dataDir: first.dataDir, validatorDir: first.dataDir, neighbourDialsOut: false });
  expect((await start('app')).neighbourDialsOut).toBe(true);
});

describe('the directory `joined` of earlier releases', () => {
  /** Leaves a validator's directory as such a release did. */
  async function leave(root: string, founder?: NodeId): Promise<string> {
    const dataDir = join(state, root, 'node-1');
    const id = await ensureNodeKey(dataDir);
    await groupMemory(dataDir).save(encodeDefinition(defineGroup('app', [founder ?? id], 0)));
    await writeFile(join(state, root, 'seat'), dataDir);
    return dataDir;
  }

  it.each([true, false])('is used where it is (dials out: %s)', async (dialsOut) => {
    const dataDir = await leave('app/joined');
    expect(await start('app', undefined, [], dialsOut)).toMatchObject({ dataDir, validatorDir: dataDir });
  });

  it('is not chosen over another set of data, unless the user says so', async () => {
    const [own, joined] = [await leave('app'), await leave('app/joined')];
    await expect(start('app')).rejects.toMatchObject({
      code: 'DATA_DIR_UNUSABLE',
      data: { reason: 'two-directories', directories: [own, joined] },
    });
    for (const dataDir of [own, joined]) expect((await start('app', dataDir)).validatorDir).toBe(dataDir);
    for (const here of open) await here.close();
    await rename(own, join(state, 'away'));
    expect((await start('app')).dataDir).toBe(joined);
  });

  it('needs no choice if both sets follow one group', async () => {
    const own = await leave('app');
    await leave('app/joined', await ensureNodeKey(own));
    expect((await start('app')).dataDir).toBe(own);
  });
});

it('founds nothing anew where the disk of the seat is missing', async () => {
  const elsewhere = join(state, 'disk', 'node');
  const first = await start('app', elsewhere);
  await first.close();
  await rm(join(state, 'disk'), { recursive: true });
  await expect(start('app')).rejects.toMatchObject({ code: 'DATA_DIR_UNUSABLE' });
  await writeFile(join(state, 'app', 'seat'), join(state, 'app', 'node-1'));
  expect((await start('app')).validatorDir).toBe(join(state, 'app', 'node-1'));
});

it('keeps state in the home of the user, or below the data directory of a user without one', () => {
  const home = process.env['HOME'];
  try {
    process.env['HOME'] = state;
    expect(stateDirectory(undefined, {})).toBe(join(state, '.local', 'state', 'quorate'));
    process.env['HOME'] = '';
    expect(stateDirectory(undefined, {})).toBeUndefined();
    expect(stateDirectory('/data', {})).toBe(stateDirectoryIn('/data'));
  } finally {
    process.env['HOME'] = home;
  }
});

it('leads to the nodes of other zones, and tells whether these know who decides for the mesh', async () => {
  const address = '/ip4/127.0.0.1/tcp/4700';
  const till = await start('app', undefined, [], false, 'till-1');
  expect(till).toMatchObject({ neighbours: [], beside: [], isDecidedBeside: false });
  expect(await start('app', undefined, [], false, 'till-2')).toMatchObject({ neighbours: [], beside: [address] });
  expect(await start('app')).toMatchObject({ neighbours: [], beside: [address, address], isDecidedBeside: false });
  await mkdir(ofWholeMesh(till.dataDir));
  await groupMemory(ofWholeMesh(till.dataDir)).save(new Uint8Array([1]));
  expect(await start('app')).toMatchObject({ neighbours: [address], isDecidedBeside: true });
  expect(await start('other')).toMatchObject({ neighbours: [], beside: [], isDecidedBeside: false });
});

it('gives a kept seat in `joined` back to its node', async () => {
  const [founder, first] = [await start('app'), join(state, 'first')];
  await ensureNodeKey(first);
  await mkdir(join(state, 'app', 'joined'));
  await writeFile(join(state, 'app', 'joined', 'seat'), first);
  const group = encodeDefinition(defineGroup('app', [await ensureNodeKey(founder.dataDir)], 0));
  for (const dataDir of [founder.dataDir, first]) await groupMemory(dataDir).save(group);
  const second = await start('app', join(state, 'app', 'joined', 'node-1'), [], true);
  const kept = await seatOf(second).keep();
  const validator = await lockDataDir(first);
  const again = start('app', first, [], true);
  while (!(await Promise.race([again, seatOf(second).isWanted()])));
  await validator.release();
  await kept.release();
  expect(await again).toMatchObject({ dataDir: first, validatorDir: first });
});

it('a process that has begun to stop is no heir of the validator', async () => {
  const holder = await start('shop');
  const other = await start('shop');
  expect(await seatOf(holder).isLast()).toBe(false);
  await other.stopping();
  expect(await seatOf(holder).isLast()).toBe(true);
  await other.close();
  await start('shop');
  expect(await seatOf(holder).isLast()).toBe(false);
});
