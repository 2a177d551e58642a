/**
 * A simulated connection: two endpoints and a pipe in each direction. Like TCP, a pipe is reliable and ordered while
 * the connection lasts. A partition stalls the pipes until TCP's next retransmission, which backs off as the partition
 * continues. Broadcasts travel separately from the ordered frames and may be reordered, because gossip uses several
 * hops and streams.
 */

import type { NodeId } from '../../base/identity/node-id.ts';
import { backoffDelay } from '../../base/runtime/backoff.ts';
import { Handshake, type HandshakePort } from '../handshake/handshake.ts';
import type { Hello } from '../handshake/hello.ts';
import type { ConnectedNode, Medium } from './medium.ts';

/** The part of a channel that its connection uses. */
interface ConnectionChannel {
  readonly protocol: string;
  readonly inbound: boolean;
  ended(error: Error | undefined): void;
}

export class Endpoint<Node extends ConnectedNode = ConnectedNode> {
  readonly network: Node;
  readonly outbound: boolean;
  readonly channels = new Set<ConnectionChannel>();
  /** Set by `connectEndpoints`. */
  other!: Endpoint<Node>;
  handshake!: Handshake;
  /** False once this side knows that the connection is over. */
  alive = true;
  /** True if a firewall has lost the connection's state. All traffic is dropped, and neither side is notified. */
  forgotten = false;
  /** The number of deliveries that have arrived here. See `Network.progress`. */
  arrived = 0;
  pongWaiters: ((answered: boolean) => void)[] = [];
  readonly #world: Medium<Node>;
  readonly #ordered: (() => void)[] = [];
  #lastArrival = 0;
  #stalledSince = 0;
  #stalledOrdered = 0;
  #stalledLoose: (() => void)[] = [];

  constructor(world: Medium<Node>, network: Node, outbound: boolean) {
    this.#world = world;
    this.network = network;
    this.outbound = outbound;
  }

  get peer(): NodeId {
    return this.other.network.self;
  }

  get instance(): Uint8Array | undefined {
    return this.handshake.theirs?.instance;
  }

  /** `deliver` runs at the other node, after everything sent before. */
  transmit(deliver: () => void): void {
    this.#ordered.push(deliver);
    this.#scheduleOrdered();
  }

  #scheduleOrdered(): void {
    const arrival = Math.max(this.#lastArrival, this.#world.now + this.#delay());
    this.#lastArrival = arrival;
    this.#world.schedule(arrival - this.#world.now, undefined, () => {
      // Nothing may overtake frames that are waiting for retransmission.
      if (this.#isStalled || this.#world.blocked(this.network, this.other.network)) {
        this.#stall();
        this.#stalledOrdered += 1;
      } else this.#arrive(this.#ordered.shift());
    });
  }

  /** `deliver` runs at the other node after `delays` delays, in no order. */
  transmitLoose(deliver: () => void, delays: number): void {
    this.#world.schedule(this.#delay() * delays, undefined, () => {
      if (this.#isStalled || this.#world.blocked(this.network, this.other.network)) {
        this.#stall();
        this.#stalledLoose.push(deliver);
      } else this.#arrive(deliver);
    });
  }

  #arrive(deliver: (() => void) | undefined): void {
    if (deliver === undefined || this.forgotten) return;
    this.#world.runAt(this.other.network.process, () => {
      this.other.arrived += 1;
      if (this.other.alive) deliver();
    });
  }

  get #isStalled(): boolean {
    return this.#stalledOrdered > 0 || this.#stalledLoose.length > 0;
  }

  #stall(): void {
    if (!this.#isStalled) this.#stalledSince = this.#world.now;
  }

  /** Schedules the retransmission of stalled frames after a partition has ended. */
  release(): void {
    if (!this.#isStalled || this.#world.blocked(this.network, this.other.network)) return;
    const waitMs = nextAttemptAt(this.#stalledSince, this.#world.now) - this.#world.now;
    this.#world.schedule(waitMs, undefined, () => this.#sendAgain());
  }

  #sendAgain(): void {
    if (this.#world.blocked(this.network, this.other.network)) return;
    for (; this.#stalledOrdered > 0; this.#stalledOrdered--) this.#scheduleOrdered();
    const loose = this.#stalledLoose;
    this.#stalledLoose = [];
    for (const deliver of loose) this.transmitLoose(deliver, 1);
  }

  #delay(): number {
    return this.#world.delay(this.network, this.other.network);
  }
}

/** Returns TCP's next retransmission time. As on Linux, the interval starts at 0.2 s and doubles up to two minutes. */
function nextAttemptAt(firstAt: number, now: number): number {
  let at = firstAt;
  for (let retries = 0; at < now; retries++) at += backoffDelay(retries, 200, 120_000);
  return at;
}

/** Joins two endpoints into a connection; the caller starts the handshake on each side. */
export function connectEndpoints<Node extends ConnectedNode>(
  world: Medium<Node>,
  from: Node,
  to: Node,
): Endpoint<Node> {
  const outbound = new Endpoint<Node>(world, from, true);
  const inbound = new Endpoint<Node>(world, to, false);
  outbound.other = inbound;
  inbound.other = outbound;
  return outbound;
}

type HandshakeEvents = Omit<HandshakePort, 'send' | 'onBye' | 'onPong' | 'onViolation'>;

export function handshakeOf(endpoint: Endpoint, mine: Hello, events: HandshakeEvents): Handshake {
  return new Handshake(mine, {
    ...events,
    send: (frame) => endpoint.transmit(() => endpoint.other.handshake.receive(frame)),
    onBye: () => undefined,
    onPong: () => {
      for (const waiter of endpoint.pongWaiters.splice(0)) waiter(true);
    },
    onViolation: (reason) => {
      throw new Error(`A simulated node broke the hello protocol: ${reason}`);
    },
  });
}
