/**
 * A root with two homes and a site. A third home is added, and the root goes back to a backup, which may be older than
 * that home and than the rules of the kinds. The seed draws the order, and the faults in between.
 */
import * as act from './actions.ts';
import { untilWhole } from './calm.ts';
import type { Deployment, Ending, Host } from './deployment.ts';
import type { Scenario } from './scenarios.ts';

const pick = <T>({ rng }: Deployment, choices: readonly T[]): T => choices[rng.below(choices.length)]!;
const outage = (d: Deployment): number => 100 + d.rng.below(pick(d, [1_000, 5_000, 20_000]));
const ending = (d: Deployment): Ending => pick(d, ['stop', 'kill', 'power']);
const ofHomes = ({ hosts }: Deployment): Host[] => hosts.filter(({ belongs }) => belongs !== undefined);

/** The load is quick only for a moment after each step, so this stirs it. */
export async function work(d: Deployment, ms: number): Promise<void> {
  for (let left = ms; left > 0; left -= 500) {
    d.load.stir();
    await d.sleep(500);
  }
}

/** Works until each of these shards has a new key. A short load may draw none that hashes to a shard. */
async function pinKeys(d: Deployment, shards: readonly string[]): Promise<void> {
  const keysOf = (shard: string): number => d.record.counts[`keys pinned to ${shard}`] ?? 0;
  const before = shards.map(keysOf);
  const lacking = (): string[] => shards.filter((shard, at) => keysOf(shard) === before[at]);
  for (let waitedMs = 0; waitedMs < 60_000 && lacking().length > 0; waitedMs += 500) await work(d, 500);
  if (lacking().length > 0) d.record.violated('homes', `${lacking()} got no new key within a minute`);
}

function addHome(d: Deployment, name: string, isSite = false): void {
  d.start(d.addHost(1, isSite ? { mode: 'hybrid', zone: name } : { home: name }));
  d.load.homes.names.add(name);
}

const faults: readonly ((d: Deployment) => Promise<void>)[] = [
  (d) => act.restart(d, pick(d, d.hosts), ending(d), outage(d)),
  (d) => act.partition(d, [pick(d, d.hosts)], outage(d)),
  (d) => {
    // Such a host must hear of the rule from someone. The root's may be alone with a backup that is older than the rule.
    const host = pick(d, ofHomes(d));
    d.does(`deploy code without home on ${host.name}`);
    d.load.homes.rolledBack.add(host.name);
    return act.restart(d, host, 'stop', 500);
  },
];

async function mishap(d: Deployment): Promise<void> {
  await pick(d, faults)(d);
  await work(d, d.rng.below(2_000));
}

/** Only the root's host loses its disk. The others go on, or restart, and one may be down when the root is back. */
async function restoreRoot(d: Deployment, backup: act.Backup, isHasty: boolean): Promise<void> {
  const absent = isHasty || d.rng.below(2) === 0 ? pick(d, ofHomes(d).slice(0, 2)) : undefined;
  const restarted = isHasty || d.rng.below(2) === 0 ? ofHomes(d).filter((host) => host !== absent) : [];
  await act.recoverAlone(d, backup, async () => {
    await work(d, d.rng.below(3_000));
    await act.endAll(d, [...restarted, ...(absent ? [absent] : [])], 'kill');
  });
  if (isHasty) d.load.homes.sought = absent?.belongs?.home;
  await act.startAll(d, restarted);
  await work(d, isHasty ? 15_000 : d.rng.below(10_000));
  d.load.homes.sought = undefined;
  if (absent !== undefined) d.start(absent);
  // Neither of two restores from one backup continues the other, so the nodes wait for the operator's word.
  if (d.record.rollbacks > 1) await act.followRecovered(d, backup.host);
}

/** `isHasty` always takes the course that is hardest on the pins: no node has them cached, and one home is down. */
async function run(d: Deployment, root: Host, isHasty: boolean): Promise<void> {
  d.start(root);
  await untilWhole(d);
  const early = !isHasty && d.rng.below(4) === 0 ? await act.backUp(d, root) : undefined;
  for (const name of ['eu', 'us']) addHome(d, name);
  addHome(d, 'shop', true);
  await untilWhole(d);
  const backup = early ?? (await act.backUp(d, root));
  await pinKeys(d, ['eu', 'us']);
  const steps = [
    async () => addHome(d, 'asia'),
    () => untilWhole(d).then(() => restoreRoot(d, backup, isHasty)),
    ...(isHasty ? [] : [() => mishap(d), () => mishap(d)]),
  ];
  // A second restore from the same backup passes over all that the first one has rebuilt.
  if (d.rng.below(4) === 0) steps.push(steps[1]!);
  while (steps.length > 0) {
    await steps.splice(d.rng.below(steps.length), 1)[0]!();
    await work(d, 1_000 + d.rng.below(4_000));
  }
  await untilWhole(d);
  await work(d, 2_000);
}

/** Waits until the health of a host's node names a problem with homes. */
export async function untilReported(d: Deployment, { name, programs }: Host, problem: RegExp): Promise<void> {
  const isReported = () => programs[0]?.health?.findings.some(({ found }) => problem.test(found));
  for (let waitedMs = 0; waitedMs < 60_000 && !isReported(); waitedMs += 500) await work(d, 500);
  if (!isReported())
    d.record.violated('health', `${name} does not report ${problem}, but ${JSON.stringify(programs[0]?.health)}`);
}

/** A shard comes back with an empty disk. It must not answer for its agents as if they were new, until it has its own. */
async function foundAnew(d: Deployment, root: Host): Promise<void> {
  d.start(root);
  for (const name of ['eu', 'us']) addHome(d, name);
  await untilWhole(d);
  await pinKeys(d, ['eu']);
  const [eu] = ofHomes(d) as [Host];
  await d.end(eu, 'stop');
  const [{ disk }, identities] = [eu.machine, [...eu.identities]];
  d.wipe(eu);
  d.start(eu);
  await untilReported(d, eu, /founds no new group/);
  await work(d, 5_000);
  await d.end(eu, 'kill');
  d.wipe(eu);
  d.does(`give ${eu.name} its old disk back`);
  eu.machine.disk = disk;
  for (const id of identities) eu.identities.add(id);
  d.start(eu);
}

/** While the root has the format of the last release, its homes have the newest, and work. */
async function upgradeRoot(d: Deployment, root: Host): Promise<void> {
  root.machine.isOld = true;
  d.start(root);
  addHome(d, 'eu');
  addHome(d, 'shop', true);
  await work(d, 20_000);
  root.machine.isOld = false;
  await act.restart(d, root, 'stop', 500);
  await untilWhole(d);
  await pinKeys(d, ['eu']);
}

/** Each group keeps its one validator, so that a lost disk needs a restore. */
const coordination = { promoteUpTo: 0 };
const setup = { layout: 'star', hosts: [1], coordination, busy: 'homes', checkpointInterval: 16 } as const;

export const homeScenarios: Record<string, Scenario> = {
  homes: { ...setup, run: (d, root) => run(d, root, false) },
  'root-restored-while-a-home-is-down': { ...setup, run: (d, root) => run(d, root, true) },
  'home-founded-anew': { ...setup, run: foundAnew },
  'homes-before-the-upgrade': { ...setup, run: upgradeRoot },
};
