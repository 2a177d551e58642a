import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { afterEach, beforeEach, expect, it } from 'vitest';
import * as Y from 'yjs';
import { backupDataDir, ensureNodeKey, restoreDataDir } from '../../../src/admin.ts';
import { realClock } from '../../../src/base/runtime/clock.ts';
import { documentsIn } from '../../../src/node/files/document-file.ts';
import { DocumentStore } from '../../../src/protocols/documents/copies/document-store.ts';

let dir: string;
let logged: string[];
beforeEach(async () => {
  dir = await mkdtemp(join(tmpdir(), 'quorate-documents-'));
  logged = [];
});
afterEach(() => rm(dir, { recursive: true, force: true }));

function start(dataDir = dir) {
  const store = new DocumentStore({
    open: documentsIn(dataDir, { error: (message) => void logged.push(message) }),
    clock: realClock,
    log: (_, message) => logged.push(message),
    onError: (error) => expect.unreachable(String(error)),
  });
  return Object.assign(store, { [Symbol.asyncDispose]: () => store.close() });
}

async function append(store: DocumentStore, name: string, words: string): Promise<void> {
  const copy = await store.open(name, new Y.Doc());
  copy.doc.getText().insert(copy.doc.getText().length, words);
  await copy.close();
}

async function read(store: DocumentStore, name: string): Promise<string> {
  const copy = await store.open(name, new Y.Doc());
  await copy.close();
  return copy.doc.getText().toString();
}

it('creates no file until a document has content', async () => {
  await using store = start();
  expect([await store.list(), await read(store, 'plan'), await store.remove('plan')]).toEqual([[], '', false]);
  expect(await readdir(dir)).toEqual([]);
});

it('has all that was saved after its process is killed', async () => {
  for (const lines of [3, 8, 21]) {
    const child = spawn(process.execPath, [join(import.meta.dirname, 'document-worker.ts'), dir], {
      stdio: ['ignore', 'pipe', 'inherit'],
    });
    const saved: number[] = [];
    createInterface(child.stdout).on('line', (line) => {
      if (saved.push(Number(line)) === lines) setTimeout(() => child.kill('SIGKILL'), lines);
    });
    expect(await once(child, 'close')).toEqual([null, 'SIGKILL']);
    await using store = start();
    const numbers = (await store.open('plan', new Y.Doc())).doc.getArray('numbers').toArray();
    expect(numbers.length).toBeGreaterThanOrEqual(saved.at(-1) as number);
    expect([numbers, logged]).toEqual([[...numbers.keys()], []]);
  }
});

const page = 4096;
const names = Array.from({ length: 40 }, (_, index) => `note ${index}`);
const contentOf = (name: string): string => `<${name}>`.repeat(100);
const zeroPage = (file: Buffer, at: number): Buffer => file.fill(0, at - (at % page), at - (at % page) + page);

it.each([
  {
    damage: 'a changed byte',
    spoil: (file: Buffer) => file.fill(33, file.indexOf('<note 20>'), file.indexOf('<note 20>') + 1),
  },
  { damage: 'a lost page', spoil: (file: Buffer) => zeroPage(file, file.indexOf('<note 20>')) },
  // The pages begin with the schema, the map for shrinking, and the roots of the table and of the index.
  { damage: 'a lost index', spoil: (file: Buffer) => zeroPage(file, 3 * page) },
  { damage: 'a lost end', spoil: (file: Buffer) => file.subarray(0, -page) },
  { damage: 'a lost header', isHopeless: true, spoil: (file: Buffer) => zeroPage(file, 0) },
])('reports $damage, and goes on with what can be read', async ({ isHopeless, spoil }) => {
  const first = start();
  await Promise.all(names.map((name) => append(first, name, contentOf(name))));
  await first.close();
  const file = join(dir, 'documents.db');
  const spoiled = spoil(await readFile(file));
  await writeFile(file, spoiled);
  await using store = start();
  const found = await Promise.all(names.map((name) => read(store, name)));
  const kept = isHopeless ? [] : names.filter((name) => spoiled.includes(contentOf(name)));
  expect(found).toEqual(names.map((name) => (kept.includes(name) ? contentOf(name) : '')));
  expect(logged[0]).toContain('was damaged');
  expect(spoiled.equals(await readFile(join(dir, 'documents.damaged')))).toBe(true);
  await append(store, 'new', 'words');
  expect(await read(store, 'new')).toBe('words');
  expect(await store.list()).toEqual(expect.arrayContaining(kept));
});

it('writes again when a full disk has room', async ({ skip }) => {
  if (spawnSync('mount', ['-t', 'tmpfs', '-o', 'size=1m', 'tmpfs', dir]).status !== 0) skip('only root may mount');
  try {
    const store = start();
    await append(store, 'plan', 'a');
    await expect(writeFile(join(dir, 'ballast'), new Uint8Array(2 << 20))).rejects.toThrow('ENOSPC');
    await expect(append(store, 'plan', 'b'.repeat(100_000))).rejects.toThrow('the disk is full');
    expect(store.problem).toContain('the disk is full');
    const copy = await store.open('plan', new Y.Doc());
    await rm(join(dir, 'ballast'));
    await copy.saved();
    expect(store.problem).toBeUndefined();
    await store.close();
    await using again = start();
    expect(await read(again, 'plan')).toHaveLength(100_001);
  } finally {
    spawnSync('umount', ['--lazy', dir]);
  }
});

it('is in the backup of a running node', async () => {
  const [node, backup, restored] = ['node', 'backup', 'restored'].map((name) => join(dir, name)) as [
    string,
    string,
    string,
  ];
  await ensureNodeKey(node);
  await using store = start(node);
  await append(store, 'plan', 'a'.repeat(3 << 20));
  await append(store, 'plan', 'before');
  await backupDataDir(node, backup);
  await append(store, 'plan', 'after');
  await restoreDataDir(backup, restored);
  await using again = start(restored);
  expect([await again.list(), (await read(again, 'plan')).slice((3 << 20) - 1)]).toEqual([['plan'], 'abefore']);
});
