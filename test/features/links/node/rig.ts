/** The real code of a hub or a site, on a store without validators and a network that the test controls. */
import { QuorateError } from '../../../../src/base/errors.ts';
import { createIdentity } from '../../../../src/base/identity/identity.ts';
import { type Clock, pause, type Rng } from '../../../../src/base/runtime/clock.ts';
import { loadLinks } from '../../../../src/features/links/node/lazy-code.ts';
import { NodeLinks } from '../../../../src/features/links/node/node-links.ts';
import type { LateParts, NodeParts } from '../../../../src/features/links/node/side.ts';
import { LinksReducer } from '../../../../src/features/links/validator/reducer.ts';
import { ChannelsReducer } from '../../../../src/features/messages/channels/reducer.ts';
import type { LinkConnection, LinkTransport } from '../../../../src/p2p/link/transport.ts';
import type { ChannelReceiver } from '../../../../src/p2p/network.ts';
import { LocalEntries } from '../../../../src/protocols/sharing/local-entries.ts';
import { CommandClient } from '../../../../src/protocols/store/client/client.ts';
import { LocalOrdering } from '../../../../src/protocols/store/client/local-ordering.ts';
import { CoordinationMachine } from '../../../../src/protocols/store/machine/machine.ts';
import { quiet } from '../../../mesh/mesh-nodes.ts';

await loadLinks();

export const grant = { agents: ['ledger/all'] };
const identity = createIdentity(new Uint8Array(32));

function unused(): never {
  throw new Error('A rig has no neighbours.');
}

export class Rig {
  readonly clock: Clock;
  readonly rng: Rng;
  readonly errors: unknown[] = [];
  /** How likely a frame breaks its connection, and a command times out to take effect later. */
  faultRate = 0;
  accept: ((connection: LinkConnection) => void) | undefined;
  onFrame: ((from: 'site' | 'hub', frame: Uint8Array) => void) | undefined;
  /** Default: a random one for each connection. */
  binding: Uint8Array | undefined;

  constructor({ clock, rng }: Pick<Rig, 'clock' | 'rng'>) {
    this.clock = clock;
    this.rng = rng;
  }

  get isFaulty(): boolean {
    return this.rng.float() < this.faultRate;
  }

  /** Returns the site's end of a new connection. A broken one loses all further frames, and tells neither end. */
  connect(): LinkConnection {
    if (this.accept === undefined) throw new QuorateError('PEER_UNREACHABLE', 'Nobody listens.');
    const binding = this.binding ?? this.rng.bytes(32);
    const receivers: Partial<Record<'site' | 'hub', ChannelReceiver>> = {};
    const latencyMs = this.isFaulty ? this.rng.below(3_000) : 5;
    let isBroken = false;
    const carry = (deliver: () => void): void => {
      isBroken ||= this.isFaulty;
      if (!isBroken) this.clock.after(latencyMs, deliver);
    };
    const endAt = (own: 'site' | 'hub', other: 'site' | 'hub'): LinkConnection => ({
      binding,
      isOutbound: own === 'site',
      listen: (receiver) => void Object.assign(receivers, { [own]: receiver }),
      send: (frame) => {
        this.onFrame?.(own, frame);
        carry(() => receivers[other]?.onFrame(frame));
      },
      admit() {},
      close: () => carry(() => receivers[other]?.onClose()),
    });
    this.accept(endAt('hub', 'site'));
    return endAt('site', 'hub');
  }
}

export type Image = readonly Uint8Array[];

/** The ordered state of a hub or a site. Several processes may share it. */
export class Disk extends LocalOrdering {
  /** The commands that have taken effect. */
  image: Image = [];
  readonly #rig: Rig;
  commands = 0;

  constructor(rig: Rig, image: Image = []) {
    const machine = new CoordinationMachine([new LinksReducer(), new ChannelsReducer()]);
    super({ identity, machine, clock: rig.clock, onListenerError: (error) => rig.errors.push(error) });
    this.#rig = rig;
    for (const command of image) void this.#store(command);
  }

  #store(command: Uint8Array): Promise<Uint8Array> {
    this.image = [...this.image, command];
    return super.submit(command);
  }

  override async submit(command: Uint8Array): Promise<Uint8Array> {
    const { clock, rng, isFaulty } = this.#rig;
    this.commands += 1;
    await pause(clock, isFaulty ? 5_000 : 3);
    if (!isFaulty) return this.#store(command);
    clock.after(rng.below(60_000), () => this.#store(command));
    throw new QuorateError('UNKNOWN_OUTCOME', 'The command is late.');
  }
}

/** Starts a site if it has an invitation, and otherwise a hub. */
export async function start(rig: Rig, disk: Disk, invitation?: string, onDial?: () => void): Promise<NodeLinks> {
  const { clock, rng } = rig;
  const runtime = { clock, rng, onError: (error: unknown) => void rig.errors.push(error) };
  const timeoutMs = 5_000;
  const store = { ...runtime, timeoutMs, client: new CommandClient({ ...runtime, ordering: disk, timeoutMs }) };
  const home = {
    name: '',
    store,
    coordination: { map: () => ({ entries: () => [] }), status: () => ({ validators: [identity.id] }) },
  };
  const none = () => [];
  const homes = { root: home, own: home, all: () => [home], listed: none, kinds: none, onChange: () => none };
  const linkTransport: LinkTransport = {
    counters: { bytesSent: 0, bytesReceived: 0 },
    listen: async (_, accept) => void Object.assign(rig, { accept }),
    addresses: () => ['/memory/hub'],
    beacon: unused,
    offerTunnel: unused,
    dialThrough: unused,
    async dial() {
      onDial?.();
      return rig.connect();
    },
    async stop() {
      if (invitation === undefined) rig.accept = undefined;
    },
  };
  const role = invitation ? { link: { invitation, name: 'shop-7' } } : { acceptLinks: { listen: [], announce: [] } };
  const parts = {
    ...runtime,
    options: { mesh: 'default', logger: quiet, ...role },
    version: '1.2.3',
    entries: new LocalEntries({ ...runtime, self: identity.id, zone: 'default', nameOf: String }),
    networking: { network: { handle: none } },
    linkTransport,
  };
  const links = new NodeLinks(parts as unknown as NodeParts, []);
  const vitals: LateParts['vitals'] = {
    survey: { findings: async () => ({ nodes: [], silent: [] }) },
    checkHealth: async () => [],
    members: none,
    lookAtStorage: none,
    mirrorAge: () => undefined,
  };
  await links.start({ homes, vitals, channels: none } as unknown as LateParts);
  return links;
}
