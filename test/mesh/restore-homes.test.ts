/** Real nodes with homes that lose their disks, and come back from an archive, a backup or one disk that is left. */
import { existsSync, globSync, readFileSync, rmSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, vi } from 'vitest';
import {
  backupDataDir,
  checkStoredFiles,
  recoverDataDir,
  restoreDataDir,
  restoreFromArchive,
} from '../../src/admin.ts';
import { defineAgent, type Mesh, type MeshOptions } from '../../src/index.ts';
import { CommandClient } from '../../src/protocols/store/client/client.ts';
import { checkDeploy } from '../../src/testing.ts';
import { run } from '../cli/ran.ts';
import { beside, directory, failure, node } from './mesh-nodes.ts';

const defineTill = (name: string, home: 'byKey' | 'spread') =>
  defineAgent({
    name,
    home,
    state: { sold: [] as string[] },
    actions: {
      sell: ({ state }, item: string) => state.sold.push(item),
      async refund({ state, flow }) {
        await flow.approve('refund');
        return state.sold.pop();
      },
    },
    queries: { sold: ({ state }) => state.sold },
  });
const till = defineTill('till', 'byKey');
const cart = defineTill('cart', 'spread');
const secret = 'a sale that stays in Europe';
const large = secret + crypto.getRandomValues(Buffer.alloc(50_000)).toString('hex');
const patience = { timeout: 30_000 };

const hosting = (mesh: Mesh): Mesh => {
  for (const kind of [till, cart]) mesh.agents.host(kind);
  return mesh;
};
const holds = (folder: string, text: string): boolean =>
  globSync(join(folder, '**')).some((file) => statSync(file).isFile() && readFileSync(file).includes(text));

async function openRefund(mesh: Mesh, key: string): Promise<string> {
  const refund = await mesh.agents.get(till, key).refund.start();
  await expect.poll(async () => (await refund.status()).waitsFor, patience).toHaveLength(1);
  return refund.id;
}

async function endRefund(mesh: Mesh, id: string): Promise<unknown> {
  await mesh.workflows.get(id).approve('refund', { approved: true });
  return mesh.workflows.get(id).result();
}

it('a home and the root come back from their own archives, each while the other goes on', async () => {
  const path = (
    (root: string) => (name: string) =>
      join(root, name)
  )(await directory());
  const [url, homeUrl] = [path('all'), path('europe')];
  const inEurope = (name: string): MeshOptions => ({ home: 'eu', dataDir: path(name), archive: { homeUrl } });
  const office = await node({ dataDir: path('office'), archive: url, coordination: { validators: ['self'] } });
  const eu = hosting(await beside([office], inEurope('eu')));
  await office.agents.get(till, 'eu/1').sell(large);
  await office.agents.get(till, 'eu/1').sell('tea');
  await office.agents.get(cart, 'ada').sell('milk');
  const first = await openRefund(office, 'eu/1');
  await expect.poll(() => office.homes.list()[1], patience).toMatchObject({ archive: homeUrl, findings: [] });
  await eu.stop();
  expect([holds(homeUrl, secret), holds(url, secret)]).toEqual([true, false]);
  rmSync(path('eu'), { recursive: true });

  expect((await run('restore', '--from', url, '--verify')).out).toContain('This archive lacks eu.');
  expect((await run('restore', '--from', url, '--home', 'eu')).err).toContain('has no such mesh, home or group');
  const { out } = await run('restore', '--from', homeUrl, '--home', 'eu', '--data-dir', path('eu-2'));
  expect(out).toContain('up --home eu --home-archive');
  const again = hosting(await beside([office], inEurope('eu-2')));
  expect(await endRefund(office, first)).toBe('tea');
  expect(await office.agents.get(till, 'eu/1').sold()).toEqual([large]);

  const second = await openRefund(office, 'eu/1');
  await office.agents.get(cart, 'bob').sell('eggs');
  await office.stop();
  rmSync(path('office'), { recursive: true });
  expect((await run('restore', '--from', url, '--data-dir', path('office-2'))).out).toContain('The root lists eu.');
  const restored = await beside([again], { dataDir: path('office-2'), archive: url });
  expect(await restored.agents.get(cart, 'bob').sold()).toEqual(['eggs']);
  expect(await restored.agents.get(cart, 'eve').sell('jam')).toBe(1);
  expect(await endRefund(restored, second)).toBe(large);
});

it('a dissolved home tells a root whose backup is older that it was forgotten', async () => {
  const folder = await directory();
  const path = (name: string): string => join(folder, name);
  const inEurope = { home: 'eu', dataDir: path('eu') };
  const first = await node({ dataDir: path('office'), coordination: { validators: ['self'] } });
  const eu = hosting(await beside([first], inEurope));
  await first.agents.get(cart, 'ada').sell('milk');
  await eu.stop();
  await first.stop();
  await backupDataDir(path('office'), path('backup'));
  const office = await node({ dataDir: path('office') });
  await office.homes.forget('eu');
  const back = hosting(await beside([office], inEurope));
  const sales = back.coordination.counter('sales', { scope: 'zone' });
  await expect.poll(() => sales.add(1).then(String, String), patience).toContain('has been forgotten');
  await office.stop();
  await restoreDataDir(path('backup'), path('restored'), { validator: 'alone' });
  const restored = await beside([back], { dataDir: path('restored') });
  await expect.poll(() => restored.homes.list()[1]?.findings[0]?.check, patience).toBe('forgotten');
});

it('a lone validator that is restored with its group leaves a home its lock, and repeats no token', async () => {
  const folder = await directory();
  const path = (name: string): string => join(folder, name);
  const trainer = defineAgent({
    name: 'trainer',
    home: 'byKey',
    actions: {
      async train({ flow }) {
        const { token } = await flow.lock('gpu');
        await flow.event('go');
        return token;
      },
    },
  });
  const office = await node({ dataDir: path('office'), coordination: { validators: ['self'] } });
  const eu = hosting(await beside([office], { home: 'eu', dataDir: path('eu') }));
  await office.agents.get(cart, 'ada').sell('milk');
  await backupDataDir(path('office'), path('backup'));
  const run = await eu.agents.host(trainer).get('eu/1').train.start();
  await expect.poll(async () => (await run.status()).delay?.kind, patience).toBe('event');
  await office.stop();
  await restoreDataDir(path('backup'), path('restored'), { validator: 'alone' });
  // The validator reports the restore only after a peer has asked for the lock.
  const { repeat } = CommandClient.prototype;
  let wasGranted: boolean | undefined;
  using _ = vi.spyOn(CommandClient.prototype, 'repeat').mockImplementation(async function (
    this: CommandClient,
    ...given
  ) {
    if (given[0].kind === 'restored')
      wasGranted = await eu.coordination.lock('gpu', { wait: false, timeoutMs: 5_000 }).then(
        () => true,
        () => false,
      );
    return repeat.apply(this, given);
  });
  const { coordination } = await beside([eu], { dataDir: path('restored'), coordination: { timeoutMs: 120_000 } });
  expect(wasGranted).toBe(false);
  await expect(coordination.lock('gpu', { wait: false, timeoutMs: 45_000 })).rejects.toThrow('held by a run');
  await run.signal('go');
  expect((await coordination.lock('gpu', { timeoutMs: 30_000 })).token).toBeGreaterThan(await run.result());
});

it('one node with both groups is backed up, checked, recovered and restored whole, with encryption', async () => {
  const path = (
    (root: string) => (name: string) =>
      join(root, name)
  )(await directory());
  const key = { encryptionKey: 'ab'.repeat(32) };
  const start = async (name: string, options: MeshOptions = key) =>
    hosting(await node({ home: 'eu', dataDir: path(name), ...options }));
  const plain = await start('first', { coordination: { validators: ['self'] } });
  await plain.agents.get(till, 'eu/1').sell(secret);
  await plain.coordination.counter('sales').add(1);
  await plain.stop();
  const archive = path('archive');
  const first = await start('first', { ...key, archive: { url: archive, coldAfterMs: 0 } });
  await first.agents.get(till, 'eu/1').sell(large);
  const id = await openRefund(first, 'eu/1');
  await first.stop();
  expect([holds(path('first'), secret), holds(archive, secret)]).toEqual([false, false]);
  expect(await checkStoredFiles(path('first'), key)).not.toContainEqual(expect.objectContaining({ level: 'fail' }));

  let homes: readonly string[] = [];
  await backupDataDir(path('first'), path('backup'), { ...key, onHomes: (all) => (homes = all) });
  expect(homes).toEqual(['', 'eu']);
  expect(await checkDeploy({ backup: path('backup'), ...key }, till)).toMatchObject({ problems: [] });
  const orphaning = await failure(recoverDataDir(path('first'), { ...key, homes: ['eu'] }), 'INVALID_ARGUMENT');
  expect(orphaning.message).toContain('the root would lose its only validator');

  await restoreFromArchive(archive, path('archived'), { ...key, home: '' });
  expect(await restoreFromArchive(archive, path('archived'), { ...key, home: 'eu' })).toMatchObject({ home: 'eu' });
  await failure(restoreFromArchive(archive, path('archived'), { ...key, home: 'eu' }), 'DATA_DIR_UNUSABLE');
  await recoverDataDir(path('recovered'), { ...key, backup: path('backup') });
  await restoreDataDir(path('backup'), path('restored'), { ...key, validator: 'alone' });
  for (const name of ['restored', 'archived', 'recovered']) {
    await using mesh = await start(name, { ...key, archive });
    expect([await endRefund(mesh, id), await mesh.coordination.counter('sales').get()], name).toEqual([large, 1]);
  }
});

it('recovers only the home of a node that also has a seat in the root', async () => {
  const path = (
    (root: string) => (name: string) =>
      join(root, name)
  )(await directory());
  const office = await node({ dataDir: path('office'), coordination: { validators: ['self'], changes: 'trust' } });
  const eu = hosting(await beside([office], { home: 'eu', dataDir: path('eu'), coordination: { changes: 'trust' } }));
  const third = await beside([office], { dataDir: path('third'), coordination: { changes: 'trust' } });
  for (const { id } of [eu, third]) {
    await office.coordination.validators.add(id);
    await expect.poll(() => office.coordination.status().present, patience).toContain(id);
  }
  await office.agents.get(till, 'eu/1').sell('tea');
  await backupDataDir(path('eu'), path('backup'));
  await eu.stop();
  const { group } = office.coordination.status();

  const mixed = await failure(restoreDataDir(path('backup'), path('new'), { validator: 'new' }), 'INVALID_ARGUMENT');
  expect(mixed.message).toContain('quorate recover --backup FILE --home eu');
  expect((await run('recover', '--data-dir', path('eu'))).err).toContain('Say which has lost its quorum');
  expect((await run('recover', '--data-dir', path('eu'), '--home', 'eu')).out).toContain('brought back only eu.');
  expect(existsSync(path('eu/validator'))).toBe(false);
  const again = hosting(await beside([office], { home: 'eu', dataDir: path('eu') }));
  expect(await office.agents.get(till, 'eu/1').sell('milk')).toBe(2);
  expect(again.coordination.status()).toMatchObject({ group, rival: undefined });
});

it('a shop comes back from the archive that it shares with the office, as a hybrid node', async () => {
  const path = (
    (root: string) => (name: string) =>
      join(root, name)
  )(await directory());
  const archive = path('archive');
  const office = await node({ dataDir: path('office'), archive, coordination: { validators: ['self'] } });
  const start = async (name: string) =>
    hosting(await beside([office], { mode: 'hybrid', zone: 'shop', dataDir: path(name), archive }));
  const shop = await start('shop');
  await shop.agents.get(till, 'shop/1').sell('tea');
  const id = await openRefund(office, 'shop/1');
  await shop.stop();
  rmSync(path('shop'), { recursive: true });
  expect((await run('restore', '--from', archive, '--verify', '--root')).out).toContain('This archive also has shop');
  const { out } = await run('restore', '--from', archive, '--home', 'shop', '--data-dir', path('new'));
  expect(out).toContain('up --hybrid --zone shop');
  await start('new');
  expect(await endRefund(office, id)).toBe('tea');
});
