/**
 * A hub with three vans as hybrid members, a kiosk of one device and a shop of three. It has their switches and lines.
 * The sites may be a crew, and a cart then takes the place of two vans.
 */
import { vi } from 'vitest';
import type { LinkGrant, Mesh, SharedDocument } from '../../../src/index.ts';
import { SimulatedLinkTransport } from '../../../src/p2p/link/simulated-transport.ts';
import type { LinkConnection, LinkTransport } from '../../../src/p2p/link/transport.ts';
import { SimulatedMachine } from '../../../src/testing/simulated-machine.ts';
import { type SimulatedMesh, type SimulatedNodeOptions, simulateMesh } from '../../../src/testing.ts';
import { type Edit, hub, type Rights } from './history.ts';
import { recorder } from './notes.ts';

export interface Handle {
  readonly doc: SharedDocument;
  /** The era that the device knew of when it opened the document. */
  readonly heard: number;
  readonly unsaved: Edit[];
}

export interface Device {
  readonly name: string;
  readonly kind: 'server' | 'van' | 'till';
  readonly realm: string;
  readonly prefixes: readonly string[];
  readonly handles: Set<Handle>;
  /** By name, the latest era of which the device is known to have heard. */
  readonly heard: Map<string, number>;
  /** By name, the latest era in which it was seen to have a copy with content. */
  readonly held: Map<string, number>;
  /** By name, the era before which it can have no content: all devices have met since. */
  readonly purged: Map<string, number>;
  mesh: Mesh;
  isOn: boolean;
}

export interface Frame {
  /** The realms of the two ends. */
  readonly from: string;
  readonly to: string;
  readonly text: string;
}

export interface WorldOptions {
  readonly seed: number;
  readonly servers: number;
  readonly rights: Readonly<Record<'kiosk' | 'shop' | 'cart', Rights>>;
  /** What the sites may do at each other, if they are a crew. */
  readonly crew: Rights | undefined;
  readonly onFrame: (frame: Frame) => void;
}

export const grantOf = (rights: Rights): LinkGrant => ({
  documents: Object.entries(rights).map(([prefix, can]) => ({ prefix, can })),
});

export const keeps = ({ prefixes }: Device, name: string): boolean => prefixes.some((one) => name.startsWith(one));

/** Returns the era before which a device must have no content of a document. */
export const cleanFrom = ({ heard, purged }: Device, name: string): number =>
  Math.max(heard.get(name) ?? 0, purged.get(name) ?? 0);

type Plan = Pick<Device, 'name' | 'kind' | 'realm' | 'prefixes'>;

const cart: Plan = { name: 'cart', kind: 'till', realm: 'cart', prefixes: [''] };
const moreVans: readonly Plan[] = [
  { name: 'van-1', kind: 'van', realm: hub, prefixes: ['all/', 'crew/'] },
  { name: 'van-2', kind: 'van', realm: hub, prefixes: [] },
];

/** The sites keep more than they are granted. */
const plansFor = (servers: number, isCrew: boolean): Plan[] => [
  ...[[], ['all/'], []]
    .slice(0, servers)
    .map((prefixes, at): Plan => ({ name: `server-${at}`, kind: 'server', realm: hub, prefixes })),
  { name: 'van-0', kind: 'van', realm: hub, prefixes: [''] },
  ...(isCrew ? [cart] : moreVans),
  { name: 'kiosk', kind: 'till', realm: 'kiosk', prefixes: [''] },
  ...[0, 1, 2].map((at): Plan => ({ name: `till-${at}`, kind: 'till', realm: 'shop', prefixes: [''] })),
];

/** Reports each frame of each link, until it is disposed of. */
function tapLinks(onFrame: WorldOptions['onFrame']): Disposable {
  const stack = new DisposableStack();
  const machines = stack.use(vi.spyOn(SimulatedMachine.prototype, 'renew')).mock.contexts as SimulatedMachine[];
  const { dial, dialThrough } = SimulatedLinkTransport.prototype;
  stack.defer(() => Object.assign(SimulatedLinkTransport.prototype, { dial, dialThrough }));
  const realmOf = (isIt: (transport: LinkTransport) => boolean): string =>
    machines.find(({ linkTransport }) => linkTransport !== undefined && isIt(linkTransport))?.site ?? hub;
  /** By the binding of a connection. One that a neighbour dials for another site is that site's. */
  const diallers = new WeakMap<Uint8Array, string>();
  SimulatedLinkTransport.prototype.dial = async function (address, signal) {
    const site = realmOf((transport) => transport === this);
    const up = (await dial.call(this, address, signal)) as LinkConnection & { readonly other: LinkConnection };
    const far = realmOf((transport) => transport.addresses().some((one) => `${address}/`.startsWith(`${one}/`)));
    diallers.set(up.binding, site);
    for (const end of [up, up.other]) {
      const send = end.send.bind(end);
      end.send = (frame) => {
        const near = diallers.get(up.binding) as string;
        const [from, to] = end === up ? [near, far] : [far, near];
        onFrame({ from, to, text: new TextDecoder().decode(frame) });
        send(frame);
      };
    }
    return up;
  };
  SimulatedLinkTransport.prototype.dialThrough = async function (...given) {
    const site = realmOf((transport) => transport === this);
    const up = await dialThrough.apply(this, given);
    diallers.set(up.binding, site);
    return up;
  };
  return stack;
}

export class World implements AsyncDisposable {
  readonly sim: SimulatedMesh;
  readonly devices: readonly Device[];
  /** What the nodes have logged as errors of documents. */
  readonly errors: readonly string[];
  readonly #tap: Disposable;

  static async start({ seed, servers, rights, crew, onFrame }: WorldOptions): Promise<World> {
    const { errors, logger } = recorder();
    const plans = plansFor(servers, crew !== undefined);
    const optionsOf = ({ name, kind, realm }: Plan): SimulatedNodeOptions => {
      const common = { name, logger };
      if (kind !== 'till') return { ...common, mode: kind === 'server' ? 'cluster' : 'hybrid' };
      const coordination = realm === 'shop' ? { keepAtLeast: 3 } : {};
      const grant = grantOf(rights[realm as keyof typeof rights]);
      return {
        ...common,
        coordination,
        zone: realm,
        link: { grant, ...(crew && { crew: 'market', neighbours: true }) },
      };
    };
    const tap = tapLinks(onFrame);
    return new World(
      await simulateMesh({
        seed,
        validators: servers,
        crews: crew ? { market: grantOf(crew) } : {},
        nodes: plans.map(optionsOf),
      }),
      plans,
      errors,
      tap,
    );
  }

  private constructor(sim: SimulatedMesh, plans: readonly Plan[], errors: readonly string[], tap: Disposable) {
    this.sim = sim;
    this.errors = errors;
    this.#tap = tap;
    this.devices = plans.map((plan, at) => ({
      ...plan,
      mesh: sim.nodes[at] as Mesh,
      isOn: true,
      handles: new Set(),
      heard: new Map(),
      held: new Map(),
      purged: new Map(),
    }));
    for (const device of this.devices) this.#deploy(device);
  }

  async switchOn(devices: readonly Device[]): Promise<void> {
    const start = async (device: Device): Promise<void> => {
      device.mesh = await this.sim.restart(device.mesh);
      device.isOn = true;
      this.#deploy(device);
    };
    await Promise.all(devices.filter(({ isOn }) => !isOn).map(start));
  }

  async switchOff(device: Device, how: 'stop' | 'crash'): Promise<void> {
    if (!device.isOn) return;
    device.isOn = false;
    const open = [...device.handles].filter(({ doc }) => !doc.isDestroyed);
    device.handles.clear();
    if (how === 'crash') return this.sim.crash(device.mesh);
    await device.mesh.stop();
    for (const edit of open.flatMap(({ unsaved }) => unsaved)) edit.isSaved = true;
  }

  /** Cuts the lines between these devices and all others. */
  cutOff(devices: readonly Device[]): void {
    this.sim.partition(devices.map(({ mesh }) => mesh));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    using _ = this.#tap;
    await this.sim.stop();
  }

  #deploy({ mesh, prefixes }: Device): void {
    for (const prefix of prefixes) mesh.documents.keep({ prefix });
  }
}
