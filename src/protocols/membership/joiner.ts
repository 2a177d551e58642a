/**
 * Joins a mesh by whichever way works first: a bootstrap address, peer discovery, a member that this node has known,
 * or a member that connects to this node. The join is complete when the first exchange of feeds with it is done.
 */

import { whenSettled } from '../../base/catching.ts';
import { type QuorateError, stopped } from '../../base/errors.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import type { Logger } from '../../base/reporting/log.ts';
import type { Clock, Rng } from '../../base/runtime/clock.ts';
import { untilAborted, within } from '../../base/runtime/waiting.ts';
import type { Network } from '../../p2p/network.ts';
import { Bootstrap } from './bootstrap.ts';
import type { Dialer, DialOutcome } from './dialer.ts';
import type { SelfEntry } from './entries.ts';
import { FoundPeers } from './found-peers.ts';
import type { Membership } from './membership.ts';

export interface JoinOptions {
  readonly bootstrap: readonly string[];
  /** Addresses of members that are running now. They are used only until this node has joined. Default: none. */
  readonly neighbours?: readonly string[];
  /** True if this node also works offline. While it has no connection, it then retries more often. Default false. */
  readonly isOptional?: boolean;
  /** True if the network has peer discovery. Default false. */
  readonly discovers?: boolean;
  /** The other members as they were when this node last ran. Default: none. */
  readonly former?: ReadonlyMap<NodeId, SelfEntry>;
  /**
   * Resolves when the first exchange of feeds with a new peer is done. Default: when the peer's `self` entry has
   * arrived.
   */
  readonly synced?: (peer: NodeId) => Promise<void>;
  readonly logger: Logger;
}

export interface JoinerHost {
  readonly network: Network;
  readonly clock: Clock;
  readonly rng: Rng;
  readonly dialer: Dialer;
  readonly membership: Pick<Membership, 'get' | 'nameOf'>;
  /** Reports whether this node has any connection. */
  readonly hasLinks: () => boolean;
  readonly onJoined: (address: string, peer: NodeId) => void;
  readonly onJoinFailed: (address: string, error: QuorateError, final: boolean) => void;
  /** Called once, after the first exchange of feeds. */
  readonly onFirstSync: () => void;
}

/** How many former members are dialled concurrently at startup. */
const firstDials = 8;
/** How long startup waits for former members, in milliseconds. A machine that is switched off never answers. */
const formerTimeoutMs = 1_000;

export class Joiner {
  readonly bootstrap: Bootstrap;
  readonly #host: JoinerHost;
  readonly #options: JoinOptions;
  readonly #found: FoundPeers | undefined;
  readonly #joined = Promise.withResolvers<void>();
  readonly #former: Map<NodeId, SelfEntry>;
  /** Resolves when the first dials of former members have ended. */
  #formerDialled: Promise<unknown> = Promise.resolve();
  #hasSynced = false;
  #exchanges = 0;

  constructor(host: JoinerHost, options: JoinOptions) {
    const { network, clock, rng, membership } = host;
    const { bootstrap, neighbours = [], isOptional = false } = options;
    this.#host = host;
    this.#options = options;
    this.#former = new Map(options.former);
    // Avoid an unhandled rejection if joining fails while no caller is waiting.
    void whenSettled(this.#joined.promise);
    const isMember = (peer: NodeId): boolean => {
      const state = membership.get(peer)?.state;
      return host.hasLinks() && (state === 'alive' || state === 'suspect');
    };
    this.bootstrap = new Bootstrap(
      bootstrap,
      neighbours,
      { network, clock, rng, isMember, isOptional },
      {
        joined: (address, peer) => this.#onJoined(address, peer),
        failed: (address, error, final) => {
          if (final) this.#joined.reject(error);
          host.onJoinFailed(address, error, final);
        },
        nobody: () => this.#joined.resolve(),
      },
    );
    const onReached = (address: string, peer: NodeId): void => this.#onJoined(address, peer);
    if (options.discovers === true) this.#found = new FoundPeers({ network, clock, rng, isMember, onReached });
  }

  /** The members from the previous run that are not known to have ended. Empty once this node has joined. */
  get former(): ReadonlyMap<NodeId, SelfEntry> {
    return this.#former;
  }

  /** True while the first exchange of feeds is in progress. The node then knows only some of the members. */
  get isFetching(): boolean {
    return !this.#hasSynced && this.#exchanges > 0;
  }

  start(): void {
    this.bootstrap.start();
    this.#found?.start();
    this.#formerDialled = Promise.all([...this.#former.keys()].slice(0, firstDials).map((peer) => this.redial(peer)));
  }

  stop(): void {
    this.bootstrap.stop();
    this.#found?.stop();
    this.#joined.reject(stopped());
  }

  /** See `MeshMembership.whenJoined`. */
  async whenJoined(signal?: AbortSignal): Promise<void> {
    const { bootstrap, neighbours = [] } = this.#options;
    const hasAddresses = bootstrap.length + neighbours.length > 0;
    await untilAborted<unknown>(hasAddresses ? this.#joined.promise : this.#joinedOrAlone(), signal);
  }

  /** Without addresses, there may be no mesh to join. So this waits only briefly for former members and discovery. */
  async #joinedOrAlone(): Promise<void> {
    const joined = this.#joined.promise;
    await within(this.#host.clock, formerTimeoutMs, Promise.race([joined, this.#formerDialled]));
    if (this.#found === undefined) return;
    await Promise.race([joined, this.#found.searched]);
    if (this.isFetching) await joined;
  }

  /** Dials a lost or former member. For a former member that answers, it resolves only once this node has joined. */
  async redial(peer: NodeId): Promise<void> {
    const outcome = await this.#host.dialer.dial(peer);
    if (!this.#former.has(peer)) return;
    if (!outcome.ok) {
      if (outcome.refused) this.#former.delete(peer);
      return;
    }
    this.#joinThrough(peer);
    await whenSettled(this.#joined.promise);
  }

  /** Dials an absent member, and joins through it if this node has not joined yet. */
  async search(peer: NodeId, addresses: readonly string[]): Promise<DialOutcome> {
    const outcome = await this.#host.dialer.search(peer, addresses);
    if (outcome.ok && !this.#hasSynced) this.#joinThrough(peer);
    return outcome;
  }

  /** Joins through a member that has connected to this node, if no bootstrap address is left to wait for. */
  onConnected(peer: NodeId): void {
    const addresses = this.bootstrap.status();
    const isSearching = addresses.length > 0 || (this.#found !== undefined && !this.#hasSynced);
    if (isSearching && addresses.every(({ error }) => error !== undefined)) this.#joinThrough(peer);
    this.bootstrap.onConnected(peer);
  }

  /** Completes the join if there is no `synced` option and the new member is a bootstrap peer. */
  onNewMember(id: NodeId): void {
    if (this.#options.synced !== undefined) return;
    if (this.bootstrap.status().some(({ peer }) => peer === id)) this.#joined.resolve();
  }

  #onJoined(address: string, peer: NodeId): void {
    this.#host.onJoined(address, peer);
    if (this.#options.synced !== undefined) this.#joinThrough(peer);
    else if (this.#host.membership.get(peer) !== undefined) this.#joined.resolve();
  }

  /** Completes the join once the first exchange of feeds with that member is done. */
  #joinThrough(peer: NodeId): void {
    const { synced, logger } = this.#options;
    if (synced === undefined) return;
    this.#exchanges += 1;
    synced(peer).then(
      () => {
        this.bootstrap.forgetNeighbours();
        this.#former.clear(); // The member's information is more recent.
        if (!this.#hasSynced) {
          this.#hasSynced = true;
          this.#host.onFirstSync();
        }
        this.#joined.resolve();
      },
      (error: unknown) => {
        this.#exchanges -= 1;
        const name = this.#host.membership.nameOf(peer);
        logger.debug(`The first exchange of feeds with ${name} failed. This node keeps trying to join.`, { error });
        // The peer may have just ended. A retry drops its address or tries another one.
        this.bootstrap.retrySoon();
      },
    );
  }
}
