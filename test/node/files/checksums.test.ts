/** Every file that a node keeps has a checksum, and every folder is synced into its parent. */
import fs, {
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { tmpdir } from 'node:os';
import { dirname, join, relative } from 'node:path';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { checkStoredFiles } from '../../../src/admin.ts';
import { createMesh, type MeshOptions } from '../../../src/index.ts';
import { readWithCopy, replaceWithCopy } from '../../../src/migrate/verbatim-files.ts';
import { readClaims, writeClaims } from '../../../src/node/files/claims-file.ts';
import { checksummed, hasChecksum, verified } from '../../../src/storage/checksum.ts';

let state: string;
beforeEach(() => {
  state = mkdtempSync(join(tmpdir(), 'quorate-checksums-'));
  vi.stubEnv('QUORATE_STATE_DIR', state);
});
afterEach(() => {
  vi.restoreAllMocks();
  vi.unstubAllEnvs();
  syncBuiltinESMExports();
  rmSync(state, { recursive: true });
});

const logger = { debug() {}, info() {}, warn() {}, error() {} };
const start = (options: Partial<MeshOptions> = {}) => createMesh({ mode: 'cluster', mesh: 'app', logger, ...options });
const inNode = (name: string): string => join(state, 'app', 'node-1', name);
const text = (file: string): string => readFileSync(file, 'utf8');

async function run(options?: Partial<MeshOptions>): Promise<string> {
  await using mesh = await start(options);
  await mesh.coordination.counter('c').add(1);
  return mesh.id;
}

const entries = () =>
  readdirSync(state, { recursive: true, withFileTypes: true }).map((entry) => ({
    path: join(entry.parentPath, entry.name),
    isFile: entry.isFile(),
  }));

/** Changes one letter or digit as a disk would, without a new time. */
function rot(file: string, at: number): void {
  const [{ atimeMs, mtimeMs }, content] = [statSync(file), readFileSync(file)];
  content[at] = content[at] === 0x32 ? 0x33 : 0x32;
  writeFileSync(file, content);
  utimesSync(file, atimeMs / 1_000, Math.round(mtimeMs) / 1_000);
}

/** Formats with a checksum of their own, for the file or for each record. */
const checkThemselves =
  /\/(node\.epoch|data\.key(\.copy)?|feeds\.log|pbft\.log|(rows|values|states|documents)\.db(-wal)?)$/;
/** These say only which processes run, and are never read after those have ended. */
const ofProcesses = /\/(node\.lock|node\.owner|running\/[^/]+|\w+\.db-shm)$/;

function isChecked(file: string): boolean {
  const content = text(file);
  if (content === '' || checkThemselves.test(file) || ofProcesses.test(file)) return true;
  // An encrypted file is authenticated.
  if (content.startsWith('encrypted key of node') || file.endsWith(join('sealed', 'peers.json'))) return true;
  const copy = fs.existsSync(`${file}.copy`) ? text(`${file}.copy`) : content;
  return hasChecksum(copy) && verified(copy) !== undefined;
}

it('no file of a state directory lacks a checksum, and no folder is left unsynced', async () => {
  const { open, mkdir } = fs.promises;
  const unsynced = new Set<string>();
  const made = new Set<string>();
  vi.spyOn(fs.promises, 'mkdir').mockImplementation(async (path, options) => {
    const first = await mkdir(path, options);
    for (const set of [made, unsynced]) set.add(String(path));
    return first;
  });
  vi.spyOn(fs.promises, 'open').mockImplementation(async (path, ...rest) => {
    const handle = await open(path, ...rest);
    const sync = handle.sync.bind(handle);
    handle.sync = () => {
      for (const folder of unsynced) if (dirname(folder) === path) unsynced.delete(folder);
      return sync();
    };
    return handle;
  });
  syncBuiltinESMExports();

  await using first = await start({ home: 'eu' });
  await using _given = await start({ dataDir: join(state, 'disks', 'given') });
  await using _sealed = await start({ dataDir: join(state, 'disks', 'sealed'), encryptionKey: 'ab'.repeat(32) });
  await using _zone = await start({ mode: 'hybrid', zone: 'till' });
  await first.coordination.map('files').set('large', 'x'.repeat(200_000));
  await first.coordination.counter('c', { scope: 'home' }).add(1);
  await using document = await first.documents.open('plan');
  document.getText('text').insert(0, 'a');
  await writeClaims(inNode(''), { group: 7 });
  for (const node of [_zone, _sealed, _given, first]) await node.stop();

  const files = entries().filter(({ isFile }) => isFile);
  expect(files.length).toBeGreaterThan(30);
  expect(files.filter(({ path }) => !isChecked(path)).map(({ path }) => relative(state, path))).toEqual([]);
  expect(entries().filter(({ path, isFile }) => !isFile && (!made.has(path) || unsynced.has(path)))).toEqual([]);
});

it.each([
  ['node.key', 70, 'Restore it from a backup'],
  ['layout', 0, 'layout in it is damaged'],
  ['admission.json', 12, 'delete its last line'],
])('one wrong character in %s stops the start, and says what to do', async (name, at, advice) => {
  await run();
  if (name === 'admission.json') writeFileSync(inNode(name), checksummed('{"excluded":[]}'));
  rot(inNode(name), at);
  await expect(start()).rejects.toThrow(advice);
  expect(await checkStoredFiles(inNode(''))).toMatchObject([{ level: 'fail' }]);
});

it('a group or a claim with one wrong character is not used, and the advice works', async () => {
  await run();
  await writeClaims(inNode(''), { a: 7 });
  rot(inNode('archive-claims'), 5);
  rot(inNode('validators'), 60);
  expect(await readClaims(inNode(''))).toEqual({});
  expect(await checkStoredFiles(inNode(''))).toMatchObject([{ level: 'warn' }, { level: 'warn' }]);
  const error = vi.fn();
  await (await start({ logger: { ...logger, error } })).stop();
  expect(error.mock.calls[0]?.[0]).toMatch(/validators is damaged.* delete that file/);
  rmSync(inNode('validators'));
  await using mesh = await start();
  expect(await mesh.coordination.counter('c').add(1)).toBe(2);
});

it('the files of an earlier release get a checksum, but not a key that the user keeps elsewhere', async () => {
  const id = await run();
  const names = ['node.key', 'layout', 'validators'];
  const written = names.map((name) => text(inNode(name)));
  for (const name of names) writeFileSync(inNode(name), verified(text(inNode(name))) ?? '');
  const key = text(inNode('node.key'));
  expect(await run()).toBe(id);
  expect(names.map((name) => text(inNode(name)))).toEqual(written);

  writeFileSync(join(state, 'secret'), key, { mode: 0o600 });
  rmSync(inNode('node.key'));
  symlinkSync(join(state, 'secret'), inNode('node.key'));
  expect(await run()).toBe(id);
  expect(text(inNode('node.key'))).toBe(key);
});

it('a copy mends damage to its file, but does not undo what an earlier release has written since', async () => {
  const file = join(state, 'seat');
  await replaceWithCopy(file, 'node-1');
  rot(file, 5);
  expect([text(file), await readWithCopy(file)]).toEqual(['node-2', 'node-1']);
  utimesSync(file, 1, 1);
  expect(await readWithCopy(file)).toBe('node-2');

  await replaceWithCopy(file, 'node-1');
  rot(`${file}.copy`, 19);
  expect(await readWithCopy(file)).toBe('node-1');
});
