/** Hubs and sites of 0.5.0 are too old to link with those of today, and lose nothing by that. */
import { expect, test } from 'vitest';
import { halfUpgraded, orders } from '../link-upgrade.ts';

test.each(orders)('the %s refuses the %s, and what has waited crosses once after its upgrade', async (first, last) => {
  await using stack = new AsyncDisposableStack();
  const { nodes, post, finishUpgrade } = await halfUpgraded(stack, 'd0f56c56', [first, last]);
  await post(last, 'stored while refused');
  const why = first === 'hub' ? 'upgrade-quorate-here-to-0.6.0-or-later' : 'the hub runs Quorate 0.5.0';
  const refusal = { level: 'fail', found: expect.stringContaining(why) };
  await expect.poll(() => nodes.site.call('findingsOf', 'link')).toMatchObject([refusal]);
  await expect.poll(() => nodes.site.logged).toContain(why);
  if (first === 'hub') {
    const named = { found: expect.stringContaining('north (0.5.0)') };
    expect(await nodes.hub.call('findingsOf', 'site versions')).toMatchObject([named]);
    expect(await nodes.hub.call('linkStatus')).toMatchObject({ problem: expect.stringContaining('too old') });
    await expect
      .poll(() => nodes.hub.logged)
      .toContain("The site 'north' was refused, because Quorate 0.5.0 is too old");
  }
  for (const node of [nodes.hub, nodes.site])
    expect(await node.call('receivedParcels')).toEqual(['before file', 'before note']);
  await finishUpgrade();
  expect(await nodes.hub.call('findingsOf', 'site versions')).toEqual([]);
});
