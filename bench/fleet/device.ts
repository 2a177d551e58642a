/** A shop's device: a network namespace with one uplink, and an ext4 disk. The kernel counts what passes through both. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { chmodSync, mkdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { setUp } from './sandbox.ts';

export interface IdleCost {
  readonly wireMBPerDay: number;
  readonly flushesPerDay: number;
  readonly rssMB: number;
}

/** The field of /sys/dev/block/…/stat that counts flushes, from 0. */
const flushesField = 15;

export const rssKBOf = (pid: number): number =>
  Number(/^VmRSS:\s*(\d+)/m.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1]);

export class Device {
  /** Put before a command, this runs it on the device. */
  readonly inside: readonly string[];
  /** The address of the other end of the uplink, unless that is a bridge. */
  readonly gateway: string;
  readonly disk: string;
  readonly #interface: string;
  readonly #blockDevice: string;

  /** On a `bridge`, the device has no address until `setAddresses`. */
  static async create(folder: string, number: number, bridge?: string): Promise<Device> {
    const keeper = spawn('unshare', ['--net', 'cat']);
    keeper.stdin.write('ready');
    await once(keeper.stdout, 'data');
    return new Device(folder, number, String(keeper.pid), bridge);
  }

  private constructor(folder: string, number: number, keeperPid: string, bridge: string | undefined) {
    const name = `shop${number}`;
    this.#interface = name;
    this.inside = ['nsenter', '--net', '--target', keeperPid];
    this.gateway = `10.70.${number}.1`;
    setUp('ip', 'link', 'add', name, 'type', 'veth', 'peer', name, 'netns', keeperPid);
    const configure = (where: readonly string[], address: string): void => {
      // IPv6 would add router solicitations to the count.
      setUp(...where, 'ip', 'link', 'set', name, 'addrgenmode', 'none');
      if (bridge === undefined) setUp(...where, 'ip', 'address', 'add', `${address}/24`, 'dev', name);
      for (const one of [name, 'lo']) setUp(...where, 'ip', 'link', 'set', one, 'up');
    };
    configure([], this.gateway);
    configure(this.inside, `10.70.${number}.2`);
    if (bridge !== undefined) setUp('ip', 'link', 'set', name, 'master', bridge);

    this.disk = join(folder, name);
    const image = `${this.disk}.img`;
    mkdirSync(this.disk);
    setUp('mkfs.ext4', '-q', image, '2G');
    // By default, ext4 goes on formatting in the background.
    setUp('mount', '-o', 'loop,noatime,noinit_itable', image, this.disk);
    chmodSync(this.disk, 0o700);
    this.#blockDevice = setUp('mountpoint', '--fs-devno', this.disk);
  }

  setAddresses(...addresses: readonly string[]): void {
    setUp(...this.inside, 'ip', 'address', 'flush', 'dev', this.#interface);
    for (const address of addresses)
      setUp(...this.inside, 'ip', 'address', 'add', `${address}/24`, 'dev', this.#interface);
  }

  /** The bytes of all Ethernet frames so far, in both directions. */
  get wireBytes(): number {
    const [{ stats64 }] = JSON.parse(setUp('ip', '-json', '-stats', 'link', 'show', this.#interface));
    return stats64.rx.bytes + stats64.tx.bytes;
  }

  get flushes(): number {
    return Number(readFileSync(`/sys/dev/block/${this.#blockDevice}/stat`, 'utf8').trim().split(/\s+/)[flushesField]);
  }

  async idleCost(pid: number, seconds: number): Promise<IdleCost> {
    const { wireBytes, flushes } = this;
    if (!(flushes > 0))
      throw new Error('This kernel does not count the flushes of a loop device. Use Linux 5.5 or later.');
    await delay(seconds * 1_000);
    const days = seconds / 86_400;
    return {
      wireMBPerDay: (this.wireBytes - wireBytes) / 1e6 / days,
      flushesPerDay: (this.flushes - flushes) / days,
      rssMB: rssKBOf(pid) / 1_024,
    };
  }
}
