/**
 * The registry of a mesh: a merged view of the registry feeds of all nodes, which `LiveNodeFeeds` reads.
 *
 * Entries from other nodes are untrusted. An invalid entry is counted and treated as a deletion, regardless of the
 * previous value, so that all nodes reach the same view. A claim with a timestamp more than a minute ahead takes effect
 * only when the local clock is within a minute of it.
 */

import { sameBytes } from '../../base/encoding/byte-fields.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import type { Clock } from '../../base/runtime/clock.ts';
import { stampToMs } from '../../base/runtime/hlc.ts';
import { untilAborted } from '../../base/runtime/waiting.ts';
import { equalValues } from '../../base/selection/criteria.ts';
import type { AgentId, Value } from '../../base/value.ts';
import type { PaceRates } from '../../crdt/feeds/entry-pace.ts';
import type { Feeds } from '../../crdt/feeds/feeds.ts';
import type { Criteria } from '../../crdt/registry/criteria.ts';
import type { ResolveOptions } from '../../crdt/registry/queries.ts';
import { type AgentRecord, makeRecord } from '../../crdt/registry/record.ts';
import { entryOfRecord, recordOfEntry } from '../../crdt/registry/record-fields.ts';
import type { Claim } from '../../crdt/registry/view.ts';
import type { Membership } from '../membership/membership.ts';
import { LiveNodeFeeds } from '../sharing/live-node-feeds.ts';
import { ExpectedEntries, GatheredEntries } from './late-entries.ts';
import { LocalRegistry, type RegistryDependencies } from './local-registry.ts';
import { PrematureClaims } from './premature-claims.ts';
import { ToldRecords } from './unlisted.ts';
import type { Listing } from './writes.ts';

/** Rate limits per author. An entry takes about 5 µs, so one author can use up to 5 % of a core. */
const rates: PaceRates = {
  // About as many entries as replication accepts from one author per second.
  perSecond: 10_000,
  // Enough for all agents of a large node, plus its first changes.
  burst: 11_000,
};
/** Maximum proofs verified per event loop turn. Each takes about as long as 30 entries. */
const proofsPerSlice = 32;
/** The penalty for an invalid proof, counted in changes. It allows 100 per second, which use about 2 % of a core. */
const wrongProofFine = 100;

export interface ClusterRegistryDependencies<Custom = Record<string, Value>> extends RegistryDependencies<Custom> {
  readonly feeds: Feeds;
  readonly membership: Membership;
  readonly clock: Clock;
  /** Sends pending feed entries. Called when the registry stops, so that its last writes reach the other nodes. */
  readonly flush: () => Promise<void> | void;
  /** Resolves when this node has joined its mesh, or failed to. Returns undefined if there is no need to wait. */
  readonly seek?: ((target: AgentId | Criteria) => Promise<void> | undefined) | undefined;
  /**
   * Called when a node's claim is postponed because its timestamp is too far ahead. Not called while other claims are
   * already postponed.
   */
  readonly onPremature?: (node: NodeId, dueAt: number) => void;
}

/** Statistics about entries from other nodes that were not accepted. */
export interface RefusedEntries {
  /** The number of invalid entries since the start. */
  readonly malformed: number;
  /** The number of claims that are currently postponed until the local clock catches up. */
  readonly premature: number;
}

export class ClusterRegistry<Custom = Record<string, Value>> extends LocalRegistry<Custom> {
  readonly #on: ClusterRegistryDependencies<Custom>;
  readonly #premature: PrematureClaims;
  /** Strong claims whose proofs cannot be verified yet. The claims themselves stay in their authors' feeds. */
  readonly #unverified = new Map<NodeId, Set<AgentId>>();
  readonly #living: LiveNodeFeeds;
  readonly #gathered: GatheredEntries;
  readonly #expected: ExpectedEntries;
  readonly #unlisted = new Set<AgentId>();
  readonly #fading = new Set<AgentId>();
  #malformed = 0;
  #stopping: Promise<void> | undefined;

  constructor(dependencies: ClusterRegistryDependencies<Custom>) {
    super(dependencies);
    this.#on = dependencies;
    const { feeds, membership, clock } = dependencies;
    this.#living = new LiveNodeFeeds({
      store: 'registry',
      feeds,
      membership,
      clock,
      rates,
      view: this.view,
      take: (author, ids) => this.#take(author, ids),
      remembers: (author, id) => this.#remembers(author, id),
      forget: (author) => this.#forget(author),
    });
    this.#premature = new PrematureClaims(clock, (author, ids) => this.#living.read(author, ids));
    this.#gathered = new GatheredEntries(feeds, clock);
    this.#expected = new ExpectedEntries(clock, (author, id) => this.#living.read(author, [id]));
    this.late = {
      gathered: this.#gathered,
      fade: (id) => this.#fading.add(id),
      expect: (...sent) => this.#expect(...sent),
    };
    this.unlisted = { told: new ToldRecords(clock), has: (id) => this.#unlisted.has(id), list: (id) => this.#list(id) };
    this.#living.start();
  }

  get refused(): RefusedEntries {
    return { malformed: this.#malformed, premature: this.#premature.size };
  }

  /** The number of changes that were delayed since the start because their author exceeded its rate limit. */
  get deferred(): number {
    return this.#living.pace.deferred;
  }

  override stop(): Promise<void> {
    this.#stopping ??= this.#stop();
    return this.#stopping;
  }

  async #stop(): Promise<void> {
    this.#living.stop();
    this.#premature.clear();
    this.#expected.stop();
    this.#gathered.publish();
    await super.stop();
    await this.#on.flush();
  }

  protected override write(record: AgentRecord, listing?: Listing): void {
    if (listing === 'none') this.#unlisted.add(record.id);
    if (!this.#unlisted.has(record.id)) this.#publish(record, listing);
    super.write(record);
  }

  #publish(record: AgentRecord, listing?: Listing): void {
    const entry = entryOfRecord(record);
    if (listing === 'late' && this.#gathered.add(record.id, entry)) return;
    this.#gathered.publish();
    this.#on.feeds.set('registry', record.id, entry);
  }

  #list(id: AgentId): void {
    if (!this.#unlisted.has(id)) return;
    this.#publish(this.view.claimOf(this.#on.self, id) as AgentRecord);
    this.#unlisted.delete(id);
  }

  protected override erase(id: AgentId): void {
    const isGathered = this.#fading.delete(id) && !this.#unlisted.has(id) && this.#gathered.addDeletion(id);
    if (!this.#unlisted.delete(id) && !isGathered) this.#withdraw(id);
    super.erase(id);
  }

  #withdraw(id: AgentId): void {
    const isGathered = this.#gathered.get(id) !== undefined;
    this.#gathered.publish();
    // In one envelope the two would cancel out, and a node that expects the record would keep it.
    if (isGathered) void this.#on.flush();
    this.#on.feeds.delete('registry', id);
  }

  protected override isSuspect(node: NodeId): boolean {
    return node !== this.#on.self && this.#on.membership.get(node)?.state === 'suspect';
  }

  protected override nameOf(node: NodeId): string {
    return this.#on.membership.nameOf(node);
  }

  protected override rttMs(node: NodeId): number | undefined {
    return this.#on.membership.get(node)?.rttMs;
  }

  protected override freeCapacity(node: NodeId): Readonly<Record<string, number>> {
    return this.#on.membership.get(node)?.capacity ?? {};
  }

  override async find(
    target: AgentId | Criteria,
    options?: ResolveOptions<Custom>,
  ): Promise<AgentRecord<Custom> | undefined> {
    const known = this.resolve(target, options);
    if (known !== undefined || (options?.scope ?? 'cluster') !== 'cluster') return known;
    await this.#on.seek?.(target);
    return this.resolve(target, options);
  }

  #expect(author: NodeId, id: AgentId, entry: Value): void {
    const { self, feeds } = this.#on;
    if (author === self || this.#stopping !== undefined || feeds.head(author, 'registry') === undefined) return;
    if (this.#remembers(author, id)) return;
    this.view.apply([this.#claimOf(author, id, entry, { checked: 0, wrong: 0 })]);
    this.#expected.add(author, id, entry);
  }

  #forget(author: NodeId): void {
    this.view.forget(author);
    this.#premature.forget(author);
    this.#unverified.delete(author);
  }

  #remembers(author: NodeId, id: AgentId): boolean {
    const isUnverified = this.#unverified.get(author)?.has(id) === true;
    return isUnverified || this.#premature.has(author, id) || this.view.claimOf(author, id) !== undefined;
  }

  /**
   * Applies the current entries for these ids. After too many proofs, or an invalid one, it defers the rest to a later
   * turn.
   */
  #take(author: NodeId, ids: readonly AgentId[]): void {
    // Local writes are applied directly, so they need not be read back from the feed.
    if (author === this.#on.self) return;
    const entries = this.#on.feeds.entries(author, 'registry');
    const claims: Claim[] = [];
    const proofs = { checked: 0, wrong: 0 };
    for (const id of ids) {
      if (proofs.checked === proofsPerSlice || proofs.wrong > 0) break;
      const [entry, expected] = [entries.get(id), this.#expected.take(author, id)];
      const record = expected !== undefined && equalValues(expected, entry) && this.view.claimOf(author, id);
      claims.push(record ? { record } : this.#claimOf(author, id, entry, proofs));
    }
    this.view.apply(claims);
    const rest = ids.slice(claims.length);
    if (rest.length > 0 || proofs.wrong > 0) this.#living.pace.putBack(author, rest, proofs.wrong * wrongProofFine);
  }

  #claimOf(author: NodeId, id: AgentId, entry: Value, proofs: CheckedProofs): Claim {
    this.#premature.delete(author, id);
    this.#unverified.get(author)?.delete(id);
    const none = { author, id, record: undefined };
    if (entry === undefined) return none;
    const read = recordOfEntry(id, author, entry);
    const record = read.ok ? this.#verified(read.record, proofs) : undefined;
    if (record === undefined) {
      this.#malformed += 1;
      return none;
    }
    if (!this.#admits(record)) return none;
    if (this.#on.hlc.observe(record.claimedAt)) return { record };
    if (this.#premature.size === 0) this.#on.onPremature?.(author, stampToMs(record.claimedAt));
    this.#premature.add(author, id, record.claimedAt);
    return none;
  }

  #admits(record: AgentRecord): boolean {
    const isShown = this.view.claimOf(record.node, record.id) !== undefined;
    return this.gates.every((gate) => gate.admits(record, isShown));
  }

  override review(only?: Pick<AgentRecord, 'node' | 'id'>): void {
    const isStale = (author: NodeId, id: AgentId): boolean => {
      const shown = this.view.claimOf(author, id);
      return author !== this.#on.self && (shown === undefined || !this.#admits(shown));
    };
    if (only === undefined) this.#living.review(isStale);
    else if (isStale(only.node, only.id)) this.#living.read(only.node, [only.id]);
  }

  /**
   * Verifies the lease of a strong claim. Returns the record if the proof is valid, and undefined if it is invalid.
   * While the proof cannot be verified, returns the record without its lease.
   */
  #verified(record: AgentRecord, proofs: CheckedProofs): AgentRecord | undefined {
    const { id, node, strong } = record;
    if (strong === undefined) return record;
    const known = this.view.claimOf(node, id)?.strong;
    if (known?.token === strong.token && sameBytes(known.proof, strong.proof)) return record;
    proofs.checked += 1;
    const proved = this.names().verify(id, node, strong.token, strong.proof);
    if (proved === true) return record;
    if (proved === false) {
      proofs.wrong += 1;
      return undefined;
    }
    const unverified = this.#unverified.get(node) ?? new Set();
    this.#unverified.set(node, unverified.add(id));
    return makeRecord(id, node, record, record.claimedAt);
  }

  /** Verifies the pending strong claims again. Call it when more proofs have become verifiable. */
  verifyPending(): void {
    for (const [author, ids] of [...this.#unverified]) this.#living.read(author, [...ids]);
  }

  /** Resolves when all received entries of that author are applied. Returns undefined if they already are. */
  caughtUp(author: NodeId, signal: AbortSignal): Promise<void> | undefined {
    const caughtUp = this.#living.pace.caughtUp(author);
    return caughtUp && untilAborted(caughtUp, signal);
  }
}

/** The proofs verified in one event loop turn. */
interface CheckedProofs {
  checked: number;
  wrong: number;
}
