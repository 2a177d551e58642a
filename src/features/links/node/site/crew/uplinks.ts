/**
 * Lends this device's route to the hub to its neighbours, and borrows theirs (docs/protocol/link-lan.md). Only a route
 * of the device's own is lent, so no tunnel leads into another.
 *
 * Invariant: a tunnel lasts only while its two devices are connected as neighbours, so the roster governs it too.
 */
import { reportUnless } from '../../../../../base/catching.ts';
import { QuorateError } from '../../../../../base/errors.ts';
import { Condition } from '../../../../../base/runtime/condition.ts';
import { raceStaggered } from '../../../../../base/runtime/staggered.ts';
import { Deadline, firstOf } from '../../../../../base/runtime/waiting.ts';
import type { Destination, Tunnel } from '../../../../../p2p/link/lan.ts';
import type { LinkConnection, LinkTransport } from '../../../../../p2p/link/transport.ts';
import type { LinkSession } from '../../../session/session.ts';
import { checkReply } from '../../requests.ts';
import type { SideParts } from '../../side.ts';
import type { Detour, Detours } from '../find-hub.ts';
import { askTicket, uplinkNews } from './requests.ts';

/** A neighbour that answers pings, but not the request for a ticket, must not hold up the dialer. */
const ticketWaitMs = 10_000;
const nextAddressMs = 250;

interface Connection {
  readonly device: string;
  readonly session: LinkSession;
  readonly addresses: readonly string[];
  readonly dialledAt?: string;
}

interface UplinksParts extends SideParts {
  readonly device: string;
  connectionsWith(name: string): readonly Connection[];
  offerTunnel(to: Destination): Tunnel | undefined;
  /** Called when a neighbour has begun to share its uplink. */
  onDetour(): void;
}

/** A connected device of a neighbour. */
interface Device extends Detour {
  readonly leaving: AbortController;
  shares: boolean;
  /** What it has borrowed last. */
  tunnel?: Tunnel | undefined;
}

export class Uplinks implements Detours {
  readonly #parts: UplinksParts;
  /** By the site, and the id of the device. */
  readonly #devices = new Map<string, Map<string, Device>>();
  readonly #news = new Condition();
  #route: Destination | undefined;

  constructor(parts: UplinksParts) {
    this.#parts = parts;
    parts.links.serve(uplinkNews, async ({ device, shares }, { peer }) => {
      const known = this.#deviceOf(peer.name, device);
      const isNew = shares && !known.shares;
      known.shares = shares;
      if (!isNew) return;
      this.#news.notify();
      parts.onDetour();
    });
    parts.links.serve(askTicket, async ({ device }, { peer }) => this.#lend(this.#deviceOf(peer.name, device)));
  }

  /** The neighbours whose links go through this device. */
  get borrowers(): string[] {
    const names = this.#all().flatMap(({ neighbour, tunnel }) => (tunnel?.isOpen === true ? [neighbour] : []));
    return [...new Set(names)].sort();
  }

  /** Call it when this device's own route to the hub has begun or ended. */
  share(route: Destination | undefined): void {
    if (route === this.#route) return;
    this.#route = route;
    for (const { tunnel } of this.#all()) tunnel?.close();
    for (const name of this.#devices.keys()) this.#tell(name);
  }

  /** Call it when a connection with a neighbour has begun or ended. */
  review(name: string): void {
    const connected = new Set(this.#parts.connectionsWith(name).map(({ device }) => device));
    const devices = this.#devices.getOrInsertComputed(name, () => new Map<string, Device>());
    for (const [id, { tunnel, leaving }] of devices) {
      if (connected.delete(id)) continue;
      devices.delete(id);
      tunnel?.close();
      leaving.abort(new QuorateError('PEER_UNREACHABLE', 'The neighbour has left.'));
    }
    for (const id of connected) {
      const leaving = new AbortController();
      const dial: Detour['dial'] = (transport, signal) => this.#borrow(name, id, transport, signal);
      devices.set(id, { neighbour: name, leaving, gone: leaving.signal, shares: false, dial });
    }
    if (devices.size === 0) this.#devices.delete(name);
    if (this.#route !== undefined) this.#tell(name);
  }

  /** A random choice spreads the load, and keeps a neighbour that fails from being the only one tried. */
  pick(except: ReadonlySet<Detour | undefined>): Detour | undefined {
    const sharing = this.#all().filter((device) => device.shares && !except.has(device));
    return sharing.length === 0 ? undefined : sharing[this.#parts.rng.below(sharing.length)];
  }

  whenNew(): Promise<void> {
    return this.#news.wait();
  }

  #all(): Device[] {
    return [...this.#devices.values()].flatMap((devices) => [...devices.values()]);
  }

  #deviceOf(name: string, id: string): Device {
    const device = this.#devices.get(name)?.get(id);
    if (device === undefined) throw new QuorateError('NOT_FOUND', `No such device of '${name}' is connected.`);
    return device;
  }

  /** Each connection carries the news, so the last to arrive is the latest, whichever of them lasts. */
  #tell(name: string): void {
    const { device, onError } = this.#parts;
    for (const { session } of this.#parts.connectionsWith(name)) {
      session
        .ask(uplinkNews.name, { device, shares: this.#route !== undefined }, { inOrder: true })
        .catch(reportUnless(onError, 'telling a neighbour of the uplink', QuorateError));
    }
  }

  #lend(borrower: Device): { ticket: string; address: string } {
    const route = this.#route;
    if (route === undefined) throw new QuorateError('NOT_FOUND', 'It has no route of its own to the hub.');
    borrower.tunnel?.close();
    borrower.tunnel = this.#parts.offerTunnel(route);
    if (borrower.tunnel === undefined) throw new QuorateError('LIMIT_EXCEEDED', 'It has too many tunnels.');
    return { ticket: borrower.tunnel.ticket, address: route.address };
  }

  async #borrow(name: string, id: string, transport: Pick<LinkTransport, 'dialThrough'>, signal: AbortSignal) {
    const { clock, device, connectionsWith } = this.#parts;
    const { session, addresses, dialledAt } = connectionsWith(name).findLast((one) => one.device === id) as Connection;
    const late = (): Error => new QuorateError('TIMED_OUT', `It gave no ticket within ${ticketWaitMs} ms.`);
    using deadline = new Deadline(clock, ticketWaitMs, late);
    const reply = await session.ask(askTicket.name, { device }, { signal: firstOf(signal, deadline.signal) });
    const { ticket, address } = checkReply(askTicket, reply);
    const entrances = dialledAt === undefined ? addresses : [dialledAt];
    const connection = await raceStaggered<string, LinkConnection>(entrances, {
      clock,
      signal,
      delayMs: nextAddressMs,
      attempt: (entrance, over) => transport.dialThrough({ address: entrance, ticket }, address, over),
      discard: (second) => second.close(),
    }).catch((error: unknown) => {
      if (!(error instanceof AggregateError)) throw error;
      throw error.errors[0] ?? new QuorateError('PEER_UNREACHABLE', 'It has no address.');
    });
    return { address, connection };
  }
}
