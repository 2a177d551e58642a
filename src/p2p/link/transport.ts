/** What a link needs from a network: encrypted connections between strangers. It is separate from the mesh's `Network`. */
import type { ChannelReceiver, NetworkCounters } from '../network.ts';
import type { Beacon, BeaconParts, Destination, Entrance, Tunnel } from './lan.ts';

export const maxFrameBytes = 65_536;
/** The most that a sender may have in flight: 80 Mbit/s at a round trip of 100 ms. */
export const maxWindowBytes = 1_048_576;

/** A reliable, ordered sequence of frames in each direction. */
export interface LinkConnection {
  /** Equal at both ends, and unique to this connection. A signature over it is useless on any other connection. */
  readonly binding: Uint8Array;
  readonly isOutbound: boolean;
  /** Call it once, before the next turn of the event loop. `onClose` is called at most once. */
  listen(receiver: ChannelReceiver): void;
  /** Does nothing once the connection has ended. The caller must bound what is in flight. */
  send(frame: Uint8Array): void;
  /** Until this is called, an inbound connection can be evicted to make room for others. */
  admit(): void;
  /** Closes the connection after the frames that were sent, if the peer takes them promptly. */
  close(): void;
}

export interface LinkTransport {
  /** The bytes of all connections, open and closed. */
  readonly counters: Readonly<NetworkCounters>;
  /**
   * Takes multiaddrs or their short forms. Call it once. `canAdmit` answers the health checks of load balancers.
   * Throws `PORT_IN_USE` or `INVALID_OPTIONS`.
   */
  listen(
    addresses: readonly string[],
    onConnection: (connection: LinkConnection) => void,
    canAdmit?: () => Promise<boolean>,
  ): Promise<void>;
  /** Returns the multiaddrs on which it listens now, with wildcards and port 0 resolved. */
  addresses(): readonly string[];
  /** Resolves with the IP addresses that a dial can go `via`, in a network that has names. It rejects like `dial`. */
  resolve?(address: string, signal: AbortSignal): Promise<readonly string[]>;
  /**
   * Rejects within a bounded time, with the reason of the signal, or with `PEER_UNREACHABLE` and `data.why`. That also
   * has `data.advice` if the failure lasts until an operator acts.
   */
  dial(address: string, signal?: AbortSignal, via?: string): Promise<LinkConnection>;
  /**
   * Announces the addresses of `listen` on the local network, and reports those of others with the same `group`. Call
   * it after `listen`. It ends with the transport.
   */
  beacon(parts: BeaconParts): Beacon;
  /** Returns undefined while too many tunnels are open. */
  offerTunnel(to: Destination): Tunnel | undefined;
  /** Like `dial`. `address` is where the tunnel leads, and decides on TLS and WebSockets, which are end to end. */
  dialThrough(entrance: Entrance, address: string, signal?: AbortSignal): Promise<LinkConnection>;
  /** Ends all listeners, dials, tunnels and connections. */
  stop(): Promise<void>;
}
