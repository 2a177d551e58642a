/** A group of bfe389bf moves its state to disk once all its validators can, and takes no earlier release after that. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { hosts } from './hosts.ts';
import { releasedPackage } from './releases.ts';
import type { RemoteNode } from './remote-node.ts';

type Three = [RemoteNode, RemoteNode, RemoteNode];

async function group() {
  const from = await releasedPackage('bfe389bf');
  const site = await hosts(4);
  const ids = await site.ids();
  const coordination = { validators: ids.slice(0, 3), changes: 'trust' };
  const start = (host: number, version?: string) =>
    site.start(host, version, { dataDir: site.dataDirOf(host), coordination });
  const hasRows = (host: number) => existsSync(join(site.dataDirOf(host), 'validator/rows.db'));
  return { ...site, from, ids, start, hasRows };
}

test('validators with tasks, runs and maps are upgraded one at a time, switch together, and restart', async () => {
  await using site = await group();
  let nodes = [0, 1, 2].map((host) => site.start(host, site.from)) as Three;
  await nodes[0].call('fillWork');
  await nodes[1].call('fillRows', 50);
  for (const [host, old] of nodes.entries()) {
    await old.call('count', 130);
    expect([0, 1, 2].filter(site.hasRows)).toEqual([]);
    await old.kill();
    nodes[host] = site.start(host);
    await nodes[host].call('count', 1);
  }
  await nodes[0].call('count', 130);
  await expect.poll(() => [0, 1, 2].every(site.hasRows)).toBe(true);
  for (const node of nodes) expect(node.logged).not.toMatch(/differs from|cannot run|has stopped/);
  await Promise.all(nodes.map((node) => node.kill()));

  nodes = [0, 1, 2].map((host) => site.start(host)) as Three;
  for (const node of nodes) await node.call('checkRows', 50);
  await nodes[0].call('checkWork');
  expect(await nodes[2].call('count', 0)).toBe(3 * 131 + 130);
  for (const node of nodes) expect(node.logged).not.toMatch(/differs from|cannot run|has stopped|damaged/);
});

test('removing the last earlier validator switches, and it cannot be added again', async () => {
  await using site = await group();
  const [first, , old] = [site.start(0), site.start(1), site.start(2, site.from)];
  await old.call('fillRows', 5);
  await first.call('count', 130);
  expect(site.hasRows(0)).toBe(false);
  await first.call('removeValidator', site.ids[2] as string);
  await expect.poll(async () => (await first.call('count', 64)) > 0 && site.hasRows(0)).toBe(true);
  await expect(first.call('addValidator', site.ids[2] as string)).rejects.toMatchObject({
    code: 'NOT_PERMITTED',
    message: expect.stringMatching(/earlier release.*Upgrade it first/),
  });
  await first.call('checkRows', 5);
  // It is still a client.
  expect(await old.call('count', 1)).toBe(await first.call('count', 0));
});

test('a member of bfe389bf is passed over when the group grows', async () => {
  const from = await releasedPackage('bfe389bf');
  await using site = await hosts(4);
  const start = (host: number, version?: string) =>
    site.start(host, version, { dataDir: site.dataDirOf(host), ...(host === 0 && { bootstrap: [] }) });
  const [founderId, oldId] = await site.ids();
  const founder = start(0);
  await founder.call('fillRows', 1);
  await start(1, from).call('count', 1);
  for (const host of [2, 3]) start(host);
  await expect.poll(async () => (await founder.call('status')).present).toHaveLength(3);
  const { validators } = await founder.call('status');
  expect(validators).toContain(founderId);
  expect(validators).not.toContain(oldId);
});
