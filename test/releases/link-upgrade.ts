/** A hub and its site upgrade separately, so each release must link with today's code in both roles. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, vi } from 'vitest';
import { version } from '../../src/base/version.ts';
import { freePort } from '../ports.ts';
import { temporaryFolder } from './folders.ts';
import { type Release, releasedPackage } from './releases.ts';
import { RemoteNode } from './remote-node.ts';

type Side = 'hub' | 'site';

export const orders = [
  ['hub', 'site'],
  ['site', 'hub'],
] as const;

/** The time when only the side `first` is upgraded. */
interface Between {
  readonly nodes: Readonly<Record<Side, RemoteNode>>;
  /** An enrolment key, if that side is the hub. */
  readonly key: string;
}

/** Upgrades both sides in turn. `between` returns the labels of its messages that arrive only after the second upgrade. */
export async function upgradeLink(
  release: Release,
  [first, last]: readonly [Side, Side],
  between: (scene: Between) => Promise<readonly string[]>,
): Promise<void> {
  const released = await releasedPackage(release);
  const releasedVersion = JSON.parse(readFileSync(join(released, 'package.json'), 'utf8')).version;
  await using stack = new AsyncDisposableStack();
  const states = { hub: stack.use(temporaryFolder()).folder, site: stack.use(temporaryFolder()).folder };
  const options = { hub: { acceptLinks: [`127.0.0.1:${await freePort()}`] }, site: { mode: 'hybrid', link: '' } };
  async function start(side: 'hub' | 'site', from?: string): Promise<RemoteNode> {
    const node = stack.use(new RemoteNode({ from, state: states[side], options: options[side] }));
    await node.call('openDesk');
    return node;
  }
  const hub = await start('hub', released);
  options.site.link = await hub.call('inviteNorth');
  const nodes = { hub, site: await start('site', released) };
  const expected = { hub: [] as string[], site: [] as string[] };

  async function post(side: 'hub' | 'site', label: string): Promise<void> {
    await nodes[side].call('postParcels', label);
    expected[side === 'hub' ? 'site' : 'hub'].push(`${label} file`, `${label} note`);
  }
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
  await expectToCross('before');

  await nodes[last].kill();
  await post(first, 'stored by the release');
  await nodes[first].kill();
  nodes[first] = await start(first);
  await post(first, 'stored for the release');
  nodes[last] = await start(last, released);
  // The hub refuses a named grant until its data has moved to a format that has them.
  const key = first === 'hub' ? await vi.waitFor(() => nodes.hub.call('nameGrant'), { timeout: 60_000 }) : '';
  await expectToCross('between');
  expect(await nodes[last].call('linkStatus')).toMatchObject({ state: 'online', version });
  expect(await nodes[first].call('linkStatus')).toMatchObject({ state: 'online', version: releasedVersion });
  const heldBack = await between({ nodes, key });

  await nodes[last].kill();
  await post(first, 'stored during the upgrade');
  nodes[last] = await start(last);
  expected[last].push(...heldBack);
  await expect.poll(() => nodes[last].call('receivedParcels')).toEqual(expected[last]);
  await expectToCross('after');
  await expect.poll(() => nodes.hub.call('linkStatus')).toHaveProperty('report.storage.level', 'ok');
  expect(await nodes.hub.call('planPause')).toMatchObject({ done: 1, sitesLeftOut: [] });
}
