/** A group of 40d65591 keeps its rules while it is upgraded, and takes no validator of that release afterwards. */
import { expect, test } from 'vitest';
import { hosts } from './hosts.ts';
import { releasedPackage } from './releases.ts';
import type { RemoteNode } from './remote-node.ts';

type Three = [RemoteNode, RemoteNode, RemoteNode];

test('validators are upgraded one at a time, and move to format 7 with the last', { timeout: 900_000 }, async () => {
  const from = await releasedPackage('40d65591');
  await using site = await hosts(4);
  const ids = await site.ids();
  const coordination = { validators: ids.slice(0, 3), changes: 'trust' };
  const start = (host: number, version?: string) =>
    site.start(host, version, { dataDir: site.dataDirOf(host), coordination });
  const nodes = [0, 1, 2].map((host) => start(host, from)) as Three;
  await nodes[0].call('fillWork');
  await nodes[1].call('fillRows', 50);
  for (const [host, old] of nodes.entries()) {
    // Past a checkpoint, for which both releases must compute the same digest.
    await old.call('count', 130);
    for (const node of nodes) expect(node.logged).not.toMatch(/differs from|cannot run|has stopped/);
    await old.kill();
    nodes[host] = start(host);
    await nodes[host].call('count', 1);
    const waitedFor = ids.slice(host + 1, 3).sort();
    await expect.poll(async () => (await nodes[0].call('notUpgraded')).sort()).toEqual(waitedFor);
  }
  const client = start(3, from);
  expect(await client.call('count', 130)).toBe(3 * 131 + 130);
  await nodes[2].call('checkRows', 50);
  await expect(nodes[0].call('addValidator', ids[3] as string)).rejects.toMatchObject({
    code: 'NOT_PERMITTED',
    message: expect.stringMatching(/earlier release.*Upgrade it first/),
  });
  await nodes[0].call('checkWork');
  for (const node of nodes) expect(node.logged).not.toMatch(/differs from|cannot run|has stopped|damaged/);
});
