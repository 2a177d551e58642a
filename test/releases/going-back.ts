/** The layout of the data directory did not change with formats 6 to 11. So a release itself must know when it cannot go on. */
import { expect, test } from 'vitest';
import { hosts } from './hosts.ts';
import { type Release, releasedPackage } from './releases.ts';

export async function group(release: Release, size: number) {
  const from = await releasedPackage(release);
  const site = await hosts(size);
  const coordination = { validators: await site.ids() };
  const start = (host: number, version?: string) =>
    site.start(host, version, { dataDir: site.dataDirOf(host), coordination });
  return { ...site, from, start };
}

export function testRefusalOfSwitch(release: Release): void {
  test.each([
    ['in the log', 3],
    ['before the checkpoint', 130],
  ])(`${release} refuses a validator whose switch is %s, and harms nothing`, async (_, times) => {
    await using site = await group(release, 1);
    const founder = site.start(0, site.from);
    await founder.call('count', 0);
    await founder.stop();
    const upgraded = site.start(0);
    await upgraded.call('fillRows', 5);
    await upgraded.call('count', times);
    await upgraded.kill();
    const old = site.start(0, site.from);
    await expect(old.call('count', 1)).rejects.toMatchObject({ code: 'VALIDATOR_FAILED' });
    await old.kill();
    const again = site.start(0);
    await again.call('checkRows', 5);
    expect(await again.call('count', 0)).toBe(times);
  });
}
