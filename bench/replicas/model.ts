/** The disks and the network of one deployment: modelled by the programs in `model/`, or as the machine has them. */
import { execFileSync, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Readable } from 'node:stream';
import { firstMissing } from '../peers/installed.ts';
import type { Place } from '../peers/place.ts';

export interface Disk {
  /** A command that runs the rest of its arguments on this disk. */
  readonly launcher: readonly string[];
  /** The syncs so far. Only a model counts them. */
  syncs(): number | null;
}

export interface Wire {
  /** Nodes listen at the near address, and reach each other at the far one. */
  readonly near: string;
  readonly far: string;
  /** The bytes so far, with the headers of TCP and IP. Only a model counts them. */
  bytes(): number | null;
}

export const realDisk: Disk = { launcher: [], syncs: () => null };
export const loopback: Wire = { near: '127.0.0.1', far: '127.0.0.1', bytes: () => null };

/** This machine cannot run the model. */
export class ModelError extends Error {}

function compile(name: string, folder: string, ...flags: string[]): string {
  if (firstMissing([], ['cc']) !== undefined) throw new ModelError('there is no C compiler named cc');
  const [source, output] = [join(import.meta.dirname, 'model', `${name}.c`), join(folder, name)];
  const { status } = spawnSync('cc', ['-O2', '-Wall', ...flags, '-o', output, source], { stdio: 'inherit' });
  if (status !== 0) throw new ModelError(`cc did not compile ${source}`);
  return output;
}

export function modelDisk(folder: string, syncMs: number): Disk {
  const counter = join(folder, 'syncs');
  writeFileSync(counter, Buffer.alloc(8));
  const preload = `LD_PRELOAD=${compile('synced-writes', folder, '-shared', '-fPIC')}`;
  const [disk, ...words] = [compile('disk', folder), String(syncMs), counter, 'env', preload] as const;
  if (spawnSync(disk, [...words, 'true'], { stdio: 'inherit' }).status !== 0) {
    throw new ModelError('syncs cannot be caught with seccomp');
  }
  return { launcher: [disk, ...words], syncs: () => Number(readFileSync(counter).readBigUInt64LE()) };
}

let wires = 0;

/** Adds a device to the network, which must therefore be this program's own. It ends with `place`. */
export async function modelWire(place: Place, folder: string, hopMs: number): Promise<Wire> {
  const number = wires++;
  const [device, near, far] = [`zones${number}`, `10.9.${number}.1`, `10.9.${number}.2`];
  const wire = place.start(compile('wire', folder), [hopMs, device], { stdio: ['ignore', 'pipe', 'inherit'] });
  const output = wire.stdout as Readable;
  await once(output, 'readable');
  if (output.read() === null) throw new ModelError('no network device can be made with /dev/net/tun');
  execFileSync('ip', ['link', 'set', device, 'mtu', '9000', 'txqueuelen', '5000', 'up']);
  execFileSync('ip', ['address', 'add', near, 'peer', far, 'dev', device]);
  const received = new RegExp(`${device}: *(\\d+)`);
  return { near, far, bytes: () => Number(received.exec(readFileSync('/proc/net/dev', 'utf8'))?.[1]) };
}
