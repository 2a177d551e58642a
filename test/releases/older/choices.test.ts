/** Release 0.5.0 knows no added choices. The mirror that its site has stored is completed after the upgrade. */
import { expect, test } from 'vitest';
import { freePort } from '../../ports.ts';
import { temporaryFolder } from '../folders.ts';
import { releasedPackage } from '../releases.ts';
import { RemoteNode } from '../remote-node.ts';

test('a site keeps its choices and follows the brakes, and gets the contents after its upgrade', async () => {
  using hubState = temporaryFolder();
  using siteState = temporaryFolder();
  const acceptLinks = [`127.0.0.1:${await freePort()}`];
  await using hub = new RemoteNode({
    state: hubState.folder,
    options: { acceptLinks },
    from: await releasedPackage('f4040973'),
  });
  const ofSite = { state: siteState.folder, options: { mode: 'hybrid', link: await hub.call('inviteToSize') } };
  await hub.call('addSize');
  await using old = new RemoteNode({ ...ofSite, from: await releasedPackage('d0f56c56') });
  await expect.poll(() => old.call('isSizeMirrored')).toBe(true);
  expect(await old.call('trySize')).toMatchObject({ value: 'large', probability: 1 });
  await old.stop();
  await using upgraded = new RemoteNode(ofSite);
  await expect.poll(() => upgraded.call('readSizeContent')).toBe('Think.');
});
