/** One crew and its office on a network of their own. The office is a device like the tills, with the same kind of disk. */
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { Device } from '../fleet/device.ts';
import { Program, until } from '../fleet/programs.ts';
import { setUp } from '../fleet/sandbox.ts';
import type { NodeFunctions } from './node.ts';

interface Machine {
  readonly device: Device;
  program: Program<NodeFunctions>;
}

interface Till extends Machine {
  readonly name: string;
  readonly invitation: string;
}

const neighboursPort = 4712;
/** Longer than a device needs to notice its new address, and to announce that. */
const moveMs = 4_000;

let devices = 0;

export class Shop {
  readonly tills: Till[] = [];
  readonly #folder: string;
  readonly #number: number;
  #office!: Machine;
  #standIns: Machine | undefined;
  #addresses = 0;
  #sites = 0;

  private constructor(folder: string, number: number) {
    this.#folder = folder;
    this.#number = number;
  }

  static async open(folder: string, number: number): Promise<Shop> {
    const shop = new Shop(folder, number);
    setUp('ip', 'link', 'add', shop.#bridge, 'type', 'bridge', 'mcast_snooping', '0');
    setUp('ip', 'link', 'set', shop.#bridge, 'addrgenmode', 'none');
    setUp('ip', 'link', 'set', shop.#bridge, 'up');
    const address = shop.#newAddress();
    shop.#office = await shop.#addMachine(address);
    const { device, program } = shop.#office;
    await program.call('start', device.disk, { mode: 'cluster', acceptLinks: [`${address}:4710`] });
    await program.call('found');
    return shop;
  }

  /** The crew grows by one site at a time, as a real one does. Each till calls the office, and the till before it. */
  async addTills(count: number): Promise<void> {
    for (let added = 0; added < count; added++) {
      const till = { ...(await this.#addMachine(this.#newAddress())), ...(await this.#invite()) };
      await this.#start(till);
      await till.program.call('call', 'ledger', till.name);
      const before = this.tills.at(-1);
      if (before !== undefined) await till.program.call('call', 'till', before.name);
      this.tills.push(till);
    }
    await this.checkConnections();
  }

  /** Stand-ins are whole nodes with an address each, which share one process and one disk. */
  async addStandIns(count: number): Promise<void> {
    const addresses = Array.from({ length: count }, () => this.#newAddress());
    this.#standIns = await this.#addMachine(...addresses);
    const { device, program } = this.#standIns;
    for (const address of addresses) {
      const { invitation } = await this.#invite();
      await program.call('start', join(device.disk, address), {
        link: { invitation, neighbours: { listen: [address] } },
      });
      await this.checkConnections();
    }
  }

  /** Resolves when the kernel shows a connection from each till to each other site. */
  checkConnections(): Promise<void> {
    const filter = `( sport = :${neighboursPort} or dport = :${neighboursPort} )`;
    const connectionsOf = ({ device }: Till): number =>
      setUp(...device.inside, 'ss', '-Htn', 'state', 'established', filter).match(/^\d/gm)?.length ?? 0;
    return until('the neighbours', async () => this.tills.every((till) => connectionsOf(till) >= this.#sites - 1));
  }

  /** Returns the milliseconds of each call. They take turns. */
  async timeCalls(count: number): Promise<{ readonly ofHub: number[]; readonly ofNeighbour: number[] }> {
    const [caller, neighbour] = this.tills as [Till, Till];
    const times = { ofHub: [] as number[], ofNeighbour: [] as number[] };
    for (let call = 0; call < count; call++) {
      times.ofHub.push(await caller.program.call('call', 'ledger', caller.name));
      times.ofNeighbour.push(await caller.program.call('call', 'till', neighbour.name));
    }
    return times;
  }

  /** Ends the office and all sites but the first tills. */
  async keepOnly(tills: number): Promise<void> {
    const ending = [this.#office, this.#standIns, ...this.tills.splice(tills)];
    await Promise.all(ending.map((machine) => machine?.program.kill()));
  }

  /** Kills the second till, and starts it again. It and its caller have new addresses, so only multicast can help. */
  async timeReturn(): Promise<{ readonly loadedMs: number; readonly answeredMs: number }> {
    const [caller, neighbour] = this.tills as [Till, Till];
    await neighbour.program.kill();
    for (const { device } of [caller, neighbour]) device.setAddresses(this.#newAddress());
    await delay(moveMs);

    const began = performance.now();
    const since = (): number => performance.now() - began;
    neighbour.program = this.#run(neighbour.device);
    const [loadedMs, answeredMs] = await Promise.all([
      neighbour.program.call('load').then(since),
      caller.program.call('call', 'till', neighbour.name).then(since),
      this.#start(neighbour),
    ]);
    return { loadedMs, answeredMs };
  }

  get #bridge(): string {
    return `lan${this.#number}`;
  }

  #newAddress(): string {
    return `10.72.${this.#number}.${++this.#addresses}`;
  }

  async #addMachine(...addresses: readonly string[]): Promise<Machine> {
    const device = await Device.create(this.#folder, devices++, this.#bridge);
    device.setAddresses(...addresses);
    return { device, program: this.#run(device) };
  }

  #run(device: Device): Program<NodeFunctions> {
    return new Program(join(this.#folder, 'node.js'), device.inside);
  }

  async #invite(): Promise<Pick<Till, 'name' | 'invitation'>> {
    const name = `shop.${++this.#sites}`;
    return { name, invitation: await this.#office.program.call('invite', name) };
  }

  #start({ device, program, invitation }: Till): Promise<void> {
    return program.call('start', device.disk, { link: { invitation, neighbours: true } });
  }
}
