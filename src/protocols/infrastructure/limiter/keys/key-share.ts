/**
 * This node's share of the rate of one key. Pure, and small, because a node has one for each active user.
 *
 * Every node may use an equal part of a key without telling anyone. A node that needs more publishes a claim. The
 * others that use the key answer with theirs while it waits to raise its share, and `ShareCore` divides the rate among
 * them. If none answers, the node takes the whole rate.
 *
 * Invariant: a node uses no more than it has claimed, or else an equal part that the claims it has seen leave free.
 */
import type { NodeId } from '../../../../base/identity/node-id.ts';
import { TokenBucket } from '../../../../base/runtime/token-bucket.ts';
import type { EntryKey } from '../../../sharing/entry-keys.ts';
import { maxRate, type RateClaim } from '../limit-entries.ts';
import type { LimiterConfig } from '../limiter-options.ts';
import { memoryMs, ShareCore, type ShareView, worthPublishing, worthRaising } from '../share-core.ts';
import { idleShare } from '../shares.ts';

/** Another node in scope that has the limit. */
export interface Peer {
  readonly node: NodeId;
  /** When it was found not to answer. Undefined while it does. */
  readonly silentAt: number | undefined;
}

export interface KeyView {
  readonly now: number;
  readonly self: NodeId;
  /** Into how many equal parts the rate is divided. */
  readonly nodes: number;
  readonly peers: readonly Peer[];
  /** The claims of the peers on this key. */
  readonly claims: ReadonlyMap<NodeId, RateClaim>;
  /** False if this node has no room to publish a claim. */
  readonly mayClaim: boolean;
  readonly capacityOf: (node: NodeId, name: string) => number | undefined;
}

/** How long a key without other claimants is kept after its last request. */
const lingerMs = { least: 2_000, most: 60_000 };
/** A user who has sent so many requests here, and none to another node, sticks to this one. */
const stickyRequests = 8;
/** Demand is averaged over a second, or over the time for this many tokens if that is longer. */
const averagedTokens = 16;
/** A demand is published again when it has changed by this factor. */
const demandStep = 1.5;

export class KeyShare {
  readonly id: number;
  readonly name: EntryKey;
  readonly bucket: TokenBucket;
  /** Whether its claim has an entry of its own. Such a key claims its equal part from its first request on. */
  isNamed = false;
  /** What this node must have published. */
  claim: RateClaim | undefined;
  /** The tokens that callers wait for. */
  backlog = 0;
  hasRefused = false;
  /** When the driver calls `look` next. */
  dueAt = Number.POSITIVE_INFINITY;
  readonly #config: LimiterConfig;
  /** Exists only while other nodes claim the key too, or the share is about to change. */
  #core: ShareCore | undefined;
  /** A moving average of the requested tokens per second, as of `#askedAt`. */
  #asked = 0;
  #askedAt: number;
  #requests = 0;
  /** False while this node keeps to an equal part. */
  #followsDemand = false;
  /** When the key was first claimed. */
  #claimedAt = Number.POSITIVE_INFINITY;

  constructor(id: number, name: EntryKey, config: LimiterConfig, view: KeyView) {
    this.id = id;
    this.name = name;
    this.#config = config;
    this.#askedAt = view.now;
    const rate = this.#unclaimedShare(view);
    const capacity = this.#capacityAt(rate);
    this.bucket = new TokenBucket({ rate, capacity, tokens: capacity, now: view.now });
  }

  count(tokens: number, now: number): void {
    this.#asked = this.#askedRate(now) + (tokens * 1_000) / this.#averageMs;
    this.#askedAt = now;
    if (tokens > 0) this.#requests += 1;
  }

  /** Whether the share depends on the demand. */
  get isContested(): boolean {
    return this.#core !== undefined;
  }

  /** Returns true if this node keeps to an equal part, and should claim more. */
  needsClaim(now: number): boolean {
    const { rate, capacity } = this.bucket.state;
    if (this.#followsDemand || rate >= this.#config.rate) return false;
    // Only of a named key does a node know that no other has had requests.
    if (this.isNamed && this.#requests >= stickyRequests) return true;
    // The bucket of a user who is spread over nodes runs low by chance, and a claim would starve her at the others.
    const isShort = this.hasRefused || this.backlog > 0 || this.#askedRate(now) > rate;
    return isShort && this.bucket.level(now) <= capacity / 2;
  }

  /** Returns the milliseconds until the key can be forgotten without admitting more than its rate. */
  keepMs(now: number): number {
    const fullInMs = this.bucket.isFull(now) ? 0 : this.bucket.waitMs(this.#config.burst, 0, now);
    return Math.max(fullInMs, this.#askedAt + Math.max(lingerMs.least, this.#returnMs) - now);
  }

  /** How long the user is expected back. Until then this node answers claims, or she would find the whole rate taken. */
  get #returnMs(): number {
    if (this.isContested) return this.#averageMs;
    const isShared = this.#followsDemand || this.bucket.state.rate < this.#config.rate;
    return isShared ? Math.min(this.#averageMs, lingerMs.most) : 0;
  }

  /** Updates the share and the claim. Returns the milliseconds until they may change without new input. */
  look(view: KeyView): number {
    if (view.claims.size > 0) this.#requests = 0;
    this.#followsDemand ||= view.mayClaim && (this.needsClaim(view.now) || this.#isWantedElsewhere(view));
    if (!this.#followsDemand) {
      const share = this.#unclaimedShare(view);
      this.#setShare(share, view.now);
      if (this.isNamed && view.mayClaim && share !== this.claim?.share) this.claim = { share, demand: 0 };
      return Number.POSITIVE_INFINITY;
    }
    const shared = this.#shareView(view);
    const core = this.#core ?? this.#newCore(view.self, shared);
    const { allowed, lookAgainMs = Number.POSITIVE_INFINITY } = core.look(shared);
    const isNews =
      shared.demand !== this.claim?.demand ||
      allowed > core.share * (1 + worthRaising) ||
      this.claim.share > core.share * (1 + worthPublishing);
    if (isNews && view.mayClaim) {
      this.claim = { share: allowed, demand: shared.demand };
      this.#claimedAt = Math.min(this.#claimedAt, view.now);
      core.raise(allowed);
    }
    this.#setShare(core.share, view.now);
    const hasAll = shared.entries.size === 0 && core.share * (1 + worthRaising) >= this.#config.rate - shared.reserved;
    this.#core = hasAll ? undefined : core;
    if (hasAll) return Number.POSITIVE_INFINITY;
    return shared.demand > 0 ? Math.min(lookAgainMs, this.#averageMs / 2) : lookAgainMs;
  }

  #isWantedElsewhere(view: KeyView): boolean {
    return this.#unclaimedShare(view) === 0 || view.claims.values().some(({ demand }) => demand > 0);
  }

  #newCore(self: NodeId, view: ShareView): ShareCore {
    const { rate, distribution } = this.#config;
    const core = new ShareCore({ self, rate, distribution });
    core.begin(view);
    core.raise(this.bucket.state.rate);
    return core;
  }

  #shareView(view: KeyView): ShareView {
    const { capacityName } = this.#config;
    const { now, nodes, peers, claims } = view;
    const entries = new Map(claims);
    for (const { node, silentAt } of peers) if (silentAt !== undefined) entries.delete(node);
    return {
      now,
      entries,
      live: nodes,
      reserved: this.#reserved(view),
      demand: this.#demand(view),
      livenessOf: () => 'gone', // The claims of silent nodes are in `reserved`.
      capacityOf: (node) => view.capacityOf(node, capacityName),
    };
  }

  /** Returns the rate that is kept for the peers which cannot answer a claim. */
  #reserved(view: KeyView): number {
    const { rate } = this.#config;
    const { peers, claims } = view;
    const part = rate / (peers.length + 1);
    let reserved = 0;
    let informed = 0;
    for (const { node, silentAt } of peers) {
      const claim = claims.get(node);
      if (claim !== undefined) reserved += silentAt === undefined ? 0 : claim.share;
      else if (silentAt === undefined) continue;
      else if (this.#claimedAt < silentAt - memoryMs) informed += 1;
      else reserved += part;
    }
    // A peer that saw the claims before it was cut off uses only what they leave.
    const unclaimed = Math.max(0, rate - claimedIn(view) - (this.claim?.share ?? 0));
    return reserved + Math.min(unclaimed, informed * part);
  }

  /** Returns the demand to publish. It stays the same unless another node needs to know of a significant change. */
  #demand({ now, nodes, claims, mayClaim }: KeyView): number {
    const measured = Math.min(maxRate, this.#askedRate(now) + this.backlog);
    const demand = measured <= (idleShare * this.#config.rate) / nodes ? 0 : measured;
    const published = this.claim?.demand || demand;
    const hasChanged = demand > published * demandStep || published > demand * demandStep;
    return hasChanged && mayClaim && claims.size > 0 ? demand : published;
  }

  /** Returns an equal part if the claims leave one for every node that has none, and otherwise 0. */
  #unclaimedShare(view: KeyView): number {
    const equal = this.#config.rate / view.nodes;
    return claimedIn(view) <= view.claims.size * equal * (1 + worthRaising) ? equal : 0;
  }

  /** An increase adds no tokens, because the node that held that share may have used them. */
  #setShare(share: number, now: number): void {
    this.bucket.reshape(share, this.#capacityAt(share), now);
  }

  #capacityAt(share: number): number {
    return this.#config.burst * Math.min(1, share / this.#config.rate);
  }

  #askedRate(now: number): number {
    return this.#asked * Math.exp((this.#askedAt - now) / this.#averageMs);
  }

  get #averageMs(): number {
    return 1_000 * Math.max(1, averagedTokens / this.#config.rate);
  }
}

const claimedIn = ({ claims }: KeyView): number => claims.values().reduce((sum, { share }) => sum + share, 0);
