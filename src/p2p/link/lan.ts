/** What the sites of a crew need from a transport, beyond connections. */

export interface BeaconParts {
  /** A digest of 22 characters of base64url. Only beacons of one group hear each other. */
  readonly group: string;
  /** 1 to 64 letters, digits, dots, dashes and underscores. Several beacons may have one name. */
  readonly name: string;
  /** Anybody on the local network can claim any name. A beacon on several networks is heard on each by itself. */
  onHeard(name: string, addresses: readonly string[]): void;
}

/** Sends nothing unless it is told to, another beacon searches, or a network comes up. */
export interface Beacon {
  /** Why multicast does not work here, if that is known. */
  readonly problem: string | undefined;
  /** Tells the others of this one. */
  announce(): void;
  /** Announces, and asks the others to do so. */
  search(): void;
  stop(): void;
}

/** Where a tunnel leads. `address` and `via` are those of `dial`. */
export interface Destination {
  readonly address: string;
  readonly via?: string | undefined;
  /** The URL of an HTTP proxy on the way there. */
  readonly proxy?: string | undefined;
}

/** A way to one address through this transport's ports, which carries bytes that it cannot read. */
export interface Tunnel {
  /** Opens the tunnel once, and only soon. */
  readonly ticket: string;
  /** Its ticket has been used, and it has not ended. */
  readonly isOpen: boolean;
  /** Aborts when the tunnel has ended, or its ticket has expired. */
  readonly ended: AbortSignal;
  close(): void;
}

/** The entrance of another transport's tunnel. */
export interface Entrance {
  /** An address on which that transport listens. */
  readonly address: string;
  readonly ticket: string;
}
