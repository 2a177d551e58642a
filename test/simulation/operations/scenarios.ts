/** Operations that once lost data or hung. The seed of a scenario draws only its timing and its load. */
import * as act from './actions.ts';
import { untilRedundant, untilWhole } from './calm.ts';
import type { Deployment, Host, Setup } from './deployment.ts';
import type { Pace } from './load.ts';
import * as store from './store-faults.ts';

export interface Scenario extends Setup, Pace {
  /** In place of the product's own. */
  readonly checkpointInterval?: number | undefined;
  /** Gets the hosts before their first start, and leaves all of them started. */
  run(deployment: Deployment, ...hosts: Host[]): Promise<void>;
}

const three = { layout: 'addresses', hosts: [1, 1, 1], busy: 'counter', speed: 0.3 } as const;
const large = { ...three, busy: 'tasks', speed: 1, largestBytes: 80_000, checkpointInterval: 16 } as const;
const two = { ...three, hosts: [1, 1] };

async function found(d: Deployment): Promise<void> {
  await act.startAll(d, d.hosts, 100);
  await untilRedundant(d);
}

/** The role of the only validator goes to the second host, and comes back. */
async function restartFirstOfTwo(d: Deployment, first: Host): Promise<void> {
  await found(d);
  for (let round = 0; round < 2; round++) {
    await act.restart(d, first, 'stop', 2_000);
    await d.sleep(17_000);
  }
}

async function stopDuringHandOver(d: Deployment): Promise<void> {
  await found(d);
  await act.stopDuringHandOver(d, d.hosts);
  await act.startAll(d, d.hosts);
}

/** The host of the strong agent is cut off for longer than its lease. Then the next one loses power. */
async function failStrongHosts(d: Deployment): Promise<void> {
  const holder = (): Host => {
    const node = d.meshes[0]!.registry.lookup('strong')!.node;
    return d.hosts.find(({ identities }) => identities.has(node))!;
  };
  await found(d);
  await act.partition(d, [holder()], 12_000);
  await untilWhole(d);
  await act.restart(d, holder(), 'power', 1_000);
}

export const scenarios: Record<string, Scenario> = {
  'first-host-empty-disk': {
    ...three,
    async run(d) {
      await found(d);
      await act.loseDisk(d, d.hosts, 'stop');
      await act.startAll(d, d.hosts, 3_000);
    },
  },
  'empty-disk-behind-firewall': {
    ...three,
    busy: 'locks',
    speed: 1,
    async run(d, first) {
      await found(d);
      await act.loseDisk(d, [first], 'power');
      d.start(first);
      await act.partition(d, [first], 20_000);
    },
  },
  'list-reordered': {
    ...three,
    async run(d, a, b, c) {
      await found(d);
      await act.endAll(d, d.hosts, 'stop');
      act.editList(d, [b, c, a]);
      await act.startAll(d, d.hosts, 100);
    },
  },
  'dead-first-host-removed': {
    ...three,
    async run(d, first) {
      await found(d);
      await act.shrink(d, first, 'power');
      await untilWhole(d);
      await act.endAll(d, d.hosts, 'stop');
      await act.startAll(d, d.hosts, 100);
    },
  },
  'late-dns': {
    ...three,
    layout: 'service',
    async run(d, first) {
      act.delayName(d, first, 2_000);
      await act.startAll(d, d.hosts);
    },
  },
  'first-address-announced': { ...three, layout: 'announce', run: (d) => act.startAll(d, d.hosts, 100) },
  'ready-without-validators': { ...three, run: (d, a, b, c) => act.startAll(d, [c, b, a], 15_000) },
  'restart-on-full-disk': {
    ...three,
    async run(d, _, second) {
      await found(d);
      await act.restartOnFullDisk(d, second, 'stop', 5_000);
    },
  },
  'stale-read-after-restart': { ...two, speed: 2, run: restartFirstOfTwo },
  'stale-map-after-restart': { ...two, busy: 'register', speed: 5, run: restartFirstOfTwo },
  'step-again-after-restart': { ...two, busy: 'workflows', speed: 5, run: restartFirstOfTwo },
  'saves-lost-on-redeploy': {
    ...three,
    busy: 'agents',
    speed: 10,
    async run(d) {
      await found(d);
      for (let round = 0; round < 4; round++) {
        await act.endAll(d, d.hosts, 'stop');
        await act.startAll(d, d.hosts);
        await untilWhole(d);
      }
    },
  },
  'strong-host-fails': { ...three, busy: 'strong', speed: 2, run: failStrongHosts },
  'slow-stop-of-two': { ...two, run: stopDuringHandOver },
  'slow-stop-of-three': { ...three, run: stopDuringHandOver },
  'stopped-in-turn-last-disk-lost': {
    ...three,
    async run(d, a, b, c) {
      await found(d);
      await act.loseDisk(d, [c, b, a], 'stop', 4_000);
      await act.startAll(d, [c, a, b], 500);
    },
  },
  'disks-lost-in-turn': {
    ...three,
    async run(d, a, b, c) {
      await found(d);
      for (const host of [b, c, a]) {
        await act.loseDisk(d, [host], 'power');
        d.start(host);
        await d.sleep(15_000);
      }
    },
  },
  'hasty-rolling-restart': {
    ...three,
    async run(d) {
      await found(d);
      d.record.beginRisk('split');
      for (let round = 0; round < 3; round++) {
        for (const host of d.hosts) {
          await act.restart(d, host, 'stop', d.rng.below(1_500));
          await d.sleep(d.rng.below(1_000));
        }
      }
    },
  },
  'same-boot-time': {
    ...three,
    hosts: [1],
    speed: 10,
    async run(d) {
      await act.startAll(d, d.hosts);
      await untilWhole(d);
      await act.rebootWithoutClock(d, d.hosts, 'power', 7, 250);
      // Each life is longer, so that its requests reach the numbers of the last one's kept replies.
      for (let life = 2; life <= 8; life++) await act.rebootWithoutClock(d, d.hosts, 'power', 0, life * 250);
    },
  },
  'recover-from-backup': {
    ...three,
    busy: 'locks',
    async run(d) {
      await act.startAll(d, d.hosts, 100);
      const backup = await act.backUp(d);
      await d.sleep(10_000);
      await act.recover(d, backup, []);
    },
  },
  'crash-at-each-write': {
    ...large,
    async run(d) {
      await found(d);
      // The writes that follow a start are among them.
      for (let count = 1; count <= 8; count++) {
        await store.crashAtWrite(d, d.rng.below(2) === 0 ? d.hosts : d.hosts.slice(1), count, 'chunks');
      }
    },
  },
  'files-damaged-in-turn': {
    ...large,
    async run(d, a, b, c) {
      await found(d);
      for (const [host, how] of [
        [a, 'malformed'],
        [b, 'emptied'],
        [c, 'changed in some chunks'],
      ] as const) {
        await d.end(host, 'stop');
        store.damage(d, host, how);
        d.start(host);
        await untilRedundant(d);
      }
    },
  },
  'all-disks-full': {
    ...large,
    async run(d) {
      await found(d);
      await store.fillDisks(d, d.hosts, 8_000);
    },
  },
  'no-events-after-full-disks': {
    ...three,
    busy: 'schedules',
    speed: 2,
    checkpointInterval: 16,
    async run(d) {
      await found(d);
      await store.fillDisks(d, d.hosts, 8_000);
    },
  },
  'wrong-chunks': {
    ...large,
    async run(d, a, b) {
      await found(d);
      await store.copyFromLiar(d, b, a);
      await untilRedundant(d);
    },
  },
  'crash-during-upgrade': {
    ...large,
    largestBytes: 8_000,
    async run(d) {
      for (const { machine } of d.hosts) machine.isOld = true;
      await found(d);
      await store.upgrade(d, d.hosts);
      await store.crashAtWrite(d, d.hosts.slice(0, 1 + d.rng.below(3)), 1 + d.rng.below(3), 'chunks');
      await untilWhole(d);
      d.load.payloads.largestBytes = large.largestBytes;
      await act.restart(d, d.hosts[0]!, 'kill', 1_000);
    },
  },
};
