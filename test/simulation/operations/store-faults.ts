/** What befalls the files of agreed state and of large values. As in actions.ts, each fault is over in the end. */
import * as act from './actions.ts';
import { untilWhole } from './calm.ts';
import { type Deployment, type Host, namesOf } from './deployment.ts';
import type { File, Write } from './machine/disk.ts';
import type { Rng } from './machine/product.ts';

/** How long the operator waits for the write at which a host is to crash. */
const longestWaitMs = 6_000;

/** Cuts the power of `hosts` at the `count`th write of the first of them. That write is made, not made, or torn. */
export async function crashAtWrite(d: Deployment, hosts: readonly Host[], count: number, only?: Write['kind']) {
  const { disk } = hosts[0]!.machine;
  const reached = Promise.withResolvers<void>();
  const share = [0, 1, d.rng.float()][d.rng.below(3)]!;
  let left = count;
  disk.intercept = ({ kind, make }) => {
    if (left === 0) return kind === 'chunks';
    if ((only ?? kind) !== kind || --left > 0) return false;
    d.record.count(`crashes at a write of ${kind}`);
    if (share > 0) make(share);
    reached.resolve();
    return true;
  };
  d.does(`wait for write ${count} of ${only ?? 'any file'} on ${hosts[0]!.name}`);
  await Promise.race([reached.promise, d.sleep(longestWaitMs)]);
  d.downSince = d.world.now - 1_000;
  // Chunk files may hang for a moment first. Whoever does not wait for them acknowledges what is then lost.
  for (const { machine } of hosts) machine.disk.intercept = ({ kind }) => kind === 'chunks';
  if (d.rng.below(3) > 0) await d.sleep(d.rng.below(600));
  await Promise.all(hosts.map((host) => d.end(host, 'power')));
  for (const { machine } of hosts) machine.disk.intercept = undefined;
  await d.sleep(d.rng.below(1_000));
  await act.startAll(d, hosts);
}

export async function fillDisks(d: Deployment, hosts: readonly Host[], forMs: number): Promise<void> {
  d.does(`fill the disk of ${namesOf(hosts)}`);
  for (const host of hosts) {
    host.machine.disk.isFull = true;
    host.diskFullUntil = d.world.now + forMs;
  }
  await d.sleep(forMs);
  d.does(`free the disk of ${namesOf(hosts)}`);
  for (const { machine } of hosts) machine.disk.isFull = false;
}

/** A list has its level, and then a hash and a size for each part (docs/protocol/values.md). */
function listedBytes(list: Uint8Array): number {
  let sum = 0;
  for (let at = 33; at < list.length; at += 36) sum += Buffer.from(list).readUInt32BE(at);
  return sum;
}

/** A store notices that its file is malformed, but not that a chunk differs from its hash. */
export const damages = {
  malformed(file: File): void {
    file.chunks = undefined;
  },
  emptied(file: File): void {
    Object.assign(file, { chunks: new Map(), size: 0 });
  },
  'changed in some chunks'(file: File, rng: Rng, path: string): void {
    for (const [name, bytes] of file.chunks!) {
      if (!/^[\da-f]{64}$/.test(name) || rng.below(4) > 0) continue;
      const at = rng.below(bytes.length);
      file.chunks!.set(name, bytes.with(at, bytes[at]! ^ 1));
      if (!/rows/.test(path) && bytes[0]! > 0) file.orphanedBytes += listedBytes(bytes);
    }
  },
};

/** Damages the chunk files of a host whose path matches. Call it only when the mesh could afford to lose that disk. */
export function damage(d: Deployment, host: Host, how: keyof typeof damages, which = /./): void {
  for (const [path, file] of host.machine.disk.chunkFiles()) {
    if (!which.test(path)) continue;
    d.does(`${path} on ${host.name} is ${how}`);
    d.record.count('damaged files');
    damages[how](file, d.rng, path);
  }
}

/** A host with an empty disk copies everything while another one serves wrong chunks. */
export async function copyFromLiar(d: Deployment, empty: Host, liar: Host): Promise<void> {
  d.does(`${liar.name} serves wrong chunks`);
  liar.machine.lies = true;
  await act.loseDisk(d, [empty], 'stop');
  d.start(empty);
  await untilWhole(d);
  await d.sleep(5_000);
  d.does(`${liar.name} is honest again`);
  liar.machine.lies = false;
}

/** Restarts each host with the new release. The agreed state is converted when the last validator has it. */
export async function upgrade(d: Deployment, hosts: readonly Host[]): Promise<void> {
  for (const host of hosts) {
    await untilWhole(d);
    await d.end(host, 'stop');
    d.does(`upgrade ${host.name}`);
    host.machine.isOld = false;
    d.start(host);
  }
}
