/** A hub and its site, each of which upgrades by itself. */
import { expect } from 'vitest';
import { freePort } from '../ports.ts';
import { temporaryFolder } from './folders.ts';
import { type Release, releasedPackage } from './releases.ts';
import { RemoteNode } from './remote-node.ts';

type Side = 'hub' | 'site';

export const orders = [
  ['hub', 'site'],
  ['site', 'hub'],
] as const;

/** Links two nodes of a release. Then upgrades the side `first`, while it has a backlog. */
export async function halfUpgraded(
  stack: AsyncDisposableStack,
  release: Release,
  [first, last]: readonly [Side, Side],
) {
  const released = await releasedPackage(release);
  const states = { hub: stack.use(temporaryFolder()).folder, site: stack.use(temporaryFolder()).folder };
  const options = { hub: { acceptLinks: [`127.0.0.1:${await freePort()}`] }, site: { mode: 'hybrid', link: '' } };
  async function start(side: Side, from?: string): Promise<RemoteNode> {
    const node = stack.use(new RemoteNode({ from, state: states[side], options: options[side] }));
    await node.call('hostDesk');
    return node;
  }
  const hub = await start('hub', released);
  options.site.link = await hub.call('inviteNorth');
  const nodes = { hub, site: await start('site', released) };
  const expected = { hub: [] as string[], site: [] as string[] };

  async function post(side: Side, label: string): Promise<void> {
    await nodes[side].call('postParcels', label);
    expected[side === 'hub' ? 'site' : 'hub'].push(`${label} file`, `${label} note`);
  }
  /** It also checks that all earlier parcels have arrived, once and in order. */
  async function expectToCross(label: string): Promise<void> {
    await nodes.hub.call('publishFile', label);
    for (const side of [first, last]) await post(side, label);
    for (const side of [first, last]) {
      await expect.poll(() => nodes[side].call('receivedParcels')).toEqual(expected[side]);
      expect(await nodes[side].call('orderFile', `${label} result`)).toBe(true);
      expect(await nodes[side].call('fetchFile', `${label} reply`)).toBe(true);
    }
    await expect.poll(() => nodes.site.call('hasFile', label)).toBe(true);
    expect(await nodes.hub.call('askKiosk', label)).toMatchObject([{ value: expected.site.length }]);
  }
  async function expectToBeOperated(): Promise<void> {
    await expect.poll(() => nodes.hub.call('linkStatus')).toHaveProperty('report.storage.level', 'ok');
    expect(await nodes.hub.call('planPause')).toMatchObject({ done: 1, sitesLeftOut: [] });
  }
  async function finishUpgrade(): Promise<void> {
    await nodes[last].kill();
    await post(first, 'stored during the upgrade');
    nodes[last] = await start(last);
    await expect.poll(() => nodes[last].call('receivedParcels')).toEqual(expected[last]);
    await expectToCross('after');
    await expectToBeOperated();
  }
  await expectToCross('before');

  await nodes[last].kill();
  await post(first, 'stored by the release');
  await nodes[first].kill();
  nodes[first] = await start(first);
  await post(first, 'stored for the release');
  nodes[last] = await start(last, released);
  return { nodes, post, expectToCross, expectToBeOperated, finishUpgrade };
}
