/** Hubs and sites of the last release link with those of today. */
import { expect, test } from 'vitest';
import { half } from '../simulation/seeds.ts';
import { orders, upgradeLink } from './link-upgrade.ts';
import { lastRelease } from './releases.ts';

test.each(half(orders))(
  'the %s upgrades before the %s, each with a backlog, and everything crosses once',
  (first, last) =>
    upgradeLink(lastRelease, [first, last], async ({ nodes: { hub } }) => {
      await expect.poll(() => hub.call('linkStatus')).toHaveProperty('report.storage.level', 'ok');
      expect(await hub.call('planPause')).toMatchObject({ done: 1, sitesLeftOut: [] });
      return [];
    }),
);
