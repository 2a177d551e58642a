/** What operators do and what befalls them. Each action leaves all hosts started, and every fault repaired. */
import { backupDataDir, type RestoreOptions, restoreDataDir } from '../../../src/admin.ts';
import { isQuorateError, messageOf } from '../../../src/errors.ts';
import { Stuck, untilRedundant, untilWhole, validatingHosts } from './calm.ts';
import { type Deployment, type Ending, type Host, namesOf } from './deployment.ts';
import type { File } from './machine/disk.ts';

/** docs/guarantees.md: of hosts that start further apart, the first may use its older state of an agent. */
const togetherMs = 2_000;

/** Starts hosts in this order, `gapMs` apart. */
export async function startAll(deployment: Deployment, hosts: readonly Host[], gapMs = 0): Promise<void> {
  if (gapMs * (hosts.length - 1) >= togetherMs) deployment.record.beginRisk('split', deployment.downSince);
  for (const [index, host] of hosts.entries()) {
    if (index > 0) await deployment.sleep(gapMs);
    deployment.start(host);
  }
}

/** Begins to end hosts in this order, `gapMs` apart. Resolves when all have ended. */
export async function endAll(deployment: Deployment, hosts: readonly Host[], how: Ending, gapMs = 0): Promise<void> {
  deployment.downSince = deployment.world.now - 1_000;
  await Promise.all(hosts.map((host, index) => deployment.sleep(index * gapMs).then(() => deployment.end(host, how))));
}

export async function restart(deployment: Deployment, host: Host, how: Ending, downMs: number): Promise<void> {
  await deployment.end(host, how);
  await deployment.sleep(downMs);
  deployment.start(host);
}

/** Restarts one process of a host that has several. Another one takes over the host's validator meanwhile. */
export async function restartProcess(deployment: Deployment, host: Host, index: number, how: Ending, downMs: number) {
  const program = host.programs[index]!;
  deployment.does(`${how} ${program.name}`);
  await deployment.endProgram(program, how);
  await deployment.sleep(downMs);
  deployment.does(`start ${program.name}`);
  deployment.startProgram(host, index);
}

/** Restarts each host when the mesh is whole again, as a StatefulSet does. */
export async function rollingRestart(deployment: Deployment, hosts: readonly Host[]): Promise<void> {
  for (const host of hosts) {
    await untilWhole(deployment);
    await restart(deployment, host, 'stop', 500);
  }
}

export async function partition(deployment: Deployment, hosts: readonly Host[], forMs: number): Promise<void> {
  deployment.cutOff(hosts);
  await deployment.sleep(forMs);
  deployment.cutOff([]);
}

/** Takes effect on each host at its next start. */
export function editList(deployment: Deployment, hosts: readonly Host[]): void {
  deployment.hosts = [...hosts];
  deployment.does(`edit the list: ${namesOf(hosts)}`);
}

/** Gives a host that is down a new address. */
export function move(deployment: Deployment, host: Host): void {
  host.machine.ip = deployment.newAddress();
  deployment.does(`move ${host.name} to ${host.machine.ip}`);
}

export function delayName(deployment: Deployment, host: Host, forMs: number): void {
  deployment.does(`the name of ${host.name} does not resolve for ${forMs} ms`);
  deployment.record.beginRisk('split', deployment.downSince);
  host.namedAt = deployment.world.now + forMs;
}

export async function restartOnFullDisk(deployment: Deployment, host: Host, how: Ending, forMs: number) {
  await deployment.end(host, how);
  deployment.does(`fill the disk of ${host.name}`);
  const { disk } = host.machine;
  disk.isFull = true;
  host.diskFullUntil = deployment.world.now + forMs;
  deployment.start(host);
  await deployment.sleep(forMs);
  deployment.does(`free the disk of ${host.name}`);
  disk.isFull = false;
}

/** Ends `hosts`, of which the first loses its disk. Call it only when the mesh can afford that. */
export async function loseDisk(deployment: Deployment, hosts: readonly Host[], how: Ending): Promise<void> {
  if (how !== 'stop' || hosts.length > 1) deployment.record.beginRisk('lost-disk');
  await endAll(deployment, hosts, how);
  deployment.wipe(hosts[0]!);
}

export function grow(deployment: Deployment): void {
  const host = deployment.addHost();
  editList(deployment, deployment.hosts);
  deployment.start(host);
}

/** Ends a host for good. Call it only when the mesh can afford that. */
export async function shrink(deployment: Deployment, host: Host, how: Ending): Promise<void> {
  await loseDisk(deployment, [host], how);
  host.machine.losePower();
  const rest = deployment.hosts.filter((other) => other !== host);
  editList(deployment, rest);
}

export interface Backup {
  readonly host: Host;
  readonly dataDir: string;
  readonly content: Uint8Array;
  readonly at: number;
}

/** Runs a command of the operator on a host. The run ends if it fails. */
async function command(deployment: Deployment, host: Host, line: string, work: () => Promise<unknown>): Promise<void> {
  deployment.does(`${line} on ${host.name}`);
  const process = host.machine.spawn();
  try {
    await process.run(work);
  } catch (error) {
    deployment.record.violated('backup', `'${line}' fails on ${host.name}: ${messageOf(error)}`);
    throw new Stuck();
  } finally {
    process.end();
  }
}

/** Backs up a validator while it runs, and takes the file off its host. */
export async function backUp(deployment: Deployment): Promise<Backup> {
  await untilRedundant(deployment);
  const candidates = validatingHosts(deployment);
  const host = candidates[deployment.rng.below(candidates.length)]!;
  const validator = host.programs.find(({ mesh }) => mesh!.coordination.status().replica !== undefined);
  const dataDir = validator!.mesh!.status().dataDir!;
  const at = deployment.world.now;
  const file = `/backup-${Math.floor(at)}`;
  await command(deployment, host, 'quorate backup', () => backupDataDir(dataDir, file));
  return { host, dataDir, at, content: (host.machine.disk.get(file) as File).content };
}

/** Puts a backup on the empty disk of its host, with the first of `ways` that this version of Quorate accepts. */
export async function restore(deployment: Deployment, { host, dataDir, content }: Backup, ...ways: string[]) {
  const { disk } = host.machine;
  disk.write(disk.create('/backup', 0o600), content, 0, true);
  await command(deployment, host, `quorate restore --validator ${ways.join(', or else ')}`, async () => {
    for (const validator of ways) {
      try {
        return await restoreDataDir('/backup', dataDir, { validator } as RestoreOptions);
      } catch (error) {
        if (validator === ways.at(-1) || !isQuorateError(error, 'INVALID_ARGUMENT')) throw error;
        deployment.record.say(`  '${validator}' is refused: ${error.message}`);
      }
    }
    throw new Error('No way to restore was given.');
  });
}

/** All hosts lose power, and `wiped` their disks as well as the host of the backup. The mesh is recovered from it. */
export async function recover(deployment: Deployment, backup: Backup, wiped: readonly Host[]): Promise<void> {
  const { record } = deployment;
  const others = deployment.hosts.filter((host) => host !== backup.host);
  await endAll(deployment, deployment.hosts, 'power');
  record.beginRisk('rollback', backup.at - 1_000);
  record.endRisks('rollback');
  for (const host of new Set([backup.host, ...wiped])) deployment.wipe(host);
  // Versions without 'recover' get the nearest thing that they have.
  await restore(deployment, backup, 'recover', 'alone', 'new');
  await startAll(deployment, [backup.host, ...others], 500);
}
