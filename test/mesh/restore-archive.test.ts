/** Real nodes that are restored from an archive in a folder. */

import { existsSync, rmSync, truncateSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { seededRng } from '../../src/base/runtime/clock.ts';
import { defineStateMachine, type Mesh } from '../../src/index.ts';
import { listArchive, restoreFromArchive } from '../../src/node/backup/from-archive.ts';
import { deleteExpiredGroups } from '../../src/protocols/store/archive/expired-groups.ts';
import { HeadObject, succeeded } from '../../src/protocols/store/archive/head.ts';
import { ArchivePart } from '../../src/protocols/store/archive/part.ts';
import { openArchiveStores } from '../../src/storage/objects/open.ts';
import { run } from '../cli/ran.ts';
import { directory, failure, node } from './mesh-nodes.ts';

const text = (seed: number) => Buffer.from(seededRng(seed).bytes(600_000)).toString('base64');
const values = (mesh: Mesh) => mesh.coordination.map<string>('values');
const tally = defineStateMachine({
  name: 'sum',
  version: 1,
  initial: () => 0,
  apply: (state: number, by: number) => ({ state: state + by, result: state + by }),
});
const timeoutMs = 120_000;

async function place() {
  const root = await directory();
  const archive = join(root, 'archive');
  const stores = await openArchiveStores(archive, undefined);
  return {
    archive,
    stores,
    async expire(days: number) {
      const { head } = await new HeadObject(stores.root, 'default').read();
      const part = new ArchivePart(stores, head!.terms[0].group);
      await deleteExpiredGroups({ stores, part, keepMs: 0 }, head!, Date.now() + days * 86_400_000);
    },
    found: (name: string) =>
      node({ archive, dataDir: join(root, name), coordination: { validators: ['self'], timeoutMs } }),
    async restore(name: string, options: Parameters<typeof restoreFromArchive>[2] = {}) {
      const dataDir = join(root, name);
      expect((await restoreFromArchive(archive, dataDir, options)).losses).toEqual([]);
      return node({ dataDir, coordination: { timeoutMs }, ...(options.full !== true && { archive }) });
    },
    /** Waits until the mesh's own part has a snapshot with all its values. */
    async partOf(mesh: Mesh) {
      const part = new ArchivePart(stores, mesh.status().coordination.group as string);
      await expect.poll(async () => (await part.base())?.snapshot.borrows).toBe(false);
      return part;
    },
  };
}

async function write(mesh: Mesh, key: string, seed: number) {
  await values(mesh).set(key, text(seed));
  await expect.poll(() => mesh.status().coordination.archive?.lagMs).toBe(0);
}

const has = async (mesh: Mesh, key: string, seed: number) => (await values(mesh).get(key))?.value === text(seed);

it('a restored mesh takes over the values of its ancestor, and deletes that after the retention', async () => {
  const { archive, stores, expire, found, restore, partOf } = await place();
  const first = await found('first');
  await write(first, 'a', 1);
  const { token } = await first.coordination.lock('one');
  const ancestors = [{ group: (await partOf(first)).group, seq: 0 }];
  await first.stop();

  const second = await restore('second');
  expect((await second.coordination.lock('two')).token).toBeGreaterThan(token);
  await write(second, 'b', 2);
  await partOf(second);
  await second.stop();
  await expire(6);
  expect(await listArchive(archive)).toHaveLength(2);
  const third = await restore('third', { full: true });
  expect([await has(third, 'a', 1), await has(third, 'b', 2)]).toEqual([true, true]);

  await expire(8);
  expect(await Array.fromAsync(stores.root.list(`${ancestors[0]?.group}/`))).toEqual([]);
  expect(await has(await restore('fourth'), 'a', 1)).toBe(true);
});

it('a restored node that is started without its archive says so when a large value is read', async () => {
  const { archive, found } = await place();
  const first = await found('first');
  await write(first, 'a', 1);
  await first.stop();
  const dataDir = join(archive, '../second');
  await restoreFromArchive(archive, dataDir);
  const second = await node({ dataDir, coordination: { timeoutMs } });
  expect((await failure(values(second).get('a'), 'ARCHIVE_UNAVAILABLE')).message).toContain('Set archive');
});

it('a damaged value is named by a rehearsal, a listing and a restore, and else by the restored mesh', async () => {
  const { archive, stores, found, restore } = await place();
  const first = await found('first');
  await write(first, 'a', 1);
  await first.stop();
  const objects = () => Array.fromAsync(stores.root.list(''));
  const ask = (flag: string) => run('restore', '--from', archive, flag);
  const before = await objects();
  expect(await ask('--verify')).toMatchObject({ code: 0, out: expect.stringContaining('Nothing is lost') });
  expect((await ask('--list')).code).toBe(0);
  expect(await objects()).toEqual(before);

  for (const { key, bytes } of before) if (bytes > 100_000) truncateSync(join(archive, key), bytes - 1);
  const loss = 'the archive lacks 1 of the large values in use';
  expect(await ask('--verify')).toMatchObject({ code: 1, out: expect.stringContaining(loss) });
  expect(await ask('--list')).toMatchObject({ code: 1, out: expect.stringContaining('blocks of large values') });
  expect((await restoreFromArchive(archive, join(archive, '../checked'))).losses).toEqual([loss]);
  const quick = await restore('quick', { checkValues: false });
  await expect.poll(() => JSON.stringify(quick.health().findings)).toMatch(/large value/);
});

it('neither a drill nor another mesh with the same prefix harms a running one', async () => {
  const { archive, found, restore, partOf } = await place();
  const live = await found('live');
  await write(live, 'a', 1);
  const { group } = await partOf(live);
  const drill = await restore('drill');
  await write(drill, 'a', 2);
  await write(await found('other'), 'a', 3);
  await write(live, 'b', 4);
  expect((await listArchive(archive)).map(({ role }) => role)).toEqual(['current', 'copy', 'other']);
  expect([live, drill].map((mesh) => mesh.status().members.alive)).toEqual([1, 1]);

  expect((await failure(restore('refused'), 'INVALID_ARGUMENT')).message.match(/\(group /g)).toHaveLength(2);
  await failure(restore('refused', { group, at: 0 }), 'NOT_FOUND');
  expect(existsSync(join(archive, '../refused'))).toBe(false);
  const again = await restore('again', { group: group.slice(0, 12) });
  expect([await has(again, 'a', 1), await has(again, 'b', 4)]).toEqual([true, true]);
});

it('restores the large states of a hybrid node that reaches no validators of its mesh, or names what is lost', async () => {
  const { archive } = await place();
  const dataDir = (name: string) => join(archive, '..', name);
  async function device(name: string) {
    const mesh = await node({ mode: 'hybrid', archive, dataDir: dataDir(name), coordination: { timeoutMs } });
    const notes = mesh.agents.define(
      'notes',
      ({ state, save }) => ({
        put: (next: string) => save(next),
        first: () => state,
      }),
      { consistency: 'eventual' },
    );
    return { mesh, notes };
  }
  const states = { inline: 'abc', short: text(1).slice(0, 20_000), long: text(2) };
  const first = await device('first');
  await expect.poll(() => first.mesh.status().coordination.zone?.archive?.earliest).toBeDefined();
  for (const [id, state] of Object.entries(states)) {
    const agent = await first.notes.start({ id });
    for (const next of [text(3), state]) await agent.put(next);
  }
  const group = first.mesh.status().coordination.zone?.group as string;
  await first.mesh.stop();

  expect((await restoreFromArchive(archive, dataDir('second'))).losses).toEqual([]);
  const part = new ArchivePart(await openArchiveStores(archive, undefined), group);
  for (const { key, bytes } of await Array.fromAsync(part.store.list('blocks/'))) {
    if (bytes > 10_000) rmSync(join(archive, group, key));
  }
  expect((await restoreFromArchive(archive, dataDir('damaged'))).losses).toEqual([
    'the archive lacks the latest state of 2 of the agents, such as long, short',
  ]);
  // This group's archive gets them from the restored disk.
  const { mesh } = await device('second');
  await expect.poll(() => mesh.status().coordination.zone?.archive?.earliest).toBeDefined();
  await mesh.stop();
  expect((await restoreFromArchive(archive, dataDir('third'))).losses).toEqual([]);
  const { notes } = await device('third');
  for (const [id, state] of Object.entries(states)) {
    await expect.poll(async () => (await (await notes.start({ id })).first()) === state).toBe(true);
  }
});

it('takes over with an empty or outdated directory, but not with a wrong key or a copy', async () => {
  const { archive: url } = await place();
  const at = (name: string) => join(url, '..', name);
  const start = (name: string, encryptionKey = 'ab'.repeat(32)) =>
    node({ archive: { url, takeOver: true }, dataDir: at(name), encryptionKey, coordination: { timeoutMs } });
  const first = await start('first');
  await write(first, 'a', 1);
  await failure(start('wrong', 'cd'.repeat(32)), 'KEY_INVALID');
  const copy = await restoreFromArchive(url, at('copy'), { copy: true, encryptionKey: 'ab'.repeat(32) });
  expect(copy.isCopy).toBe(true);
  expect((await failure(start('copy'), 'DATA_DIR_UNUSABLE')).message).toContain('is a copy');
  await values(first).set('b', text(2));
  const second = await start('second');
  await first.stop();
  // A handover loses nothing, so it has no grace period.
  await (await second.coordination.lock('gpu', { timeoutMs: 5_000 })).release();
  await values(second).set('c', text(3));
  await second.stop();
  expect((await start('second')).id).toBe(second.id);
  const third = await start('first');
  expect([await has(third, 'a', 1), await has(third, 'b', 2), await has(third, 'c', 3)]).toEqual([true, true, true]);
});

it('takes over an archive without a head only after a promotion', async () => {
  const { archive: url, found } = await place();
  const first = await found('first');
  await write(first, 'a', 1);
  const { group = '' } = first.status().coordination;
  await first.stop();
  rmSync(join(url, 'heads'), { recursive: true });
  const start = () => node({ archive: { url, takeOver: true }, dataDir: join(url, '../second') });
  expect((await failure(start(), 'ARCHIVE_UNAVAILABLE')).message).toContain('--promote');
  expect((await run('restore', '--from', url, '--promote', '--group', group.slice(0, 8))).out).toContain(
    'is now the mesh',
  );
  expect(await has(await start(), 'a', 1)).toBe(true);
});

it('a copy on the machine of its mesh neither meets that nor takes its seat', async () => {
  const { archive, restore } = await place();
  vi.stubEnv('QUORATE_STATE_DIR', join(archive, '../state'));
  onTestFinished(() => void vi.unstubAllEnvs());
  const start = () => node({ archive, coordination: { timeoutMs } });
  const live = await start();
  await write(live, 'a', 1);
  const copy = await restore('copy');
  await write(copy, 'a', 2);
  await live.stop();
  const again = await start();
  expect([await has(again, 'a', 1), await has(copy, 'a', 2)]).toEqual([true, true]);
  expect([again, copy].map((mesh) => mesh.status().members.alive)).toEqual([1, 1]);
});

it('a node keeps its own disk if its successor has stored nothing, and allows no second process', async () => {
  const { archive: url, stores } = await place();
  vi.stubEnv('QUORATE_STATE_DIR', join(url, '../state'));
  onTestFinished(() => void vi.unstubAllEnvs());
  const start = () => node({ archive: { url, takeOver: true }, coordination: { timeoutMs } });
  const first = await start();
  await write(first, 'a', 1);
  expect((await failure(start(), 'INVALID_OPTIONS')).message).toContain('one process');
  await first.stop();
  const object = new HeadObject(stores.root, 'default');
  const seen = await object.read();
  const term = { group: '0'.repeat(64), writer: 'lost', since: Date.now(), isStored: false };
  await object.write(seen, { ...succeeded(seen.head, 'default', term), isReleased: true });
  const again = await start();
  expect([again.id, await has(again, 'a', 1)]).toEqual([first.id, true]);
});

it('a successor that cannot replay the log leaves the mesh to the running node', async () => {
  const { archive: url } = await place();
  const start = (name: string, machines: (typeof tally)[]) =>
    node({ archive: { url, takeOver: true }, dataDir: join(url, '..', name), coordination: { timeoutMs, machines } });
  const first = await start('first', [tally]);
  await first.coordination.stateMachine(tally).submit(1);
  await write(first, 'a', 1);
  await failure(start('second', []), 'STATE_MACHINE_MISSING');
  expect(await has(first, 'a', 1)).toBe(true);
});
