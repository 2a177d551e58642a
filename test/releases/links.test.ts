/** Hubs and sites of the last release link with those of today. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { version } from '../../src/base/version.ts';
import { half } from '../simulation/seeds.ts';
import { halfUpgraded, orders } from './link-upgrade.ts';
import { lastRelease, releasedPackage } from './releases.ts';

test.each(half(orders))(
  'the %s upgrades before the %s, each with a backlog, and everything crosses once',
  async (first, last) => {
    const released = JSON.parse(readFileSync(join(await releasedPackage(lastRelease), 'package.json'), 'utf8'));
    await using stack = new AsyncDisposableStack();
    const link = await halfUpgraded(stack, lastRelease, [first, last]);
    if (first === 'hub') await link.nodes.hub.call('nameGrant');
    await link.expectToCross('between');
    expect(await link.nodes[last].call('linkStatus')).toMatchObject({ state: 'online', version });
    expect(await link.nodes[first].call('linkStatus')).toMatchObject({ state: 'online', version: released.version });
    await link.expectToBeOperated();
    await link.finishUpgrade();
  },
);
