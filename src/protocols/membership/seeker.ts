/**
 * Keeps the known peers on disk, and dials the absent ones for as long as the node runs. One success is enough, because
 * the two sides then learn of all other members from each other.
 *
 * Invariant. The members that reach each other share one rate of dials, however many they and the absent ones are.
 */
import { messageOf } from '../../base/errors.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import type { Logger } from '../../base/reporting/log.ts';
import { Alarm } from '../../base/runtime/alarm.ts';
import type { Clock, Rng } from '../../base/runtime/clock.ts';
import type { DialOutcome } from './dialer.ts';
import { type KnownPeer, KnownPeers, type Sighting } from './known-peers.ts';
import type { Member, MemberState, Members } from './membership.ts';

/**
 * Absent members that a mesh dials in a minute, as a whole. A node that is alone has all of these dials.
 * @limit Nodes
 */
const maxSearchesPerMinute = 24;
/** The rate for each absent member, while they are few. */
const searchesPerPeerAndMinute = 2;
/** Changes within this time share one write. The journal of the feeds has them sooner. */
const saveAfterMs = 2_000;
/** The pause after a write has failed. */
const retryMs = 60_000;

export interface PeersFile {
  readonly stored: readonly KnownPeer[];
  save(peers: readonly KnownPeer[]): Promise<void>;
}

export interface SeekerOptions {
  /** Default: the known peers stay in memory. */
  readonly peersFile?: PeersFile | undefined;
  /** Reports whether the validators have excluded a node. Default: none is. */
  readonly isExcluded?: (peer: NodeId) => boolean;
  readonly logger: Logger;
}

export interface SeekerHost {
  readonly clock: Clock;
  readonly rng: Rng;
  readonly members: Pick<Members, 'get' | 'members'>;
  isConnected(peer: NodeId): boolean;
  dial(peer: NodeId, addresses: readonly string[]): Promise<DialOutcome>;
}

const isLive = (state: MemberState | undefined): boolean => state === 'alive' || state === 'suspect';

const placeOf = (address: string): string => address.replace(/\/p2p\/[^/]+$/, '');

export class Seeker {
  readonly #host: SeekerHost;
  readonly #options: SeekerOptions;
  readonly #known: KnownPeers;
  readonly #dialling = new Set<NodeId>();
  readonly #saveAlarm: Alarm;
  /** The dials that this node may make. Undefined until a peer is absent. */
  #credit: number | undefined;
  #saving = Promise.resolve();
  #isStopped = false;

  constructor(host: SeekerHost, options: SeekerOptions) {
    this.#host = host;
    this.#options = options;
    this.#known = new KnownPeers(options.peersFile?.stored);
    this.#saveAlarm = new Alarm(host.clock, () => this.#save());
  }

  /** Records a change of another member. */
  note(member: Sighting, previous: MemberState | undefined): void {
    const isPresent = (id: NodeId): boolean => isLive(this.#host.members.get(id)?.state);
    if (this.#known.note(member, previous, isPresent)) this.#saveIn(saveAfterMs);
  }

  /** Makes the dials that are due. Call it every few seconds, with the time since the last call. */
  search(elapsedMs: number): void {
    const { members, rng } = this.#host;
    for (const { id } of this.#known.all()) if (this.#options.isExcluded?.(id) === true) this.#forget(id);
    const live = members.members().filter(({ state }) => isLive(state));
    const absent = this.#absentBeside(live);
    if (absent.length === 0) return;
    const perMinute = Math.min(maxSearchesPerMinute, searchesPerPeerAndMinute * absent.length);
    // The random start spreads the dials of the members over time.
    this.#credit = (this.#credit ?? rng.float()) + (perMinute * elapsedMs) / 60_000 / Math.max(1, live.length);
    for (; this.#credit >= 1; this.#credit -= 1) {
      const idle = absent.filter(({ id }) => !this.#dialling.has(id));
      if (idle.length > 0) void this.#dial(this.#known.takeTurn(idle, (count) => rng.below(count)));
    }
  }

  /** Resolves when the last changes are written. Never rejects. */
  stop(): Promise<void> {
    this.#isStopped = true;
    if (Number.isFinite(this.#saveAlarm.at)) this.#save();
    this.#saveAlarm.cancel();
    return this.#saving;
  }

  /** Returns the absent peers, without the addresses that a live member has taken over, as containers do. */
  #absentBeside(live: readonly Member[]): KnownPeer[] {
    const absent = this.#known.all().filter(({ id }) => this.#isAbsent(id));
    if (absent.length === 0) return [];
    const taken = new Set(live.flatMap(({ addresses }) => addresses.map(placeOf)));
    return absent
      .map((peer) => ({ ...peer, addresses: peer.addresses.filter((address) => !taken.has(placeOf(address))) }))
      .filter(({ addresses }) => addresses.length > 0);
  }

  /** An unreachable member is left to the `Healer`. One that has just left dials this node when it returns. */
  #isAbsent(peer: NodeId): boolean {
    const state = this.#host.members.get(peer)?.state;
    return (state === undefined || state === 'removed') && !this.#host.isConnected(peer);
  }

  async #dial({ id, addresses }: KnownPeer): Promise<void> {
    this.#dialling.add(id);
    const outcome = await this.#host.dial(id, addresses);
    this.#dialling.delete(id);
    if (!outcome.ok && outcome.error.code === 'WRONG_MESH') this.#forget(id);
  }

  #forget(peer: NodeId): void {
    if (this.#known.forget(peer)) this.#saveIn(saveAfterMs);
  }

  #saveIn(delayMs: number): void {
    if (this.#options.peersFile === undefined || this.#isStopped) return;
    this.#saveAlarm.setBy(this.#host.clock.now() + delayMs);
  }

  #save(): void {
    const { peersFile, logger } = this.#options;
    this.#saving = this.#saving
      .then(() => peersFile?.save(this.#known.all()))
      .catch((error: unknown) => {
        // The journal of the feeds is on the same disk, and reports its failure to the operator.
        logger.debug(`The known peers could not be saved: ${messageOf(error)} This node tries again.`, { error });
        this.#saveIn(retryMs);
      });
  }
}
