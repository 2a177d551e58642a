/** A root, a home and a site share locks. The seed draws which go back to a backup, to which, and who is cut off meanwhile. */
import * as act from './actions.ts';
import { untilWhole } from './calm.ts';
import type { Deployment, Host } from './deployment.ts';
import { untilReported } from './homes-plan.ts';
import type { Scenario } from './scenarios.ts';

async function run(d: Deployment, root: Host): Promise<void> {
  const { rng } = d;
  const { takers } = d.load;
  const backups = new Map<Host, act.Backup>();
  d.start(root);
  await untilWhole(d);
  if (rng.below(4) === 0) backups.set(root, await act.backUp(d, root));
  const eu = d.addHost(1, { home: 'eu' });
  const shop = d.addHost(1, { mode: 'hybrid', zone: 'shop' });
  await act.startAll(d, [eu, shop]);
  await untilWhole(d);
  await d.sleep(10_000);
  for (let round = 0; round < 2; round++) {
    const choices = [[root], [root], [eu], [shop], [root, eu], [eu, root], [shop, eu, root]];
    const lost = choices[rng.below(choices.length)]!;
    for (const host of lost) {
      // The backup shows a holder, whose lock then passes on to another home.
      const bait = `bait-${round}-${host.name}` as const;
      takers.get(host.name)?.(bait, 2_000);
      await d.sleep(1_000);
      if (!backups.has(host)) backups.set(host, await act.backUp(d, host));
      takers.get((host === shop ? eu : shop).name)?.(bait, 60_000);
      await d.sleep(rng.below(15_000));
    }
    // The shop takes no such lease: while cut off, it would trust that beyond the grace period.
    takers.get(eu.name)?.(`long-${round}`, 40_000);
    await d.sleep(500);
    const isCut = rng.below(2) === 0;
    if (isCut) d.cutOff([shop]);
    for (const host of lost) {
      // The others notice a killed process soon, so the new group may begin while the former leases last.
      await d.end(host, 'kill');
      await d.sleep(1_000);
      await act.recoverAlone(d, backups.get(host)!, () => d.sleep(4_000 + rng.below(2_000)));
      backups.delete(host);
      await d.sleep(rng.below(rng.below(2) === 0 ? 100 : 15_000));
    }
    await d.sleep(2_000);
    takers.get(root.name)?.(`long-${round}`, 3_000);
    if (isCut) {
      await d.sleep(25_000);
      if (lost.includes(root)) await untilReported(d, root, /grants no lock/);
      d.cutOff([]);
    }
    await untilWhole(d);
    await d.sleep(rng.below(25_000));
  }
}

export const restoreScenarios: Record<string, Scenario> = {
  'locks-after-restores': { layout: 'star', hosts: [1], coordination: { promoteUpTo: 0 }, busy: 'holdings', run },
};
