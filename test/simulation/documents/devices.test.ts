/**
 * Devices and lines are switched on and off at random, also for days, while people edit and delete documents and the
 * hub changes a grant. All copies converge, no saved edit is lost, and nothing leaves its grant. In a crew, the sites
 * also merge with each other, while the hub is off and lines between them are cut.
 *
 * `QUORATE_TRACE=1` prints the steps of a failed seed.
 */
import { expect, it } from 'vitest';
import { ignoring, isOneOf } from '../../../src/base/catching.ts';
import { type Rng, seededRng } from '../../../src/base/runtime/clock.ts';
import { seeds, size } from '../seeds.ts';
import { audit, listOf } from './audit.ts';
import { History, hub, markersIn, type Rights, type Verb } from './history.ts';
import { cleanFrom, type Device, type Frame, grantOf, type Handle, keeps, World } from './world.ts';

const minute = 60_000;
const hour = 60 * minute;
/** Devices that can reach each other are level after this long. */
const settleMs = 2 * minute;

const deletable = ['all/draft', 'crew/draft'];
const names = [...deletable, 'all/stock', 'prices/tea', 'orders/open', 'plans/week', 'crew/tour'];
/** Only the crew's grant names these. */
const ofCrew = { deletable: ['local/draft'], others: ['tips/shop/monday'] };
const both: readonly Verb[] = ['read', 'write'];
/** No site is granted `crew/`, and the kiosk's rights to `plans/` change. */
const rights = {
  shop: { 'all/': [...both, 'manage'], 'prices/': ['read'], 'orders/': both, 'plans/': both },
  kiosk: { 'all/': both, 'prices/': ['read'] },
  cart: { 'orders/': both },
} satisfies Record<string, Rights>;
const crewRights: Rights = {
  'all/': both,
  'prices/': both,
  'local/': [...both, 'manage'],
  'tips/': ['read'],
  'tips/{site}/': both,
};
const kioskRights: readonly Rights[] = [
  rights.kiosk,
  { ...rights.kiosk, 'plans/': ['read'] },
  { ...rights.kiosk, 'plans/': both },
];
const neverGranted: Record<string, readonly string[]> = {
  shop: ['crew/', 'local/draft', 'tips/shop/m'],
  kiosk: ['crew/', 'orders/', 'local/draft', 'tips/shop/m'],
  cart: ['crew/', 'plans/', 'all/stock', 'local/draft', 'tips/shop/m'],
};
const neverInCrew = ['crew/', 'orders/', 'plans/'];

const notDone = ['NO_QUORUM', 'NOT_DELIVERED', 'NOT_PERMITTED'] as const;
const unknown = ['UNKNOWN_OUTCOME', 'TIMED_OUT'] as const;

class Run {
  readonly history: History;
  readonly faults: string[] = [];
  readonly trace: string[] = [];
  /** The markers that links have carried. */
  readonly carried = { up: new Set<string>(), down: new Set<string>(), across: new Set<string>() };
  world!: World;
  readonly #rng: Rng;
  readonly #isCrew: boolean;
  readonly #deletable: readonly string[];
  readonly #names: readonly string[];
  /** The names with a deletion that may yet take effect. */
  readonly #inDoubt = new Set<string>();

  constructor(seed: number, crew: Rights | undefined) {
    this.history = new History(crew);
    this.#isCrew = crew !== undefined;
    this.#deletable = crew ? [...deletable, ...ofCrew.deletable] : deletable;
    this.#names = crew ? [...names, ...ofCrew.deletable, ...ofCrew.others] : names;
    this.#rng = seededRng(seed);
    for (const [site, first] of Object.entries(rights))
      if (crew || site !== 'cart') this.history.setGrants(site, [first]);
  }

  /** A site may send edits that the hub then refuses, because it hears late of a changed grant. */
  readonly onFrame = ({ from, to, text }: Frame): void => {
    const markers = markersIn(text);
    const direction = to === hub ? 'up' : from === hub ? 'down' : 'across';
    for (const marker of markers) this.carried[direction].add(marker);
    const isBarred = (marker: string): boolean =>
      !this.history.mayReach(marker, to) && !(to === hub && marker.includes('plans/'));
    const never = direction === 'across' ? neverInCrew : (neverGranted[to === hub ? from : to] ?? []);
    const barred = [...markers.filter(isBarred), ...never.filter((one) => text.includes(one))];
    for (const what of barred) this.faults.push(`A link has carried ${what} from ${from} to ${to}`);
  };

  async step(): Promise<void> {
    const { sim, devices } = this.world;
    const device = this.#pick(devices);
    const dice = this.#rng.below(100);
    if (dice < 4) this.#cutOff(this.#group());
    else if (dice < 7) this.#cutOff([device]);
    else if (dice < 12) this.#heal();
    else if (dice < 14) this.#throttle(device);
    else if (dice < 17) await this.#switchOn(this.#group());
    else if (!device.isOn) await this.#switchOn([device]);
    else if (dice < 26) await this.#switchOff(device);
    else if (dice < 29) await this.#delete(device);
    else if (dice < 32) await this.#changeGrant(this.#pick(kioskRights));
    else if (dice < 40) await this.#close(device, this.#pick([...device.handles]));
    else if (dice < 45 && this.#isCrew) await this.#disturbCrew();
    else await this.#work(device);
    await sim.advance(this.#pick([0, 0, 1, 3, 10, 105, 105, 1_000, 2_500]));
  }

  /** Most devices are off for longer than any timeout. The others run on, and may not reach each other. */
  async absence(): Promise<void> {
    const { sim, devices } = this.world;
    const isNight = this.#rng.below(2) === 0;
    const awake = isNight ? [] : [this.#pick(devices), this.#pick(devices)];
    for (const device of this.#shuffled(devices)) if (!awake.includes(device)) await this.#switchOff(device);
    if (this.#rng.below(2) === 0) this.#cutOff(awake.slice(0, 1));
    const ms = isNight ? this.#pick([2, 14, 3 * 24, 40 * 24]) * hour : this.#pick([6, 20, size(20, 75)]) * minute;
    this.#note(`${ms / minute} minutes pass`);
    await sim.advance(ms);
  }

  /** The vans, or the tills of the shop, meet only each other. */
  async meetApart(): Promise<void> {
    const { sim, devices } = this.world;
    const isOfGroup = this.#pick<(device: Device) => boolean>([
      ({ kind }) => kind === 'van',
      ({ realm }) => realm === 'shop',
    ]);
    const group = devices.filter(isOfGroup);
    this.#heal();
    this.#cutOff(group);
    await this.#switchOn(group);
    await sim.advance(settleMs);
    await this.#audit(group);
  }

  /** The sites meet in a chain, in any order, while the hub is off. */
  async meetAsCrew(): Promise<void> {
    const { sim, devices } = this.world;
    const tills = devices.filter(({ kind }) => kind === 'till');
    const [first, , last] = this.#shuffled(Object.keys(rights));
    this.#heal();
    for (const device of devices) if (device.realm === hub) await this.#switchOff(device);
    for (const { mesh } of tills) sim.throttle(mesh, {});
    await this.#switchOn(tills);
    this.#cutBetween(first, last);
    await sim.advance(settleMs);
    // The shop alone writes its tips, so they get no further than its own lines.
    await this.#audit(
      tills,
      this.#names.filter((name) => !ofCrew.others.includes(name)),
    );
  }

  async meetAll(): Promise<void> {
    const { history, world } = this;
    const { sim, devices } = world;
    this.#heal();
    for (const { mesh } of devices) sim.throttle(mesh, {});
    await this.#switchOn(devices);
    if (history.grantsOf('kiosk').length > 1) {
      await sim.advance(minute);
      await this.#changeGrant(this.#pick(kioskRights));
      expect(history.grantsOf('kiosk')).toHaveLength(1);
    }
    await sim.advance(settleMs);
    this.#inDoubt.clear();
    for (const device of devices) {
      for (const name of this.#deletableAt(device)) {
        device.purged.set(name, history.eraOf(name));
        // A device hears of a deletion when that takes its copy.
        if (keeps(device, name) && device.held.get(name) === history.eraOf(name) - 1) this.#hear(device, name);
      }
    }
    await this.#audit(devices);
  }

  async closeAll(): Promise<void> {
    for (const device of this.world.devices) for (const handle of device.handles) await this.#close(device, handle);
  }

  async #audit(devices: readonly Device[], audited = this.#names): Promise<void> {
    this.#note(`audit of ${devices.map(({ name }) => name)}`);
    this.faults.push(...(await audit(this.world, this.history, devices, audited)));
    this.#heal();
  }

  async #work(device: Device): Promise<void> {
    for (const handle of device.handles) if (handle.doc.isDestroyed) device.handles.delete(handle);
    const open = this.#rng.below(2) === 0 ? this.#pick([...device.handles]) : undefined;
    await this.#edit(device, open ?? (await this.#open(device, this.#pick([...this.#names, ...this.#deletable]))));
  }

  async #edit(device: Device, handle: Handle | undefined): Promise<void> {
    if (handle === undefined) return;
    const { doc } = handle;
    const { name } = doc;
    const list = listOf(doc);
    const isRemoval = list.length > 0 && this.#rng.below(3) === 0;
    const at = this.#rng.below(list.length + Number(!isRemoval));
    const marker = isRemoval ? list.get(at) : `«${name} ${this.history.edits.length}»`;
    const kind = isRemoval ? 'removal' : 'insertion';
    handle.unsaved.push(this.history.add({ kind, marker, name, realm: device.realm }, handle.heard));
    this.#note(`${device.name}: ${kind} of ${marker}`);
    if (isRemoval) list.delete(at);
    else list.insert(at, [marker]);

    const dice = this.#rng.below(10);
    if (dice < 5) await this.#close(device, handle);
    else if (dice < 7) await this.#save(handle, doc.saved());
    else if (dice < 8 && (await this.#save(handle, doc.saved({ durable: true, timeoutMs: 2_000 })))) {
      const isUnsent = device.realm !== hub && list.toArray().includes(marker) && !this.carried.up.has(marker);
      if (isUnsent) this.faults.push(`${device.name} was told that the hub has ${marker}`);
    }
  }

  async #open(device: Device, name: string): Promise<Handle | undefined> {
    const { history } = this;
    const doc = await device.mesh.documents.open(name, { waitMs: this.#pick([0, 300]) });
    const markers = listOf(doc).toArray();
    if (markers.some((marker) => history.isOfPresent(marker))) {
      this.#hear(device, name);
      await doc.saved().catch(ignoring(...notDone, ...unknown, 'STOPPED'));
      device.held.set(name, history.eraOf(name));
    }
    const heard = device.heard.get(name) ?? 0;
    this.#note(`${device.name} opens ${name} in era ${heard} of ${history.eraOf(name)}: [${markers}]`);
    for (const fault of history.faultsOf(name, markers, device.realm, cleanFrom(device, name)))
      this.faults.push(`'${name}' at ${device.name} ${fault}`);
    if (doc.isDestroyed) return undefined;
    const handle = { doc, heard, unsaved: [] };
    device.handles.add(handle);
    return handle;
  }

  async #close(device: Device, handle: Handle | undefined): Promise<void> {
    if (handle === undefined || !device.handles.delete(handle) || handle.doc.isDestroyed) return;
    this.#note(`${device.name} closes ${handle.doc.name}`);
    await this.#save(handle, handle.doc.close());
  }

  /** Resolves with whether the edits are saved. */
  async #save({ doc, unsaved }: Handle, saving: Promise<void>): Promise<boolean> {
    const isDeleted = (error: unknown): boolean => isOneOf(error, 'STOPPED') && this.history.eraOf(doc.name) > 0;
    const isSaved = (await saving.then(() => true, ignoring(...notDone, ...unknown, isDeleted))) === true;
    this.#note(isSaved ? 'saved' : 'not saved');
    if (isSaved) for (const edit of unsaved.splice(0)) edit.isSaved = true;
    return isSaved;
  }

  /** The hub's nodes have documents of their own under the names of the crew. */
  #deletableAt({ realm }: Device): string[] {
    const { history } = this;
    return this.#deletable.filter(
      (name) =>
        history.mayInCrew(realm, 'read', name) || (deletable.includes(name) && history.may(realm, 'read', name)),
    );
  }

  async #delete(device: Device): Promise<void> {
    const name = this.#pick(this.#deletableAt(device));
    const outcome = await outcomeOf(device.mesh.documents.delete(name, { timeoutMs: 3_000 }));
    this.#note(`${device.name} deletes ${name}: ${outcome}`);
    if (outcome === 'refused') return;
    if (!this.history.may(device.realm, 'manage', name) && !this.history.mayInCrew(device.realm, 'manage', name)) {
      if (outcome === 'confirmed') this.faults.push(`${device.name} has deleted '${name}' without the right`);
      return;
    }
    this.history.deleted(name, outcome);
    if (outcome === 'unknown') this.#inDoubt.add(name);
    else if (keeps(device, name)) this.#hear(device, name);
    if (this.#rng.below(2) === 0) return;
    // The device begins the document anew while it is apart.
    this.#cutOff([device]);
    await this.#switchOff(device);
    await this.#switchOn([device]);
    await this.#edit(device, await this.#open(device, name));
  }

  #hear(device: Device, name: string): void {
    if (!this.#inDoubt.has(name)) device.heard.set(name, this.history.eraOf(name));
  }

  async #changeGrant(next: Rights): Promise<void> {
    const { history } = this;
    const server = this.#pick(this.world.devices.filter(({ kind, isOn }) => kind === 'server' && isOn));
    if (server === undefined) return;
    const before = history.grantsOf('kiosk');
    history.setGrants('kiosk', [...before, next]);
    const outcome = await outcomeOf(server.mesh.links.setGrant('kiosk', grantOf(next), { timeoutMs: 3_000 }));
    this.#note(`the kiosk gets [${next['plans/'] ?? ''}] for plans/: ${outcome}`);
    if (outcome !== 'unknown') history.setGrants('kiosk', outcome === 'confirmed' ? [next] : before);
  }

  async #switchOn(devices: readonly Device[]): Promise<void> {
    this.#note(`on: ${devices.filter(({ isOn }) => !isOn).map(({ name }) => name)}`);
    await this.world.switchOn(devices);
  }

  async #switchOff(device: Device): Promise<void> {
    const how = this.#pick(['stop', 'crash'] as const);
    if (device.isOn) this.#note(`${how}: ${device.name}`);
    await this.world.switchOff(device, how);
  }

  #cutOff(devices: readonly Device[]): void {
    this.#note(`cut off: ${devices.map(({ name }) => name)}`);
    this.world.cutOff(devices);
  }

  async #disturbCrew(): Promise<void> {
    const [one, other] = this.#shuffled(Object.keys(rights));
    if (this.#rng.below(3) > 0) return this.#cutBetween(one, other);
    for (const device of this.world.devices) if (device.kind === 'server') await this.#switchOff(device);
  }

  #cutBetween(one: string | undefined, other: string | undefined): void {
    const { sim, devices } = this.world;
    const nodesOf = (site: string | undefined) => devices.filter(({ realm }) => realm === site).map(({ mesh }) => mesh);
    this.#note(`cut between ${one} and ${other}`);
    sim.partition(nodesOf(one), nodesOf(other));
  }

  #heal(): void {
    this.#note('heal');
    this.world.sim.heal();
  }

  #throttle(device: Device): void {
    const line = this.#pick([{}, { bytesPerSecond: 4_000 }, { cutAfterBytes: 3_000 + this.#rng.below(3_000) }]);
    this.#note(`line of ${device.name}: ${JSON.stringify(line)}`);
    this.world.sim.throttle(device.mesh, line);
  }

  /** Returns the servers, the vans or a site. */
  #group(): Device[] {
    const { devices } = this.world;
    const { kind, realm } = this.#pick(devices);
    return devices.filter((other) => other.kind === kind && other.realm === realm);
  }

  #pick<T>(all: readonly T[]): T {
    return all[this.#rng.below(Math.max(1, all.length))] as T;
  }

  #shuffled<T>(all: readonly T[]): T[] {
    const left = [...all];
    return all.flatMap(() => left.splice(this.#rng.below(left.length), 1));
  }

  #note(text: string): void {
    this.trace.push(`${(this.world.sim.now / 1_000).toFixed(3)} ${text}`);
  }
}

async function outcomeOf(command: Promise<unknown>): Promise<'confirmed' | 'refused' | 'unknown'> {
  try {
    await command;
    return 'confirmed';
  } catch (error) {
    if (isOneOf(error, ...notDone)) return 'refused';
    if (isOneOf(error, ...unknown)) return 'unknown';
    throw error;
  }
}

async function play(seed: number, servers: number, crew?: Rights): Promise<void> {
  const run = new Run(seed, crew);
  await using world = await World.start({ seed, servers, rights, crew, onFrame: run.onFrame });
  run.world = world;
  const steps = async (count: number): Promise<void> => {
    for (let step = 0; step < count; step++) await run.step();
  };
  const check = (): void => {
    // A server that stops without a quorum says so of a site's edit, which it has not confirmed.
    const faults = [...run.faults, ...world.errors.filter((text) => !text.startsWith('This mesh has stopped'))];
    if (faults.length > 0 && process.env['QUORATE_TRACE']) console.log(run.trace.join('\n'));
    expect(faults).toEqual([]);
  };

  const rounds = size(1, 2);
  for (let round = 1; round <= rounds; round++) {
    await steps(50);
    await run.absence();
    await steps(50);
    await (crew ? run.meetAsCrew() : run.meetApart());
    check();
    await steps(30);
    if (round === 2) await run.closeAll();
    await run.meetAll();
    check();
  }
  // A run in which nothing is saved, or whose links cannot be read, would pass every check.
  expect(run.history.edits.filter(({ isSaved }) => isSaved).length).toBeGreaterThan(20 * rounds);
  expect(Math.min(run.carried.up.size, run.carried.down.size)).toBeGreaterThan(crew ? 2 : 5);
  if (crew) expect(run.carried.across.size).toBeGreaterThan(5);
}

it.each(seeds(6))('documents converge, keep saved edits and stay within their grants (seed %i)', (seed) =>
  play(seed, seed % 2 === 1 ? 3 : 1),
);

it.each(seeds(6))('they do so too among the sites of a crew (seed %i)', (seed) => play(seed, 1, crewRights));
