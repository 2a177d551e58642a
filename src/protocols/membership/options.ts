/** What `MeshMembership` is given, and what it reports. */
import type { QuorateError } from '../../base/errors.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import type { Clock, Rng } from '../../base/runtime/clock.ts';
import type { Feeds } from '../../crdt/feeds/feeds.ts';
import type { Network } from '../../p2p/network.ts';
import type { ProbeOptions } from './detector-driver.ts';
import type { JoinOptions } from './joiner.ts';
import type { Accusation, MemberInfo, MembershipEvents } from './membership.ts';
import type { SeekerOptions } from './seeker.ts';

export interface MeshMembershipEvents extends MembershipEvents {
  /** Joining through a bootstrap address failed. If `final` (with `IDENTITY_IN_USE`), no address is tried again. */
  joinFailed: { readonly address: string; readonly error: QuorateError; readonly final: boolean };
  /** A connection through that bootstrap address was established for the first time, or again after it was lost. */
  joined: { readonly address: string; readonly peer: NodeId };
  /** This node was wrongly accused, and increased its incarnation. */
  refuted: { readonly incarnation: number; readonly accusations: readonly Accusation[] };
}

export interface MeshMembershipDependencies {
  readonly feeds: Feeds;
  readonly network: Network;
  readonly clock: Clock;
  readonly rng: Rng;
}

export interface MeshMembershipOptions extends ProbeOptions, JoinOptions, SeekerOptions {
  /** What this node announces about itself. */
  readonly description: Omit<MemberInfo, 'addresses' | 'incarnation' | 'startedAt'>;
  /** Default 1. */
  readonly liars?: number;
  /** Default 30,000 ms. */
  readonly removeAfterMs?: number;
  /** Returns peers whose connections other parts need, so that they are kept open. */
  readonly neededPeers?: () => Iterable<NodeId>;
  /** Returns peers with open messaging channels. Their connections count as used, even if they are silent. */
  readonly busyPeers?: () => Iterable<NodeId>;
  /** Resolves when all writes to the feeds have been sent. */
  readonly flush?: () => Promise<void>;
}
