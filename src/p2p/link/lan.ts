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

export interface LanTransport {
  /**
   * Announces the addresses of `listen` on the local network, and reports those of others with the same `group`. Call
   * it after `listen`. It ends with the transport.
   */
  beacon(parts: BeaconParts): Beacon;
}
