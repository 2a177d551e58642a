/** Validators in real processes keep their rows in real files: restarts, transfers, repairs and promotions. */
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { hosts } from '../releases/hosts.ts';
import type { RemoteNode } from '../releases/remote-node.ts';

type Three = [RemoteNode, RemoteNode, RemoteNode];
/** 6 MB. */
const entries = 300;

async function group(founders: number) {
  const site = await hosts(3);
  const ids = await site.ids();
  const coordination = { validators: ids.slice(0, founders), changes: 'trust' };
  const start = (host: number) =>
    site.start(host, undefined, { dataDir: site.dataDirOf(host), coordination, ...(host === 0 && { bootstrap: [] }) });
  const rowsOf = (host: number) => join(site.dataDirOf(host), 'validator/rows.db');
  const removeRows = (host: number) => {
    for (const end of ['', '-wal', '-shm']) rmSync(rowsOf(host) + end, { force: true });
  };
  return { ...site, ids, start, rowsOf, removeRows };
}

/** Waits until the node has a stable checkpoint of all that it has executed so far. */
async function checkpoint(node: RemoteNode): Promise<void> {
  const { executed = 0 } = (await node.call('status')).replica ?? {};
  await node.call('count', 128);
  await expect.poll(async () => (await node.call('status')).replica?.stable).toBeGreaterThan(executed);
}

test('a validator that was away, or whose file is lost or damaged, copies the rows from the others', async () => {
  await using site = await group(3);
  const nodes = [0, 1, 2].map(site.start) as Three;
  await nodes[2].call('fillRows', 1);
  await checkpoint(nodes[2]);
  await nodes[2].kill();
  await nodes[0].call('fillRows', entries);
  await checkpoint(nodes[0]);
  const damage = () => {
    site.removeRows(2);
    writeFileSync(site.rowsOf(2), 'not a database'.repeat(1_000));
  };
  for (const harm of [() => undefined, () => site.removeRows(2), damage]) {
    harm();
    await using third = site.start(2);
    await third.call('checkRows', entries);
    await checkpoint(third);
    expect(third.logged).not.toMatch(/differs from|cannot run|has stopped/);
  }
});

test('the only validator restarts from its files, and refuses to start without its rows', async () => {
  await using site = await group(1);
  const first = site.start(0);
  await first.call('fillRows', entries);
  await checkpoint(first);
  await first.kill();
  const second = site.start(0);
  await second.call('checkRows', entries);
  await second.kill();
  site.removeRows(0);
  await expect(site.start(0).call('status')).rejects.toMatchObject({
    code: 'DATA_DIR_UNUSABLE',
    message: expect.stringMatching(/rows\.db.*no other validator.*backup/),
  });
});

test('members that are promoted take over the rows and the large values', async () => {
  await using site = await hosts(3);
  const start = (host: number) =>
    site.start(host, undefined, { dataDir: site.dataDirOf(host), ...(host === 0 && { bootstrap: [] }) });
  const founder = start(0);
  await founder.call('fillRows', entries);
  await founder.call('fillValue');
  const heirs = [start(1), start(2)];
  await expect.poll(async () => (await founder.call('status')).present).toHaveLength(3);
  await founder.kill();
  for (const heir of heirs) await heir.call('checkRows', entries);
  await heirs[0]?.call('checkValue');
});

test('the only validator hands its rows and large values over when it stops', async () => {
  await using site = await hosts(2);
  const founder = site.start(0, undefined, { dataDir: site.dataDirOf(0), bootstrap: [] });
  await founder.call('fillRows', entries);
  await founder.call('fillValue');
  const heir = site.start(1, undefined, { dataDir: site.dataDirOf(1) });
  await heir.call('count', 1);
  await founder.stop();
  expect(founder.logged).not.toMatch(/did not take over/);
  await heir.call('checkRows', entries);
  await heir.call('checkValue');
});
