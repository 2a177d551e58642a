/** Release 0.4.0 cannot honour a brake. What it has stored follows one after the upgrade. */
import { expect, test } from 'vitest';
import { freePort } from '../../ports.ts';
import { temporaryFolder } from '../folders.ts';
import { releasedPackage } from '../releases.ts';
import { RemoteNode } from '../remote-node.ts';

const pinned = { value: 'large', probability: 1 };

test('an open run of 0.4.0 keeps its trial when a brake is set', async () => {
  using state = temporaryFolder();
  await using old = new RemoteNode({ state: state.folder, from: await releasedPackage('da49738e') });
  await old.call('startTrialRun');
  await old.stop();
  await using upgraded = new RemoteNode({ state: state.folder });
  expect(await upgraded.call('pinLarge')).toEqual([]);
  expect(await upgraded.call('finishTrialRun')).toEqual([{ value: 'small' }, pinned]);
});

test('a site of 0.4.0 has the brake of its mirror after an upgrade without its hub', async () => {
  using hubState = temporaryFolder();
  using siteState = temporaryFolder();
  const acceptLinks = [`127.0.0.1:${await freePort()}`];
  await using hub = new RemoteNode({
    state: hubState.folder,
    options: { acceptLinks },
    from: await releasedPackage('f4040973'),
  });
  const ofSite = { state: siteState.folder, options: { mode: 'hybrid', link: await hub.call('inviteToSize') } };
  expect(await hub.call('pinLarge')).toEqual([]);
  await using old = new RemoteNode({ ...ofSite, from: await releasedPackage('da49738e') });
  await expect.poll(() => old.call('isSizeMirrored')).toBe(true);
  await old.stop();
  await hub.stop();
  await using upgraded = new RemoteNode(ofSite);
  expect(await upgraded.call('trySize')).toMatchObject(pinned);
});
