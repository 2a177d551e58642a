/** What happens in a year. The seed draws whom each event hits, and for how long. Each ends with all faults repaired. */
import * as act from '../actions.ts';
import { patienceMs, untilReady } from '../calm.ts';
import { type Deployment, type Ending, type Host, homeOf } from '../deployment.ts';
import { pick, shuffled } from '../draws.ts';
import { ask, during } from './callers.ts';
import type { Contract } from './contract.ts';
import { seatsOf } from './margin.ts';
import { deploy, replaceDisk, restartMs, scaleIn, scaleOut } from './operator.ts';
import type { Probe } from './probe.ts';
import { checkProgress } from './progress.ts';

export interface Workloads {
  readonly contract: Contract;
  readonly probe: Probe;
}

export type Event = (d: Deployment, workloads: Workloads) => Promise<void>;

const anyHost = ({ rng, hosts }: Deployment): Host => pick(rng, hosts);
const ending = ({ rng }: Deployment): Ending => pick(rng, ['stop', 'kill', 'power']);
const outage = ({ rng }: Deployment): number => 100 + rng.below(pick(rng, [3_000, 20_000, 60_000]));

/** Returns the hosts of a home that can afford to lose one. */
const redundantHosts = (d: Deployment): Host[] =>
  pick(
    d.rng,
    d.homes.map((home) => d.hostsOf(home)).filter(({ length }) => length >= 3),
  );

export const events = {
  async deploy(d, { probe }) {
    const [failure] = await probe.during(() => deploy(d, shuffled(d.rng, d.hosts)));
    if (failure !== undefined && d.hostsOf('').length >= 3) d.record.violated('deploy', failure);
  },

  /** No node has the code of a run, until the operator hears of it. */
  async 'missing-code'(d, { contract }) {
    await contract.finish();
    const goesOn = during(d, 2 * patienceMs);
    await ask(d, (mesh) => mesh.workflows.start('report', undefined, { id: 'report' }), goesOn);
    await checkProgress(d);
    d.does('deploy the missing code');
    await ask(d, async (mesh) => mesh.workflows.define('report', async () => 'done'), goesOn);
    await ask(d, (mesh) => mesh.workflows.get('report').result({ timeoutMs: patienceMs }), goesOn);
  },

  async scaling(d) {
    const added = await scaleOut(d, redundantHosts(d)[0]!.belongs, 1 + d.rng.below(2));
    await d.sleep(15_000 + outage(d));
    await scaleIn(d, added);
  },

  async 'new-shard'(d) {
    await scaleOut(d, { home: 'west' }, 1);
    d.load.homes.names.add('west');
  },

  async 'replaced-disks'(d) {
    for (const host of shuffled(d.rng, redundantHosts(d)).slice(1)) await replaceDisk(d, host, ending(d), outage(d));
  },

  crash: (d) => act.restart(d, anyHost(d), pick(d.rng, ['kill', 'power']), outage(d)),

  repair: (d) => act.restart(d, pick(d.rng, redundantHosts(d)), ending(d), 40_000),

  async 'restart-in-any-order'(d) {
    await act.endAll(d, shuffled(d.rng, d.hosts), ending(d), pick(d.rng, [0, 300, 3_000]));
    await d.sleep(outage(d));
    await act.startAll(d, shuffled(d.rng, d.hosts), pick(d.rng, [0, 1_000, 10_000]));
  },

  /** Each site and shard goes dark in turn, and another home restarts in the same moment. */
  async 'dark-home'(d, { contract }) {
    for (const dark of d.homes.filter((home) => home !== '')) {
      const others = d.homes.filter((home) => home !== dark);
      const restarted = d.hostsOf(pick(d.rng, others));
      await act.endAll(d, d.hostsOf(dark), pick(d.rng, ['kill', 'power']));
      await act.endAll(d, restarted, ending(d));
      await d.sleep(restartMs);
      await act.startAll(d, restarted);
      await d.sleep(15_000);
      await contract.checkServing(others, `'${dark}' is dark`);
      await act.startAll(d, d.hostsOf(dark));
      await untilReady(d, d.hosts);
    }
  },

  async 'dark-root'(d, { contract }) {
    await act.endAll(d, d.hostsOf(''), 'power');
    await d.sleep(outage(d));
    await contract.checkServing(
      d.homes.filter((home) => home !== ''),
      'the root is dark',
    );
    await act.startAll(d, d.hostsOf(''));
  },

  async restore(d, { contract }) {
    const home = pick(d.rng, d.homes);
    const { working } = seatsOf(d, home)!;
    const host = d.hosts.find((one) => homeOf(one) === home && working.includes(one.programs[0]!))!;
    const backup = await act.backUp(d, host);
    await d.sleep(outage(d));
    contract.abandon();
    await act.restoreHome(d, backup, 15_000 + outage(d));
  },

  async 'clock-step'(d) {
    const byMs = pick(d.rng, [1, -1]) * pick(d.rng, [2_000, 30_000, 3_600_000]);
    await act.stepClock(d, anyHost(d), byMs, 10_000 + outage(d));
  },

  'slow-disk': (d) => act.slowDisk(d, anyHost(d), pick(d.rng, [100, 500, 3_000]), 10_000 + outage(d)),

  'one-way-cut': (d) => act.partition(d, [anyHost(d)], 10_000 + outage(d), pick(d.rng, ['outgoing', 'incoming'])),

  partition: (d) => act.partition(d, pick(d.rng, [[anyHost(d)], d.hostsOf(pick(d.rng, d.homes))]), outage(d)),

  hang: (d) => act.hang(d, anyHost(d), outage(d)),

  /** A deploy does not wait for a good day. */
  async 'troubled-deploy'(d, workloads): Promise<void> {
    const trouble: Event = events[pick(d.rng, ['clock-step', 'slow-disk', 'one-way-cut'] as const)];
    await Promise.all([trouble(d, workloads), deploy(d, shuffled(d.rng, redundantHosts(d)))]);
    await untilReady(d, d.hosts);
  },
} satisfies Record<string, Event>;
