/** A mesh of real processes loses every disk, and comes back from an encrypted archive on a real S3 server. */

import { randomBytes } from 'node:crypto';
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { constants, gunzipSync } from 'node:zlib';
import { afterAll, beforeAll, expect, test, vi } from 'vitest';
import { verifyArchive } from '../../src/admin.ts';
import { attempt } from '../../src/base/catching.ts';
import { createMesh, type Mesh } from '../../src/index.ts';
import { readEncryptionKeys } from '../../src/storage/encryption/keys.ts';
import type { ObjectStore } from '../../src/storage/objects/object-store.ts';
import { openArchiveStores } from '../../src/storage/objects/open.ts';
import { run } from '../cli/ran.ts';
import { lacksSeaweed, type Seaweed, startSeaweed } from '../storage/objects/seaweed.ts';
import { QuorateProcess } from './quorate-process.ts';

const secret = 'the-owl-flies-at-midnight';
const long = `${secret} ${randomBytes(100_000).toString('hex')} ${secret}`;
const patient = { timeoutMs: 120_000 };
const folder = mkdtempSync(join(tmpdir(), 'archive-'));
const keyFile = join(folder, 'key');
const withKey = ['--encryption-key-file', keyFile];
const running: QuorateProcess[] = [];
let seaweed: Seaweed;
let url: string;

beforeAll(async () => {
  seaweed = await startSeaweed();
  url = `${seaweed.url}/shop`;
  for (const [name, value] of Object.entries(seaweed.env)) vi.stubEnv(name, value);
});

afterAll(async () => {
  await killAll();
  await seaweed?.stop();
  vi.unstubAllEnvs();
  rmSync(folder, { recursive: true, force: true });
});

const killAll = () => Promise.all(running.splice(0).map((one) => one.destroy()));
const diskOf = (host: string): string => join(folder, 'disks', host);

function on(host: string, ...args: string[]): QuorateProcess {
  const env = { QUORATE_STATE_DIR: diskOf(host) };
  const started = new QuorateProcess([...args, ...withKey, '--json'], join(folder, 'run'), env);
  running.push(started);
  return started;
}

/** Resolves with the node's address. */
async function up(host: string, ...flags: string[]): Promise<string> {
  const module = join(import.meta.dirname, 'archive-worker.ts');
  const node = on(host, 'up', '--mesh', 'shop', '--archive', url, '--load', module, ...flags);
  return String((await node.json({ event: 'ready' }))['addresses']?.[0]);
}

function joinAt(...bootstrap: string[]): Promise<Mesh> {
  const options = { mode: 'cluster', mesh: 'shop', discover: false, logLevel: 'error' } as const;
  return createMesh({ ...options, bootstrap, coordination: patient, calls: patient });
}

async function startThree(): Promise<Mesh> {
  await run('keygen', '--encryption', '--out', keyFile);
  const dataDir = (host: string) => ['--data-dir', join(diskOf(host), 'data')];
  const ids = await Promise.all([...'abc'].map((host) => run('keygen', ...dataDir(host), ...withKey)));
  const group = ['--validators', ids.map(({ out }) => out.trim()).join(), '--f', '0'];
  const first = await up('a', ...dataDir('a'), ...group);
  const others = await Promise.all([...'bc'].map((host) => up(host, ...dataDir(host), ...group, '--bootstrap', first)));
  return joinAt(first, ...others);
}

/** Neither command names a directory. */
async function restoreOn(host: string, ...flags: string[]): Promise<Mesh> {
  const { code, out, err } = await on(host, 'restore', '--from', url, ...flags).ended;
  expect(code, out + err).toBe(0);
  expect(JSON.parse(out)).toMatchObject({ mesh: 'shop', losses: [] });
  expect(revealingFiles()).toEqual([]);
  const mesh = await joinAt(await up(host));
  await expect.poll(() => mesh.registry.lookup(`archived/${JSON.parse(out).node}`)).toBeDefined();
  return mesh;
}

/** Waits until every validator reports that the archive has all that happened so far. Returns the time that they vouch for. */
async function archived(mesh: Mesh): Promise<number> {
  for (const wanted = Date.now(); ; await pause(100)) {
    const asked = mesh.coordination.status().validators.map((id) => mesh.call<number>(`archived/${id}`, null));
    const vouched = Math.min(...(await Promise.all(asked)));
    if (vouched > wanted) return vouched;
  }
}

async function nextToken(mesh: Mesh): Promise<number> {
  await using lock = await mesh.coordination.lock('door');
  return lock.token;
}

const read = (mesh: Mesh, id: string) => mesh.call(id, null, { method: 'read' });

async function storeSecrets(mesh: Mesh): Promise<void> {
  await mesh.coordination.tasks('mail').add({ key: 'first', input: secret });
  await expect.poll(() => mesh.registry.count({})).toBe(3);
  await mesh.streams.get('news').append(secret);
  await mesh.agents.start('keeper', { id: 'keeper' });
  const states = { 'user/ada': secret, 'user/bob': long, keeper: secret };
  for (const [id, state] of Object.entries(states)) await mesh.call(id, state, { method: 'write' });
  for (const id of ['user/ada', 'user/bob']) await mesh.agents.stop(id);
  await using plan = await mesh.documents.open('plan', { durable: true });
  plan.getText('body').insert(0, secret);
  await plan.saved();
}

/** Each lane writes one key after the other. Returns when each write was acknowledged, and the time that was vouched for. */
async function killUnderLoad(mesh: Mesh) {
  const killing = new AbortController();
  const lanes: number[][] = [[], [], [], []];
  const writing = Promise.allSettled(
    lanes.map(async (times, lane) => {
      for (const map = mesh.coordination.map(`lane-${lane}`); ; await pause(5)) {
        await map.set(String(times.length), times.length, { signal: killing.signal });
        times.push(Date.now());
      }
    }),
  );
  await expect.poll(() => lanes.every((times) => times.length > 50)).toBe(true);
  const vouched = await archived(mesh);
  const token = await nextToken(mesh);
  await killAll();
  killing.abort();
  await writing;
  return { lanes, vouched, token };
}

/** Also looks into whatever begins like gzip. */
function reveals(content: Uint8Array): boolean {
  const bytes = Buffer.from(content);
  const magic = Buffer.of(0x1f, 0x8b, 8);
  for (let at = bytes.indexOf(magic); at >= 0; at = bytes.indexOf(magic, at + 1)) {
    const inside = attempt(() => gunzipSync(bytes.subarray(at), { finishFlush: constants.Z_SYNC_FLUSH }), Error);
    if (inside?.includes(secret)) return true;
  }
  return bytes.includes(secret);
}

function revealingFiles(): string[] {
  const files = readdirSync(folder, { recursive: true, withFileTypes: true }).filter((entry) => entry.isFile());
  expect(files.map(({ name }) => name)).toEqual(expect.arrayContaining(['feeds.log', 'pbft.log']));
  return files.map(({ parentPath, name }) => join(parentPath, name)).filter((file) => reveals(readFileSync(file)));
}

async function revealingObjects(store: ObjectStore, prefix = ''): Promise<string[]> {
  const found: string[] = [];
  for await (const { key } of store.list(prefix)) {
    if (reveals((await store.get(key)) as Uint8Array)) found.push(key);
  }
  return found;
}

test.skipIf(lacksSeaweed)('a mesh without disks comes back, at the latest point and at an earlier one', async () => {
  await using first = await startThree();
  await storeSecrets(first);
  await archived(first);
  await first.coordination.counter('between').add(1);
  await archived(first);
  // Points are in agreed time, which lags behind this clock after a view change.
  const { asOf } = await verifyArchive(url, { encryptionKey: readFileSync(keyFile, 'utf8') });
  const beforeDeletion = new Date(asOf).toISOString();
  await first.coordination.counter('between').add(1);
  await archived(first);
  expect(await first.agents.deleteAll('user')).toBe(2);
  await first.streams.get('news').append('later');
  const laterOffset = (await first.streams.get('news').info())?.lastOffset;
  const { group = '' } = first.coordination.status();
  const locations = () => first.coordination.status().archive?.validators.map(({ location }) => location);
  await expect.poll(locations).toEqual([url, url, url]);

  const { lanes, vouched, token } = await killUnderLoad(first);
  await first.stop();
  expect(revealingFiles()).toEqual([]);
  rmSync(join(folder, 'disks'), { recursive: true });

  await using latest = await restoreOn('d');
  for (const [lane, times] of lanes.entries()) {
    const entries = await Array.fromAsync(latest.coordination.map<number>(`lane-${lane}`).entries());
    expect(entries.map(({ value }) => value).sort((a, b) => a - b)).toEqual([...entries.keys()]);
    expect(entries.length).toBeGreaterThanOrEqual(times.filter((at) => at < vouched).length);
    expect(entries.length).toBeLessThanOrEqual(times.length + 1);
  }
  expect(await Array.fromAsync(latest.agents.all('user'))).toEqual([]);
  expect(await latest.coordination.tasks('mail').get('first')).toMatchObject({ input: secret });
  const plan = await latest.documents.open('plan', { durable: true });
  await expect.poll(() => plan.getText('body').toString()).toBe(secret);
  await expect.poll(() => latest.registry.lookup('keeper')?.node).toBe(latest.coordination.status().validators[0]);
  expect(await read(latest, 'keeper')).toBe(secret);
  const restoredToken = await nextToken(latest);
  expect(restoredToken).toBeGreaterThan(token);
  await latest.stop();
  await killAll();

  await using earlier = await restoreOn('e', '--at', beforeDeletion);
  expect(await nextToken(earlier)).toBeGreaterThan(restoredToken);
  // A cold read gives the store four seconds, and a busy machine may need those to open it.
  await archived(earlier);
  expect([await read(earlier, 'user/ada'), await read(earlier, 'user/bob')]).toEqual([secret, long]);
  const news = earlier.streams.get('news');
  for (const item of ['other', 'news']) await news.append(item);
  const resumed = Array.fromAsync(news.read({ after: laterOffset, live: false }));
  await expect(resumed).rejects.toMatchObject({ code: 'OUT_OF_RANGE' });
  await earlier.stop();
  await killAll();

  expect(revealingFiles()).toEqual([]);
  expect(await revealingObjects((await openArchiveStores(url, undefined, { readOnly: true })).root)).toEqual([]);
  // With the key, the same search does find the text.
  const opened = await openArchiveStores(url, readEncryptionKeys(readFileSync(keyFile, 'utf8')), { readOnly: true });
  for (const prefix of ['log/', 'blocks/'])
    expect(await revealingObjects(opened.ofGroup(group), prefix)).not.toEqual([]);
});
