/**
 * One validator's share in its group's lease on the head (`head.ts`). One validator renews, and the others watch.
 *
 * Invariant: a validator confirms only on knowledge that is younger than a lease. So one that was paused reads the head
 * before it answers again, and one that was displaced stays silent. A store that is down stops only a mesh with
 * `takeOver`, because only there can a successor appear without an operator.
 */

import { QuorateError } from '../../../base/errors.ts';
import { type Clock, delay, type Moment, momentOf } from '../../../base/runtime/clock.ts';
import { Deadline, within } from '../../../base/runtime/waiting.ts';
import type { ArchiveOwner, ArchiveSource, ArchiveStores } from './archive.ts';
import type { Failures } from './failures.ts';
import { groupKey } from './format.ts';
import {
  type Claim,
  type Head,
  HeadObject,
  hasHeld,
  leaseMs,
  renewed,
  renewMs,
  type Sighting,
  succeeded,
} from './head.ts';
import { copyKey, listGroups, roleIn, rolesIn } from './lineage.ts';
import type { ArchiveRole } from './role.ts';

// All in milliseconds.
const lookMs = 2_500;
/** A successor waits for the next look, and so does a validator whose lease has run out. */
const eagerLookMs = 500;
/** The holder trusts its lease for less time than others respect it, because clocks run at different rates. */
const trustMs = leaseMs - 1_000;
/** Without `takeOver`, a store that is silent for this long counts as down. */
const patienceMs = 2_000;

export interface LeaseParts {
  readonly source: Pick<ArchiveSource, 'identity' | 'clock' | 'mesh' | 'group' | 'definition' | 'ancestors'>;
  readonly stores: ArchiveStores;
  readonly takeOver: boolean;
  readonly claim?: Claim | undefined;
  readonly signal: AbortSignal;
  /** Returns the number of the log's last entry, if the group can be restored. */
  readonly lastEntry: () => number | undefined;
  /** The lease of a group that was blank counts for nothing. */
  readonly owner: Pick<ArchiveOwner, 'wasBlank'>;
  readonly failures: Failures;
  /** Called whenever a getter may have changed. */
  readonly onChange: () => void;
}

const longAgo: Moment = { now: Number.NEGATIVE_INFINITY, wall: Number.NEGATIVE_INFINITY };

export class HeadLease {
  /** Undefined until the head has been read, and while a claim waits for its holder. */
  role: ArchiveRole | undefined;
  /** The newest head that this validator has seen. */
  head: Head | undefined;
  readonly #parts: LeaseParts;
  readonly #clock: Clock;
  readonly #object: HeadObject;
  readonly #closing = new AbortController();
  #looking: Promise<unknown> | undefined;
  #trustedFrom = longAgo;
  /** When the last read began that found the head. */
  #readAt = longAgo;
  /** When this validator first saw the present beat. */
  #beatAt = 0;
  /** The beat at this validator's first look. */
  #firstBeat: number | undefined;
  #hasRenewed = false;

  constructor(parts: LeaseParts) {
    this.#parts = parts;
    this.#clock = parts.source.clock;
    this.#object = new HeadObject(parts.stores.root, parts.source.mesh, parts.takeOver);
  }

  get mayConfirm(): boolean {
    const { now, wall } = this.#trustedFrom;
    return this.role !== 'former' && this.#clock.now() - now < trustMs && this.#clock.wallNow() - wall < trustMs;
  }

  /** True if an empty node has asked this process to hand over. */
  get isWanted(): boolean {
    return this.role === 'current' && this.#hasRenewed && this.head?.isWanted === true;
  }

  /** Resolves when the validator stops. */
  async run(): Promise<void> {
    const { takeOver, failures, onChange } = this.#parts;
    const signal = AbortSignal.any([this.#parts.signal, this.#closing.signal]);
    while (!signal.aborted) {
      const look = (): Promise<boolean> => this.#bounded((limit) => this.#look(limit));
      const looking = failures.attempt('leasing', look).then((isSettled) => ({ isSettled }));
      this.#looking = looking;
      let outcome: Awaited<typeof looking> | undefined;
      while (outcome === undefined && !signal.aborted) {
        const began = momentOf(this.#clock);
        outcome = await within(this.#clock, patienceMs, looking);
        if (!takeOver && outcome?.isSettled !== false) this.#trust(began);
        if (!signal.aborted) onChange();
      }
      // A write that lost a race is followed by a read at once.
      if (outcome?.isSettled === false) await delay(this.#clock, 20, signal);
      else await delay(this.#clock, takeOver || !this.mayConfirm ? eagerLookMs : lookMs, signal);
    }
  }

  /** Lets a successor begin at once. The group must confirm nothing more, and the archive must have all of it. */
  async release(): Promise<void> {
    const { failures, source, signal } = this.#parts;
    this.#closing.abort();
    await this.#looking;
    await failures.attempt('leasing', async () => {
      while (this.role === 'current') {
        const seen = await this.#object.read(signal);
        if (seen.head?.terms[0].group !== source.group) return;
        if (await this.#object.write(seen, { ...this.#renewal(seen.head), isReleased: true }, signal)) return;
      }
    });
  }

  #trust(from: Moment): void {
    if (from.now >= this.#trustedFrom.now) this.#trustedFrom = from;
  }

  /** A renewal that hangs on a dead connection is given up while there is time for another. */
  async #bounded<T>(work: (signal: AbortSignal) => Promise<T>): Promise<T> {
    const { stores, signal } = this.#parts;
    const { location } = stores.root;
    const message = `The archive ${location} does not answer in time. Check the store, and the network to it.`;
    const isUrgent = this.#hasRenewed && this.#clock.now() - this.#beatAt < 2 * renewMs;
    const late = (): Error => new QuorateError('ARCHIVE_UNAVAILABLE', message, { location, reason: 'unreachable' });
    using limit = new Deadline(this.#clock, isUrgent ? renewMs : 4 * leaseMs, late);
    return await work(AbortSignal.any([signal, limit.signal]));
  }

  /** Returns false if a write has lost a race. */
  async #look(signal: AbortSignal): Promise<boolean> {
    const { group, identity } = this.#parts.source;
    const began = momentOf(this.#clock);
    const seen = await this.#object.read(signal);
    const known = this.head;
    // A head that is gone, damaged or older than one seen before is no news. The current group writes it again.
    const head = seen.head !== undefined && seen.head.beat >= (known?.beat ?? 0) ? seen.head : known;
    const [isNews, isLost, readBefore] = [head?.beat !== known?.beat, head !== seen.head, this.#readAt];
    this.head = head;
    this.#readAt = began;
    if (isNews) this.#beatAt = this.#clock.now();
    if (head?.terms[0].group !== group) {
      if (this.role === 'current' || hasHeld(head, group)) this.role = 'former';
      return this.role === undefined || this.#isVoid(head) ? this.#claim(seen, signal) : true;
    }
    this.role = 'current';
    // Nobody can have seen this beat before the previous read began.
    if (isNews && !head.isReleased) this.#trust(readBefore);
    const [{ writer, isStored }, quietMs] = [head.terms[0], this.#clock.now() - this.#beatAt];
    const isOwnDue = !this.#hasRenewed || quietMs >= renewMs || (!isStored && this.#parts.lastEntry() !== undefined);
    const isDue = isLost || head.isReleased || (writer === identity.id ? isOwnDue : quietMs >= leaseMs / 2);
    return isDue ? this.#write(seen, this.#renewal(head), signal) : true;
  }

  #renewal(head: Head): Head {
    const lastEntry = this.#parts.lastEntry();
    const stored = lastEntry !== undefined && { isStored: true, lastEntry };
    // A request may have outlived its node. A node that still waits asks again.
    return { ...renewed(head, { writer: this.#parts.source.identity.id, ...stored }), isWanted: false };
  }

  async #write(seen: Sighting, head: Head, signal: AbortSignal): Promise<boolean> {
    const began = momentOf(this.#clock);
    if (!(await this.#object.write(seen, head, signal))) return false;
    this.head = head;
    this.role = 'current';
    this.#beatAt = began.now;
    this.#hasRenewed = true;
    this.#trust(began);
    return true;
  }

  #isVoid(head: Head | undefined): boolean {
    return head?.terms.every(({ group }) => this.#parts.owner.wasBlank(group)) === true;
  }

  /** Decides the role of a group that the head does not name, and takes the head if the group is entitled to it. */
  async #claim(seen: Sighting, signal: AbortSignal): Promise<boolean> {
    const { source, stores, lastEntry } = this.#parts;
    const { group, mesh, identity, definition } = source;
    const isMarked = (await stores.root.stat(copyKey(group), signal)) !== undefined;
    const verdict = isMarked ? 'copy' : await this.#verdict(signal);
    if (verdict === 'wait') return true;
    if (verdict === 'take') {
      const term = {
        group,
        writer: identity.id,
        since: Math.floor(this.#clock.wallNow()),
        isStored: lastEntry() !== undefined,
      };
      return this.#write(seen, succeeded(this.head, mesh, term), signal);
    }
    if (verdict === 'copy' && !isMarked) {
      // Retention finds a group by its definition.
      for (const key of [copyKey(group), groupKey(group)]) await stores.root.create(key, definition, signal);
    }
    this.role = roleIn(this.head, { ...source, isCopy: verdict === 'copy' });
    return true;
  }

  async #verdict(signal: AbortSignal): Promise<'take' | 'wait' | 'copy' | 'leave'> {
    const { claim, source } = this.#parts;
    const { head } = this;
    if (claim === 'copy') return 'copy';
    if (head === undefined) return claim !== undefined || (await this.#isOnlyHeir(signal)) ? 'take' : 'leave';
    if (this.#isVoid(head)) return 'take';
    // After another beat, the mesh may have confirmed something that the restore did not see.
    if (typeof claim === 'number') return claim === head.beat ? 'take' : 'copy';
    if (claim === undefined || !hasHeld(head, source.ancestors[0]?.group)) return 'leave';
    this.#firstBeat ??= head.beat;
    if (head.beat !== this.#firstBeat) return 'copy';
    return head.isReleased || this.#readAt.now - this.#beatAt >= leaseMs ? 'take' : 'wait';
  }

  /** Returns true if no other group in an archive without a head could be the current one. */
  async #isOnlyHeir(signal: AbortSignal): Promise<boolean> {
    const { stores, source, owner } = this.#parts;
    const listed = (await listGroups(stores, '', signal)).filter(({ mesh, newest }) => mesh === source.mesh && newest);
    const ongoing = { modifiedAt: Number.POSITIVE_INFINITY };
    const first = listed.find(({ group }) => group === source.group)?.first ?? ongoing;
    const others = listed.filter(({ group }) => group !== source.group && !owner.wasBlank(group));
    const own = { ...source, isCopy: false, first, last: ongoing };
    return rolesIn(undefined, [own, ...others]).get(source.group) === 'current';
  }
}
