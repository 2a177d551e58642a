/** A root, a home and a site allocate lots to the same bidders. The seed draws the order of the faults, and their hosts. */
import * as act from './actions.ts';
import { untilWhole } from './calm.ts';
import type { Deployment, Host } from './deployment.ts';
import { pick, shuffled } from './draws.ts';
import { work } from './homes-plan.ts';
import { crash, cut } from './payments-plan.ts';
import type { Scenario } from './scenarios.ts';
import { allocations } from './workloads/allocations.ts';

async function run(d: Deployment, root: Host): Promise<void> {
  const unfit = new Set<string>();
  const deployAndRollBack = async (_: Deployment, host: Host): Promise<void> => {
    unfit.add(host.name);
    d.does(`deploy code that lacks the award action on ${host.name}`);
    await act.restart(d, host, 'stop', 500);
    await work(d, 8_000);
    unfit.delete(host.name);
    await act.restart(d, host, pick(d.rng, ['stop', 'kill']), 500);
  };
  d.load.add('allocations', allocations(d.record, unfit));
  await act.startAll(d, [root, d.addHost(1, { home: 'eu' }), d.addHost(1, { mode: 'hybrid', zone: 'shop' })]);
  for (const fault of shuffled(d.rng, [crash, crash, cut, deployAndRollBack])) {
    await untilWhole(d);
    await work(d, 1_000 + d.rng.below(3_000));
    await fault(d, pick(d.rng, d.hosts));
  }
  await work(d, 3_000);
}

export const allocationScenarios: Record<string, Scenario> = {
  allocations: { layout: 'star', hosts: [1], coordination: { promoteUpTo: 0 }, busy: 'allocations', run },
};
