/** Hubs and sites of 0.4.0 link with those of today, and are told what they cannot do. */
import { expect, test } from 'vitest';
import { orders, upgradeLink } from '../link-upgrade.ts';

test.each(orders)('the %s upgrades before the %s, each with a backlog, and everything crosses once', (first, last) =>
  upgradeLink('da49738e', [first, last], async ({ nodes, key }) => {
    for (const label of ['stale', 'latest']) await nodes[first].call('postReading', label);
    const ofReadings = { refused: { count: 1, reason: 'unsupported' }, dropped: { expired: 0, replaced: 1 } };
    await expect.poll(() => nodes[first].call('channelStatus')).toMatchObject(ofReadings);
    if (first === 'hub') {
      await expect(nodes.site.call('startSite', key)).rejects.toThrow(/Upgrade Quorate on this site/);
      expect(await nodes.hub.call('linkStatus')).toMatchObject({ troubles: ['unknown'] });
      await expect(nodes.hub.call('diagnoseNorth')).rejects.toThrow(/link.diagnose/);
      expect(await nodes.hub.call('planPause')).toMatchObject({ sitesLeftOut: [{ site: 'north', reason: 'too-old' }] });
    }
    return ['latest'];
  }),
);
