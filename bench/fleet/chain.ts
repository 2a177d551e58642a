/** A chain of shops: an office, one real shop on a device, and stand-ins for the others. */
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import type { MeshOptions } from '../../src/index.ts';
import { timed } from '../harness.ts';
import type { Device } from './device.ts';
import type { NodeFunctions } from './node.ts';
import { Program, until } from './programs.ts';
import { setUp } from './sandbox.ts';
import type { StandInFunctions } from './stand-ins.ts';

type Role = 'site' | 'member';

const linkPort = 4710;
const networkKey = '5e'.repeat(32);
const invitedAtOnce = 100;
/** The office's work has this many beats. In each an agent wakes and a stand-in sells, and in some the price changes. */
const beats = 100;
const beatMs = 500;
const beatsPerPrice = 20;

export class Chain {
  readonly device: Device;
  readonly #folder: string;
  readonly #role: Role;
  readonly #shop: Program<NodeFunctions>;
  #office!: Program<NodeFunctions>;
  #standIns!: Program<StandInFunctions>;
  #sites = 1;
  #price = 100;

  private constructor(folder: string, device: Device, role: Role) {
    this.device = device;
    this.#folder = folder;
    this.#role = role;
    this.#shop = new Program(join(folder, 'node.js'), device.inside);
  }

  /** Resolves when the office has confirmed the shop's first sale. */
  static async open(folder: string, device: Device, role: Role): Promise<Chain> {
    const chain = new Chain(folder, device, role);
    await chain.#startOffice();
    await chain.#office.call('setPrice', chain.#price);
    await chain.#shop.call('start', device.disk, await chain.#shopOptions());
    await chain.#shop.call('sell');
    await until('the first sale', async () => (await chain.#shop.call('confirmed')) === 1);
    return chain;
  }

  get shopPid(): number {
    return this.#shop.pid;
  }

  get officePid(): number {
    return this.#office.pid;
  }

  online(): Promise<number> {
    return this.#office.call('online');
  }

  async stop(): Promise<void> {
    await Promise.all([this.#shop.kill(), this.#office.kill()]);
  }

  /** Resolves when each new site has the price, and the confirmation of a sale. */
  async growTo(sites: number): Promise<void> {
    if (this.#sites === 1) {
      this.#standIns = new Program(join(import.meta.dirname, 'stand-ins.ts'));
      // A connection to such an address also comes from it, so the hub sees each stand-in at its own.
      setUp('ip', 'route', 'add', 'local', '10.71.0.0/16', 'dev', 'lo');
    }
    while (this.#sites < sites) {
      const numbers = Array.from({ length: Math.min(invitedAtOnce, sites - this.#sites) }, () => this.#sites++);
      const invitations = await this.#office.call(
        'invite',
        numbers.map((number) => `shop-${number}`),
      );
      const addresses = numbers.map((number) => `10.71.${number >> 8}.${number & 255}:${linkPort}`);
      await this.#standIns.call('add', invitations, addresses);
      await this.#untilCurrent();
    }
  }

  async bytesWhileOfficeWorks(): Promise<number> {
    const before = this.device.wireBytes;
    const work: Promise<unknown>[] = [];
    for (let beat = 0; beat < beats; beat++) {
      work.push(this.#office.call('work'), this.#standIns.call('sell', beat));
      if (beat % beatsPerPrice === 0) work.push(this.#office.call('setPrice', ++this.#price));
      await delay(beatMs);
    }
    await Promise.all(work);
    await this.#untilCurrent();
    return this.device.wireBytes - before;
  }

  /** Resolves with the milliseconds until all sites have the new price. */
  changePrice(): Promise<number> {
    return timed(async () => {
      await this.#office.call('setPrice', ++this.#price);
      await this.#untilCurrent();
    });
  }

  /** A site counts as reconnected when it has a price that was set after the restart. */
  async restartOffice(): Promise<void> {
    await this.#office.kill();
    await this.#startOffice();
    await this.changePrice();
  }

  async #untilCurrent(): Promise<void> {
    await until('the stand-ins', () => this.#standIns.call('areCurrent', this.#price));
    await until('the price at the shop', async () => (await this.#shop.call('price')) === this.#price);
  }

  async #startOffice(): Promise<void> {
    const { gateway } = this.device;
    const entrance: MeshOptions =
      this.#role === 'member'
        ? { networkKey, listen: [`${gateway}:4700`] }
        : { acceptLinks: { listen: [`0.0.0.0:${linkPort}`], announce: [`${gateway}:${linkPort}`] } };
    this.#office = new Program(join(this.#folder, 'node.js'));
    await this.#office.call('start', join(this.#folder, this.#role), { mode: 'cluster', ...entrance });
  }

  async #shopOptions(): Promise<MeshOptions> {
    if (this.#role === 'member')
      return { mode: 'hybrid', zone: 'shop', networkKey, bootstrap: [`${this.device.gateway}:4700`] };
    const [link] = await this.#office.call('invite', ['shop']);
    return { link: link as string };
  }
}
