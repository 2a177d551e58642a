/** New groups whose founders run different releases, or are not all there. */
import { expect, test } from 'vitest';
import { hosts } from './hosts.ts';
import { lastRelease, releasedPackage } from './releases.ts';

const trouble = /differs from|cannot run|has stopped/;

async function founders() {
  const from = await releasedPackage(lastRelease);
  const site = await hosts(3);
  const ids = await site.ids();
  const start = (host: number, version?: string) =>
    site.start(host, version, { dataDir: site.dataDirOf(host), coordination: { validators: ids } });
  return { from, ids, start, [Symbol.asyncDispose]: () => site[Symbol.asyncDispose]() };
}

test('with a founder of the last release, a group begins in its format', { timeout: 900_000 }, async () => {
  await using site = await founders();
  const [old, first] = [site.start(0, site.from), site.start(1)];
  // Until these two are a quorum, neither has declared anything.
  await expect.poll(() => first.call('notUpgraded').catch(() => []), { timeout: 120_000 }).toContain(site.ids[0]);
  const second = site.start(2);
  expect(await second.call('count', 130)).toBe(130);
  expect(await old.call('count', 1)).toBe(131);
  await expect.poll(() => first.call('notUpgraded')).toEqual([site.ids[0]]);
  for (const node of [old, first, second]) expect(node.logged).not.toMatch(trouble);
});

test('a founder of the last release that comes too late executes nothing until it is upgraded', {
  timeout: 900_000,
}, async () => {
  await using site = await founders();
  const [first, second] = [site.start(0), site.start(1)];
  expect(await first.call('count', 3)).toBe(3);
  expect(await first.call('notUpgraded')).toEqual([]);
  const late = site.start(2, site.from);
  expect(await late.call('count', 20)).toBe(23);
  expect((await late.call('status')).replica?.executed).toBe(0);
  await late.kill();
  const upgraded = site.start(2);
  await second.kill();
  expect(await upgraded.call('count', 1)).toBe(24);
  for (const node of [first, upgraded]) expect(node.logged).not.toMatch(trouble);
});
