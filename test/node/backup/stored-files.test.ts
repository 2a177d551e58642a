/** The check of a data directory fails exactly if a start does. */
import { chmod, cp, mkdir, mkdtemp, readdir, readFile, rm, stat, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { ensureNodeKey } from '../../../src/admin.ts';
import { createMesh, defineStateMachine, type NodeId } from '../../../src/index.ts';
import { checkStoredFiles } from '../../../src/node/backup/stored-files.ts';
import { groupOfLog } from '../../../src/protocols/pbft/driver/log-frames.ts';
import { openFileLog } from '../../../src/protocols/pbft/driver/write-ahead-log.ts';
import { checksummed } from '../../../src/storage/checksum.ts';

let folder: string;
let self: NodeId;
const log = 'validator/pbft.log';

const start = (dataDir: string, more = {}) =>
  createMesh({
    mode: 'cluster',
    mesh: 'kept',
    dataDir,
    logLevel: 'silent',
    coordination: { validators: [self], ...more },
  });

beforeAll(async () => {
  folder = await mkdtemp(join(tmpdir(), 'quorate-stored-'));
  self = await ensureNodeKey(join(folder, 'whole'));
  await using mesh = await start(join(folder, 'whole'));
  for (let times = 0; times < 5; times++) await mesh.coordination.counter('hits').add(1);
});
afterAll(() => rm(folder, { recursive: true, force: true }));

async function copy(): Promise<string> {
  const dataDir = await mkdtemp(join(folder, 'copy-'));
  await cp(join(folder, 'whole'), dataDir, { recursive: true });
  return dataDir;
}

const write = (content: string) => (file: string) => writeFile(file, content);
const flip = (at: number) => async (file: string) => {
  const content = await readFile(file);
  content.writeUInt8(content.readUInt8(at) ^ 1, at);
  await writeFile(file, content);
};
/** Keeps the header and the first records, as a disk does that has lost the blocks after them. */
const loseEnd = async (file: string) => {
  const content = await readFile(file);
  await writeFile(file, content.fill(0, content.findLastIndex((byte) => byte !== 0) >> 1));
};
const makeFolder = (file: string) => rm(file).then(() => mkdir(file));

async function appendUnreadable(file: string): Promise<void> {
  const opened = await openFileLog(join(file, '..'), groupOfLog(await readFile(file)) as Uint8Array);
  opened.append({ kind: 'prepared', epoch: 0, view: 0, seq: 99, bytes: Uint8Array.of(1, 2, 3) });
  await opened.close();
}

/** Returns the name, size and time of change of everything in a directory. */
async function listing(dataDir: string) {
  const names = ['.', ...(await readdir(dataDir, { recursive: true }))];
  return Promise.all(names.map((name) => stat(join(dataDir, name)).then(({ size, mtimeMs }) => [name, size, mtimeMs])));
}

it.each<[string, string, string, (file: string) => Promise<unknown>]>([
  ['ok', log, 'is whole', async () => undefined],
  ['fail', log, 'has a damaged header', flip(3)],
  ['fail', log, 'has a damaged record', flip(600)],
  ['fail', log, 'is empty', write('')],
  ['fail', log, 'is gone', rm],
  ['fail', log, 'has lost its end', loseEnd],
  ['fail', 'validator', 'is gone', (path) => rm(path, { recursive: true })],
  ['fail', log, 'is a folder', makeFolder],
  ['fail', log, 'has a whole record that means nothing', appendUnreadable],
  ['fail', 'node.key', 'is damaged', write('key')],
  ['fail', 'node.key', 'is readable by others', (file) => chmod(file, 0o644)],
  ['fail', 'node.epoch', 'is damaged', write('7')],
  ['ok', 'node.epoch', 'is gone', rm],
  ['fail', 'layout', 'is of a later version', write('999\n')],
  ['fail', 'layout', 'is damaged', write('?')],
  ['ok', 'layout', 'is gone', rm],
  ['fail', 'feeds.log', 'is a folder', makeFolder],
  ['ok', 'feeds.log', 'is damaged', write('feeds')],
  ['warn', 'validators', 'is damaged', write('00')],
])('says %s if %s %s, as the start does, and writes nothing', async (level, name, _, harm) => {
  const dataDir = await copy();
  await harm(join(dataDir, name));
  const before = await listing(dataDir);
  const findings = await checkStoredFiles(dataDir);
  expect(findings).toMatchObject([{ level, found: expect.stringContaining(dataDir) }]);
  expect(await listing(dataDir)).toEqual(before);
  const started = start(dataDir).then((mesh) => mesh.stop());
  if (level === 'fail') await expect(started).rejects.toMatchObject({ name: 'QuorateError' });
  else await started;
});

it('passes over the damaged log of an earlier group', async () => {
  const dataDir = await copy();
  const former = join(dataDir, `validator-${'a'.repeat(16)}`);
  await mkdir(former);
  await writeFile(join(former, 'started'), checksummed('a'.repeat(64)));
  await writeFile(join(former, 'pbft.log'), 'damaged');
  expect(await checkStoredFiles(dataDir)).toMatchObject([{ level: 'ok' }]);
});

it('finds nothing wrong while the node works, nor with a state machine of the application', async () => {
  const dataDir = await copy();
  const sum = defineStateMachine({
    name: 'sum',
    version: 1,
    initial: () => 0,
    apply: (state: number, add: number) => ({ state: state + add, result: state + add }),
  });
  await using mesh = await start(dataDir, { machines: [sum] });
  const machine = mesh.coordination.stateMachine(sum);
  const submit = async () => {
    for (let times = 0; times < 100; times++) await machine.submit(1);
  };
  // Enough for a checkpoint, which holds the state of the machine.
  for (let round = 0; round < 3; round++) {
    const [findings] = await Promise.all([checkStoredFiles(dataDir), submit()]);
    expect(findings).toMatchObject([{ level: 'ok' }]);
  }
  await mesh.stop();
  expect(await checkStoredFiles(dataDir)).toMatchObject([{ level: 'ok', found: expect.stringContaining("'sum'") }]);
});

it('warns of a validator that kept its log in memory, which cannot start in that way again', async () => {
  const dataDir = await copy();
  for (const name of await readdir(dataDir))
    if (/^(validator$|starts-|votes-)/.test(name)) await rm(join(dataDir, name), { recursive: true });
  await (await start(dataDir, { durable: false })).stop();
  expect(await checkStoredFiles(dataDir)).toMatchObject([{ level: 'warn', found: expect.stringContaining('memory') }]);
  await expect(start(dataDir, { durable: false })).rejects.toMatchObject({ code: 'VALIDATOR_FAILED' });
});
