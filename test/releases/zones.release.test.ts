/** Edge devices of the last release and of today share a zone. */
import { expect, test } from 'vitest';
import { hosts } from './hosts.ts';
import { lastRelease, releasedPackage } from './releases.ts';

test.each(['released', 'current'])('a zone that a %s node has founded serves both', async (founder) => {
  const versions = [await releasedPackage(lastRelease), undefined];
  if (founder === 'current') versions.reverse();
  await using site = await hosts(2);
  const start = (host: number) =>
    site.start(host, versions[host], { mode: 'hybrid', zone: 'shop', membership: { joinTimeoutMs: 0 } });
  const first = start(0);
  expect(await first.call('countInZone')).toBe(1);
  const second = start(1);
  expect([await second.call('countInZone'), await first.call('countInZone')]).toEqual([2, 3]);
  for (const node of [first, second]) {
    expect(await node.call('members')).toMatchObject([{ state: 'alive' }, { state: 'alive' }]);
    expect(node.logged).not.toMatch(/two groups|malformed/);
  }
});
