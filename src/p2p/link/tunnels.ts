/** The tunnels that a transport has offered. Each leads to one address, and its ticket opens it once. */
import type { Clock } from '../../base/runtime/clock.ts';
import type { Destination, Tunnel } from './lan.ts';

/**
 * The time within which a neighbour must use its ticket for a tunnel to the hub.
 * @limit Links
 */
const ticketMs = 10_000;
/**
 * The tunnels to the hub that one device keeps open for its neighbours.
 * @limit Links
 */
const maxTunnels = 256;

export interface OfferedTunnel extends Tunnel {
  readonly to: Destination;
  isOpen: boolean;
}

export class Tunnels {
  readonly #clock: Clock;
  readonly #randomBytes: (length: number) => Uint8Array;
  readonly #all = new Set<Tunnel>();
  readonly #unused = new Map<string, OfferedTunnel>();

  constructor(clock: Clock, randomBytes: (length: number) => Uint8Array) {
    this.#clock = clock;
    this.#randomBytes = randomBytes;
  }

  get hasUnused(): boolean {
    return this.#unused.size > 0;
  }

  offer(to: Destination): Tunnel | undefined {
    if (this.#all.size >= maxTunnels) return undefined;
    const ticket = this.#randomBytes(16).toHex();
    const ending = new AbortController();
    const expiry = this.#clock.after(ticketMs, () => this.#unused.get(ticket)?.close());
    const close = (): void => {
      tunnel.isOpen = false;
      expiry.cancel();
      this.#all.delete(tunnel);
      this.#unused.delete(ticket);
      ending.abort(new Error('the tunnel was closed'));
    };
    const tunnel: OfferedTunnel = { to, ticket, isOpen: false, ended: ending.signal, close };
    this.#all.add(tunnel);
    this.#unused.set(ticket, tunnel);
    return tunnel;
  }

  redeem(ticket: string): OfferedTunnel | undefined {
    const tunnel = this.#unused.get(ticket);
    this.#unused.delete(ticket);
    if (tunnel !== undefined) tunnel.isOpen = true;
    return tunnel;
  }

  closeAll(): void {
    for (const tunnel of this.#all) tunnel.close();
  }
}
