/** Multicast in a simulated world, which is one local network unless a partition divides it. */
import type { NetworkCounters } from '../network.ts';
import type { NodeEnvironment } from '../simulated/medium.ts';
import type { SimulatedNetwork } from '../simulated/network.ts';
import type { Beacon, BeaconParts } from './lan.ts';

/** About the sizes of the real packets. */
const announcementBytes = 400;
const questionBytes = 70;

interface Host {
  readonly world: NodeEnvironment<SimulatedNetwork>;
  readonly node: SimulatedNetwork;
  readonly counters: NetworkCounters;
  /** Empty once the transport has stopped. */
  addresses(): readonly string[];
}

const beaconsOf = new WeakMap<Host['world'], Set<SimulatedBeacon>>();

export class SimulatedBeacon implements Beacon {
  readonly problem = undefined;
  readonly #host: Host;
  readonly #parts: BeaconParts;
  readonly #all: Set<SimulatedBeacon>;

  constructor(host: Host, parts: BeaconParts) {
    this.#host = host;
    this.#parts = parts;
    this.#all = beaconsOf.get(host.world) ?? new Set();
    beaconsOf.set(host.world, this.#all.add(this));
  }

  announce(): void {
    const addresses = this.#host.addresses();
    this.#send(announcementBytes, (other) => other.#parts.onHeard(this.#parts.name, addresses));
  }

  search(): void {
    this.announce();
    this.#send(questionBytes, (other) => other.announce());
  }

  stop(): void {
    this.#all.delete(this);
  }

  get #isOn(): boolean {
    return this.#all.has(this) && this.#host.node.process.state !== 'crashed' && this.#host.addresses().length > 0;
  }

  #send(bytes: number, hear: (other: SimulatedBeacon) => void): void {
    if (!this.#isOn) return;
    const { world, node, counters } = this.#host;
    counters.bytesSent += bytes;
    for (const other of this.#all) {
      const to = other.#host.node;
      if (!other.#isOn) other.stop();
      else if (other !== this && other.#parts.group === this.#parts.group && !world.blocked(node, to)) {
        world.schedule(world.delay(node, to), to.process, () => {
          if (!other.#isOn) return;
          other.#host.counters.bytesReceived += bytes;
          hear(other);
        });
      }
    }
  }
}
