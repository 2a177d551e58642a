/** A year of a root, shards and a site, without its quiet time: each kind of event once, in an order that the seed draws. */
import * as act from '../actions.ts';
import { untilReady, untilWhole } from '../calm.ts';
import type { Deployment } from '../deployment.ts';
import { pick, shuffled } from '../draws.ts';
import type { Scenario } from '../scenarios.ts';
import { Contract } from './contract.ts';
import { events } from './events.ts';
import { type Incident, incidents, probesPerSecond } from './incidents.ts';
import { checkRedundancy, watchMargins } from './margin.ts';
import { modelCallMs, Probe } from './probe.ts';
import { checkProgress } from './progress.ts';

type EventName = keyof typeof events;
const eventNames = Object.keys(events) as EventName[];
const scenesPerEvent = 8;

/** The numbers of hosts. Each has a home that tolerates a crash. */
const estates = [
  { root: 3, shard: 0 },
  { root: 3, shard: 3 },
  { root: 1, shard: 3 },
];

async function found(d: Deployment): Promise<void> {
  await act.startAll(d, d.hosts, 100);
  await untilWhole(d);
  await checkRedundancy(d);
}

async function live(d: Deployment, names: readonly EventName[]): Promise<void> {
  const { rng, load, record } = d;
  const estate = pick(rng, estates);
  for (let count = 0; count < estate.root; count++) d.addHost();
  for (let count = 0; count < estate.shard; count++) d.addHost(1, { home: 'east' });
  d.addHost(1, { mode: 'hybrid', zone: 'shop' });
  record.say(`The root has ${estate.root} hosts, the shard 'east' ${estate.shard}, and the site 'shop' the last`);
  const workloads = { contract: new Contract(d), probe: new Probe(d, 3) };
  for (const [name, workload] of Object.entries(workloads)) load.add(name, workload);
  for (const home of d.homes) if (home !== '') load.homes.names.add(home);
  void watchMargins(d);
  await found(d);
  for (const name of shuffled(rng, names)) {
    workloads.contract.begin(scenesPerEvent);
    await d.sleep(rng.below(pick(rng, [500, 4_000])));
    record.say(`== ${name}`);
    record.count(name);
    await events[name](d, workloads);
    await untilWhole(d);
    await workloads.contract.finish();
    await checkProgress(d);
    await checkRedundancy(d);
  }
}

/** Lets an incident hit each of three machines, under the probe alone. */
async function measure(d: Deployment, incident: Incident): Promise<void> {
  const probe = new Probe(d, probesPerSecond);
  d.load.add('probe', probe);
  await found(d);
  await probe.during(async () => {
    for (const victim of shuffled(d.rng, d.hosts)) {
      d.record.count('incidents');
      await incident.run(d, victim);
      await untilReady(d, d.hosts);
      // The model calls that the incident has interrupted must finish before the next one.
      await d.sleep(modelCallMs + 10_000);
    }
  });
}

const yearOf = (names: readonly EventName[]): Scenario => ({
  layout: 'root',
  hosts: [],
  busy: 'homes',
  speed: 0.3,
  checkpointInterval: 16,
  run: (d) => live(d, names),
});

const costOf = (incident: Incident): Scenario => ({
  layout: 'root',
  hosts: [1, 1, 1],
  busy: 'none',
  run: (d) => measure(d, incident),
});

export const yearScenarios: Record<string, Scenario> = {
  year: yearOf(eventNames),
  ...Object.fromEntries(eventNames.map((name) => [`year-${name}`, yearOf([name])])),
  ...Object.fromEntries(Object.entries(incidents).map(([name, incident]) => [`cost-${name}`, costOf(incident)])),
};
