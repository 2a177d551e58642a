/** What a seed draws: the hosts, how they first start, and a few actions. */

import * as act from './actions.ts';
import { untilRedundant, untilWhole } from './calm.ts';
import type { Deployment, Ending, Host } from './deployment.ts';
import { pick, shuffled } from './draws.ts';
import { type WorkloadName, workloads } from './load.ts';
import type { Rng } from './machine/product.ts';
import type { Scenario } from './scenarios.ts';
import * as store from './store-faults.ts';

const ending = ({ rng }: Deployment): Ending => pick(rng, ['stop', 'stop', 'kill', 'power']);
const anyHost = ({ rng, hosts }: Deployment): Host => pick(rng, hosts);
const anyOrder = ({ rng, hosts }: Deployment): Host[] => shuffled(rng, hosts);
const gap = ({ rng }: Deployment): number => rng.below(pick(rng, [1, 300, 1_500, 6_000]));
const outage = ({ rng }: Deployment): number => 100 + rng.below(pick(rng, [1_000, 5_000, 20_000]));

/** Returns a host that may lose its disk or go for good. It is the first one as often as all the others. */
function victim({ rng, hosts }: Deployment, sparesFirst = false): Host {
  return sparesFirst || rng.below(2) === 0 ? pick(rng, hosts.slice(1)) : hosts[0]!;
}

/** Starts all hosts in any order, some of them perhaps without their names or behind a closed firewall. */
async function startUp(d: Deployment, order = anyOrder(d)): Promise<void> {
  const [first] = order as [Host];
  const mishap = pick(d.rng, ['none', 'none', 'late name', 'firewall']);
  const forMs = outage(d);
  if (mishap === 'late name' && d.layout.hasNames) act.delayName(d, pick(d.rng, [first, d.hosts[0]!]), forMs);
  if (mishap === 'firewall') d.record.beginRisk('split', d.downSince);
  const repaired = mishap === 'firewall' ? act.partition(d, [first], forMs) : undefined;
  await Promise.all([act.startAll(d, order, gap(d)), repaired]);
}

async function redeploy(d: Deployment, whileDown: () => void = () => undefined): Promise<void> {
  await act.endAll(d, anyOrder(d), ending(d), gap(d));
  whileDown();
  await d.sleep(d.rng.below(3_000));
  await startUp(d);
}

interface Draw {
  readonly weight: number;
  isPossible?(deployment: Deployment): boolean;
  run(deployment: Deployment): Promise<void>;
}

const draws: Record<string, Draw> = {
  'restart one host': { weight: 4, run: (d) => act.restart(d, anyHost(d), ending(d), outage(d)) },
  'reboot without a battery clock': {
    weight: 2,
    run(d) {
      const hosts = anyOrder(d).slice(0, pick(d.rng, [1, d.hosts.length]));
      return act.rebootWithoutClock(d, hosts, ending(d), pick(d.rng, [0, 1, 7, 1_000]), outage(d));
    },
  },
  'restart one process': {
    weight: 4,
    isPossible: ({ hosts }) => hosts.some(({ size }) => size > 1),
    run(d) {
      const host = anyOrder(d).find(({ size }) => size > 1)!;
      return act.restartProcess(d, host, d.rng.below(host.size), pick(d.rng, ['stop', 'kill']), outage(d));
    },
  },
  'restart each host in turn': { weight: 1, run: (d) => act.rollingRestart(d, anyOrder(d)) },
  'restart all hosts': { weight: 4, run: (d) => redeploy(d) },
  'stop all hosts during a hand-over': {
    weight: 1,
    run: (d) => act.stopDuringHandOver(d, anyOrder(d)).then(() => startUp(d)),
  },
  'reorder the list': {
    weight: 2,
    isPossible: ({ layout }) => !layout.needsFirst,
    run: (d) => redeploy(d, () => act.editList(d, anyOrder(d))),
  },
  'move all hosts': {
    weight: 1,
    run: (d) =>
      redeploy(d, () => {
        for (const host of d.hosts) act.move(d, host);
      }),
  },
  'move one host': {
    weight: 2,
    isPossible: ({ layout }) => layout.hasNames === true,
    async run(d) {
      const host = anyHost(d);
      await d.end(host, ending(d));
      act.move(d, host);
      act.delayName(d, host, gap(d));
      d.start(host);
    },
  },
  partition: {
    weight: 2,
    run: (d) => act.partition(d, anyOrder(d).slice(1 + d.rng.below(d.hosts.length - 1)), outage(d)),
  },
  'restart on a full disk': { weight: 1, run: (d) => act.restartOnFullDisk(d, anyHost(d), ending(d), outage(d)) },
  'fill disks': {
    weight: 1,
    run: (d) => store.fillDisks(d, anyOrder(d).slice(0, pick(d.rng, [1, 1, d.hosts.length])), outage(d)),
  },
  'crash at a write': {
    weight: 3,
    run(d) {
      const hosts = anyOrder(d).slice(0, pick(d.rng, [1, d.hosts.length]));
      return store.crashAtWrite(d, hosts, 1 + d.rng.below(6), pick(d.rng, ['log', 'chunks', 'chunks']));
    },
  },
  'damage a file': {
    weight: 2,
    isPossible: ({ hosts }) => hosts.length >= 3,
    async run(d) {
      await untilRedundant(d);
      const host = anyHost(d);
      const isDown = d.rng.below(2) === 0;
      if (isDown) await d.end(host, ending(d));
      const how = pick(d.rng, [
        'malformed',
        'changed in some chunks',
        ...(isDown ? ['emptied' as const] : []),
      ] as const);
      store.damage(d, host, how, pick(d.rng, [/rows/, /values/, /./]));
      if (isDown) d.start(host);
    },
  },
  'serve wrong chunks': {
    weight: 1,
    isPossible: ({ hosts, layout }) => hosts.length >= 3 && !layout.firstFounds,
    async run(d) {
      await untilRedundant(d);
      const [empty, liar] = anyOrder(d) as [Host, Host];
      await store.copyFromLiar(d, empty, liar);
    },
  },
  'lose a disk': {
    weight: 3,
    isPossible: ({ hosts }) => hosts.length >= 3,
    async run(d) {
      await untilRedundant(d);
      const host = victim(d, d.layout.firstFounds);
      const down = d.rng.below(2) === 0 ? [host] : [host, ...anyOrder(d).filter((other) => other !== host)];
      // Hosts without a common list hand the role of validator to the last one that runs.
      await act.loseDisk(d, down, ending(d), d.layout.firstFounds ? 0 : gap(d));
      await startUp(d, down);
    },
  },
  grow: { weight: 2, isPossible: ({ hosts }) => hosts.length < 5, run: async (d) => act.grow(d) },
  shrink: {
    weight: 2,
    isPossible: ({ hosts }) => hosts.length >= 3,
    async run(d) {
      await untilRedundant(d);
      await act.shrink(d, victim(d, d.layout.needsFirst), ending(d));
      if (d.rng.below(2) === 0) await untilWhole(d).then(() => redeploy(d));
    },
  },
  'restore one host': {
    weight: 1,
    isPossible: ({ hosts, layout }) => hosts.length >= 3 && !layout.firstFounds,
    async run(d) {
      const backup = await act.backUp(d);
      await d.sleep(gap(d));
      await act.loseDisk(d, [backup.host], ending(d));
      await act.restore(d, backup);
      d.start(backup.host);
    },
  },
  'recover the mesh': {
    weight: 1,
    isPossible: ({ layout }) => !layout.firstFounds,
    async run(d) {
      const backup = await act.backUp(d);
      await d.sleep(outage(d));
      await act.recover(d, backup, anyOrder(d).slice(0, d.rng.below(2)));
    },
  },
};

async function drawActions(d: Deployment): Promise<void> {
  await startUp(d);
  await (d.rng.below(3) === 0 ? untilWhole(d) : untilRedundant(d));
  for (let left = 1 + d.rng.below(3); left > 0; left--) {
    const possible = Object.entries(draws).filter(([, draw]) => draw.isPossible?.(d) ?? true);
    const lots = possible.flatMap((entry) => Array.from({ length: entry[1].weight }, () => entry));
    const [name, draw] = pick(d.rng, lots);
    d.record.say(`== ${name}`);
    d.record.count(name);
    await draw.run(d);
    // An impatient operator goes on before the mesh is whole.
    if (d.rng.below(4) > 0) await untilWhole(d);
    await d.sleep(d.rng.below(pick(d.rng, [2_000, 16_000])));
  }
}

export function drawScenario(rng: Rng): Scenario {
  const layout = pick(rng, ['addresses', 'addresses', 'names', 'kubernetes', 'service', 'announce', 'star'] as const);
  const count = pick(rng, [2, 2, 3, 3, 3, 3, 3, 4, 5]);
  const crowded = rng.below(4) === 0 ? rng.below(count) : undefined;
  const hosts = Array.from({ length: count }, (_, index) => (index === crowded ? 2 : 1));
  const busy = pick(rng, Object.keys(workloads) as WorkloadName[]);
  // Each change of validators takes up to three intervals of empty batches, so most seeds shorten the interval.
  const checkpointInterval = rng.below(10) === 0 ? undefined : 16;
  const largestBytes = pick(rng, [undefined, 80_000]);
  // Each process adds load, and each validator adds to the cost of a command.
  return { layout, hosts, busy, checkpointInterval, largestBytes, speed: 5 / count ** 2, run: drawActions };
}
