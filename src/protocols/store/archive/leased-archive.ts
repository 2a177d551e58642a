/** A validator's archive: the log that it writes (`archiver.ts`), under the lease that lets it confirm (`lease.ts`). */
import { QuorateError, stopped } from '../../../base/errors.ts';
import { duration } from '../../../base/reporting/figures.ts';
import { delay } from '../../../base/runtime/clock.ts';
import { within } from '../../../base/runtime/waiting.ts';
import type { ReplicaEvent } from '../../pbft/effects.ts';
import type { ValueArchive } from '../values/value-archive.ts';
import type { ArchiveOwner, ArchiveSource, ArchiveStatus, ValidatorArchive } from './archive.ts';
import { Archiver, type ArchiverParts } from './archiver.ts';
import { Failures } from './failures.ts';
import type { Claim, Head } from './head.ts';
import { HeadLease } from './lease.ts';
import { type ArchiveRole, asMessage, findingOfRole } from './role.ts';

// All in milliseconds.
const closeMs = 5_000;
/** Without a lasting disk, giving up loses data, so the validator tries for longer than most platforms let it. */
const lastChanceMs = 30_000;
const retryMs = 250;
/** A writer that is further behind keeps the mesh, because it might fail to catch up. */
const handoverLagMs = 5_000;
/** With `takeOver`, a crash loses the lag, so a validator that is further behind waits for the archive. */
const maxLagMs = 10_000;

export interface LeasedArchiveParts extends Omit<ArchiverParts, 'failures' | 'heldHead'> {
  readonly owner: ArchiveOwner;
  readonly takeOver?: boolean | undefined;
  readonly claim?: Claim | undefined;
}

export class LeasedArchive implements ValidatorArchive {
  readonly values: ValueArchive;
  readonly #source: ArchiveSource;
  readonly #parts: LeasedArchiveParts;
  readonly #archiver: Archiver;
  readonly #lease: HeadLease;
  readonly #stopping = new AbortController();
  #reportedRole: ArchiveRole | undefined;
  #isSealed = false;
  #isFarBehind = false;

  constructor(source: ArchiveSource, parts: LeasedArchiveParts) {
    const { takeOver = false } = parts;
    const { signal } = this.#stopping;
    const consequence = takeOver
      ? 'The mesh tries again, and confirms nothing after about ten seconds.'
      : 'The mesh goes on, and tries again.';
    const failures = new Failures({ ...parts, signal, consequence, onError: source.onError });
    const heldHead = (): Head | undefined =>
      this.role === 'current' && this.mayConfirm ? this.#lease.head : undefined;
    this.#source = source;
    this.#parts = parts;
    this.#archiver = new Archiver(source, { ...parts, failures, heldHead });
    this.values = this.#archiver.values;
    this.#lease = new HeadLease({
      ...parts,
      source,
      takeOver,
      signal,
      failures,
      lastEntry: () => this.#archiver.lastEntry,
      onChange: () => this.#onLease(),
    });
  }

  get mayConfirm(): boolean {
    return !this.#isSealed && !this.#isFarBehind && this.#lease.mayConfirm;
  }

  get role(): ArchiveRole | undefined {
    return this.#lease.role;
  }

  start(): void {
    this.#archiver.start();
    this.#lease.run().catch((error: unknown) => this.#source.onError(error, 'keeping the lease of the archive'));
  }

  onEvent(event: ReplicaEvent): void {
    this.#archiver.onEvent(event);
  }

  status(): ArchiveStatus {
    const { role, head } = this.#lease;
    const isWaiting = this.#parts.takeOver === true && !this.mayConfirm;
    return { ...this.#archiver.status(), role, writer: head?.terms[0].writer, isWaiting };
  }

  async close(): Promise<QuorateError | undefined> {
    const { clock } = this.#source;
    const { takeOver = false } = this.#parts;
    const end = clock.now() + (takeOver ? lastChanceMs : closeMs);
    // In a larger group the others go on, and need this validator's votes until it has stopped.
    this.#isSealed = this.#isAlone;
    while (!(await this.#archiver.flush(end - clock.now()))) {
      if (!takeOver || clock.now() + retryMs >= end || this.#stopping.signal.aborted) return this.#unarchived();
      await delay(clock, retryMs, this.#stopping.signal);
    }
    if (this.#isSealed) await within(clock, Math.max(retryMs, end - clock.now()), this.#lease.release());
    return takeOver && this.role === 'former' ? this.#displaced() : undefined;
  }

  stop(): void {
    this.#stopping.abort(stopped());
    this.#archiver.stop();
  }

  get #isAlone(): boolean {
    const { group, self } = this.#source.replica().state;
    return group.validators.every((id) => id === self);
  }

  #onLease(): void {
    const { takeOver = false, owner } = this.#parts;
    const { role, isWanted, head } = this.#lease;
    if (role !== undefined && role !== this.#reportedRole) {
      this.#reportedRole = role;
      if (role !== 'current') this.#reportRole(role);
      else if (takeOver && head !== undefined) owner.onTakenOver(recentWriters(head));
    }
    const { lagMs } = this.#archiver.status();
    this.#isFarBehind = takeOver && lagMs > maxLagMs;
    this.#source.replica().release();
    if (!takeOver) return;
    const canHandOver = isWanted && this.#isAlone && lagMs < handoverLagMs;
    if (role === 'former' || canHandOver) owner.onReplaced();
  }

  #reportRole(role: Exclude<ArchiveRole, 'current'>): void {
    const { report, stores } = this.#parts;
    report(
      role === 'former' ? 'error' : 'warn',
      asMessage(findingOfRole(role, stores.root.location, this.#source.group)),
    );
  }

  #displaced(): QuorateError {
    const { location } = this.#parts.stores.root;
    const message = `Another node took over this mesh while this one did not answer, and may lack its last changes. To look at them, run 'quorate restore --from ${location} --copy --group ${this.#source.group.slice(0, 12)}'.`;
    return new QuorateError('ARCHIVE_UNAVAILABLE', message, { location, reason: 'replaced' });
  }

  #unarchived(): QuorateError {
    const { location, lagMs, failure = 'The store was too slow.' } = this.#archiver.status();
    const advice = this.#isAlone
      ? 'They are only on this disk. Keep it, and start this node again when the store works.'
      : 'Keep the disks of the validators until one of them has caught up.';
    const message = `This node has stopped, and the archive ${location} lacks its changes of the last ${duration(lagMs)}. ${failure} ${advice}`;
    return new QuorateError('ARCHIVE_UNAVAILABLE', message, { location, lagMs, reason: 'unarchived' });
  }
}

/** Returns the writers whose holdings may be left in the state. A short term may not have freed those before it. */
const recentWriters = ({ terms: [own, ...earlier] }: Head): string[] =>
  earlier.slice(0, 4).flatMap(({ group, writer }) => (group === own.group ? [] : [writer]));
