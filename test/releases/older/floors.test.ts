/** Release 0.5.0 knows no floors. Its sites must still read the brakes beside one. */
import { expect, test } from 'vitest';
import { freePort } from '../../ports.ts';
import { temporaryFolder } from '../folders.ts';
import { releasedPackage } from '../releases.ts';
import { RemoteNode } from '../remote-node.ts';

test('a site of 0.5.0 keeps the brakes beside a floor, and is reported', async () => {
  using hubState = temporaryFolder();
  using siteState = temporaryFolder();
  const acceptLinks = [`127.0.0.1:${await freePort()}`];
  await using hub = new RemoteNode({ state: hubState.folder, options: { acceptLinks } });
  const options = { mode: 'hybrid', link: await hub.call('inviteToSize') };
  expect([await hub.call('floorSmall'), await hub.call('pinLarge')]).toEqual([[], []]);
  await using old = new RemoteNode({ state: siteState.folder, options, from: await releasedPackage('d0f56c56') });
  await expect.poll(() => old.call('isSizeMirrored')).toBe(true);
  expect(await old.call('trySize')).toMatchObject({ value: 'large', probability: 1 });
  await expect.poll(() => hub.call('brakeFinding')).toContain('1 site of 0.5.0 ignores the floors');
});
