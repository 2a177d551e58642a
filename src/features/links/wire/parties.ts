/** Who shares a crew with this mesh, as couriers need it. The hub is a party to each of its crews. */
import type { Identity } from '../../../base/identity/identity.ts';
import type { NodeId } from '../../../base/identity/node-id.ts';

export interface Parties {
  /** The name of this site, or `hubName`. */
  readonly self: string;
  /** Returns the crew that this mesh shares with a peer. */
  crewOf(peer: string): string | undefined;
  /** Returns the peers with which it shares a crew. */
  membersOf(crew: string): Iterable<string>;
  /** Returns undefined for a party that is not in the crew, and null for one that is banned or has no device. */
  keyOf(crew: string, party: string): NodeId | null | undefined;
  /** Resolves with undefined unless the key is this mesh's. A hub keeps those that it has rotated. */
  identity(key: NodeId): Promise<Identity | undefined>;
}

/** The sealed messages that a mesh stores from one party for another. They may be its own, or be for itself. */
export interface Carried {
  readonly from: string;
  readonly to: string;
  readonly messages: number;
  readonly bytes: number;
  /** Since when it has had some, in milliseconds since 1970. */
  readonly since: number;
}
