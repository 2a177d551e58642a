/** A root, a home and a site pay each other. The seed draws the order of the faults, and whom each befalls. */
import { isQuorateError } from '../../../src/index.ts';
import * as act from './actions.ts';
import { untilWhole } from './calm.ts';
import type { Deployment, Host } from './deployment.ts';
import { pick, shuffled } from './draws.ts';
import { untilReported, work } from './homes-plan.ts';
import type { Scenario } from './scenarios.ts';
import { crashAtWrite } from './store-faults.ts';
import { type PaymentsSetup, payments } from './workloads/payments.ts';

type Fault = (d: Deployment, host: Host, setup: PaymentsSetup) => Promise<void>;

const dayMs = 86_400_000;

export const crash = (d: Deployment, host: Host): Promise<void> => crashAtWrite(d, [host], 1 + d.rng.below(12), 'log');

export const cut = async (d: Deployment, host: Host): Promise<void> => {
  d.cutOff([host], pick(d.rng, ['all', 'incoming', 'outgoing']));
  await work(d, 2_000 + d.rng.below(15_000));
  d.cutOff([]);
};

const fillQuota: Fault = async (d, host) => {
  const { mesh, process } = host.programs[0]!;
  const ballast = () => mesh!.coordination.map('ballast', host.belongs && { scope: 'home' });
  let stored = 0;
  const fits = (bytes: number): Promise<boolean> =>
    ballast()
      .set(`${stored}`, d.rng.bytes(bytes))
      .then(
        () => true,
        (error: unknown) => (isQuorateError(error, 'LIMIT_EXCEEDED') ? false : Promise.reject(error)),
      );
  d.does(`fill the quota of ${host.name}`);
  await process.run(async () => {
    for (const bytes of [30_000, 1_000, 50]) while (await fits(bytes)) stored += 1;
  });
  await work(d, 15_000);
  d.does(`make room on ${host.name}`);
  await process.run(async () => {
    while (stored > 0) await ballast().delete(`${--stored}`);
  });
};

const deployAndRollBack: Fault = async (d, host, { unfit }) => {
  unfit.set(host.name, pick(d.rng, ['lacks the action', 'refuses the message']));
  d.does(`deploy code that ${unfit.get(host.name)} on ${host.name}`);
  await act.restart(d, host, 'stop', 500);
  await untilReported(d, host, /credit.* cannot go on/);
  unfit.delete(host.name);
  await act.restart(d, host, pick(d.rng, ['stop', 'kill']), 500);
};

/** The days pass by a restart with later clocks. The host misses its last answers, so it sends those messages again. */
const stayAway: Fault = async (d, host) => {
  const others = d.hosts.filter((other) => other !== host);
  d.cutOff([host], 'incoming');
  await work(d, 3_000);
  await d.end(host, 'power');
  d.cutOff([]);
  await work(d, 3_000);
  await act.endAll(d, others, 'stop');
  d.does('let 60 days pass');
  for (const { machine } of d.hosts) machine.clockAheadMs += 60 * dayMs;
  await act.startAll(d, others);
  await work(d, 10_000);
  d.start(host);
};

const restore: Fault = async (d, host) => {
  const backup = await act.backUp(d, host);
  await work(d, d.rng.below(pick(d.rng, [1_000, 8_000])));
  await act.recoverAlone(d, backup, () => work(d, 5_000));
};

function scenarioWith(faults: readonly Fault[]): Scenario {
  async function run(d: Deployment, root: Host): Promise<void> {
    const findings = () => d.programs.flatMap(({ health }) => health?.findings ?? []);
    const setup: PaymentsSetup = {
      unfit: new Map(),
      gaps: () => findings().flatMap(({ check, found }) => (check.endsWith('losses') ? [found] : [])),
    };
    d.load.add('payments', payments(d.record, setup));
    await act.startAll(d, [root, d.addHost(1, { home: 'eu' }), d.addHost(1, { mode: 'hybrid', zone: 'shop' })]);
    for (const fault of shuffled(d.rng, faults)) {
      await untilWhole(d);
      await work(d, 1_000 + d.rng.below(3_000));
      await fault(d, pick(d.rng, d.hosts), setup);
    }
    await work(d, 3_000);
  }
  return { layout: 'star', hosts: [1], coordination: { promoteUpTo: 0, quotaBytes: 2 ** 21 }, busy: 'payments', run };
}

export const paymentScenarios: Record<string, Scenario> = {
  payments: scenarioWith([crash, crash, cut, fillQuota, deployAndRollBack, stayAway]),
  'payments-after-a-restore': scenarioWith([cut, restore]),
};
