/** A beacon by mDNS, on each IPv4 interface that a listener covers, as interfaces come and go. */
import { randomBytes } from 'node:crypto';
import { networkInterfaces } from 'node:os';
import { attempt, isSystemError } from '../../base/catching.ts';
import { messageOf } from '../../base/errors.ts';
import type { Timer } from '../../base/runtime/clock.ts';
import type { Runtime } from '../../base/runtime/runtime.ts';
import type { NetworkCounters } from '../network.ts';
import type { Announcer, ListeningPlace } from './beacon-packets.ts';
import type { Beacon, BeaconParts } from './lan.ts';
import type { Attachment, MulticastSocket } from './multicast-socket.ts';

/** Node.js has no event for a change of the interfaces. */
const lookEveryMs = 2_000;

interface Host extends Pick<Runtime, 'clock' | 'onError'> {
  readonly counters: NetworkCounters;
  places(): readonly ListeningPlace[];
}

interface Attached {
  readonly place: Attachment;
  /** Undefined after a failure, until the next look. */
  socket: MulticastSocket | undefined;
  problem: string | undefined;
}

export class MulticastBeacon implements Beacon {
  readonly #host: Host;
  readonly #parts: BeaconParts;
  readonly #self: Announcer;
  readonly #attached = new Map<string, Attached>();
  #Socket: typeof MulticastSocket | undefined;
  #timer: Timer | undefined;
  /** Once the owner has used the beacon, each new interface begins with a search. */
  #isUsed = false;
  #isStopped = false;

  constructor(host: Host, parts: BeaconParts) {
    this.#host = host;
    this.#parts = parts;
    this.#self = { group: parts.group, name: parts.name, id: randomBytes(8).toString('hex') };
    import('./multicast-socket.ts')
      .then((module) => {
        this.#Socket = module.MulticastSocket;
        if (!this.#isStopped) this.#look();
      })
      .catch((error: unknown) => host.onError(error, 'starting mDNS'));
  }

  /** One interface that works is enough, since that of a VPN often cannot multicast. */
  get problem(): string | undefined {
    if (this.#timer === undefined) return undefined;
    const isLocal = this.#host.places().some(isLoopback);
    const all = [...this.#attached.values()].filter(({ place }) => isLocal || !isLoopback(place));
    if (all.length === 0) return 'no network with an IPv4 address on which this device listens is up';
    return all.every(({ problem }) => problem !== undefined) ? all[0]?.problem : undefined;
  }

  announce(): void {
    this.#isUsed = true;
    for (const { socket } of this.#attached.values()) socket?.announce();
  }

  search(): void {
    this.#isUsed = true;
    for (const { socket } of this.#attached.values()) socket?.search();
  }

  stop(): void {
    this.#isStopped = true;
    this.#timer?.cancel();
    this.#timer = undefined;
    this.#keepOnly(new Map());
  }

  #look(): void {
    this.#timer = this.#host.clock.after(lookEveryMs, () => this.#look());
    // Listing the interfaces needs a free file descriptor and, on Linux, netlink.
    const present = attempt(() => attachmentsOf(this.#host.places()), isSystemError);
    if (present === undefined) return;
    this.#keepOnly(present);
    for (const [key, place] of present) {
      const attached = this.#attached.get(key) ?? { place, socket: undefined, problem: undefined };
      this.#attached.set(key, attached);
      attached.socket ??= this.#open(attached);
    }
  }

  #keepOnly(present: ReadonlyMap<string, Attachment>): void {
    for (const [key, { socket }] of this.#attached) {
      if (present.has(key)) continue;
      socket?.close();
      this.#attached.delete(key);
    }
  }

  #open(attached: Attached): MulticastSocket {
    const { clock, counters, onError } = this.#host;
    const onHeard = (name: string, address: string): void => {
      try {
        this.#parts.onHeard(name, [address]);
      } catch (error) {
        onError(error, 'hearing a neighbour');
      }
    };
    const onOutcome = (error: Error | undefined): void => {
      if (attached.socket !== socket) return;
      attached.problem = error && `mDNS fails on ${attached.place.host}: ${messageOf(error)}`;
      if (error === undefined) return;
      attached.socket = undefined;
      socket.close();
    };
    const Socket = this.#Socket as typeof MulticastSocket;
    const socket = new Socket(attached.place, { clock, counters, self: this.#self, onHeard, onOutcome });
    if (this.#isUsed) socket.search();
    return socket;
  }
}

const isLoopback = ({ host }: ListeningPlace): boolean => host.startsWith('127.');

/** Returns each address of an interface that is up, with the first listener that covers it. */
function attachmentsOf(places: readonly ListeningPlace[]): Map<string, Attachment> {
  const found = new Map<string, Attachment>();
  for (const [name, addresses = []] of Object.entries(networkInterfaces())) {
    for (const { family, address, cidr } of addresses) {
      const place = places.find(({ host }) => host === '0.0.0.0' || host === address);
      if (family !== 'IPv4' || cidr === null || place === undefined) continue;
      found.set(`${name} ${cidr}`, { ...place, host: address, prefixLength: Number(cidr.split('/')[1]) });
    }
  }
  return found;
}
