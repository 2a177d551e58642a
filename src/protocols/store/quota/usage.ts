/** How much the validators store, and for whom. */
import type { NodeId } from '../../../base/identity/node-id.ts';

/**
 * How much of the quota is in use, and by what. Each value counts with its whole size, also if it is cold.
 * `coordination.storage()` asks the validators, while health, `status()` and metrics use this node's last reading.
 *
 * @remarks
 * New work is refused from 90 % of the quota, or from 100 % if its node is within its fair share. That share is the
 * quota divided by one more than the number of nodes that have stored something, so one runaway producer does not stop
 * the others. New work is a new task, run, proposal or barrier, a map entry, or a saved state that grows.
 *
 * Open work is refused from 150 %. It is the result of a task or step, a vote for another value, an arrival at a
 * barrier, or a saved state that does not grow.
 *
 * A program may need a lock or a counter in order to free space, so the quota never refuses these:
 * - Ending work, deleting, renewing and releasing.
 * - A lock, permit, leadership or claim, while its node holds or waits for fewer than 4,096, and those of all nodes
 *   take less than 16 MiB. Each counts as 128 bytes plus its value.
 * - A change of an existing counter or sequence.
 * - A new counter or sequence, within the first 4 MiB of names of each. A name counts as its bytes plus 16.
 *
 * If validators set different `quotaBytes`, the lowest counts. Among four to six the second lowest does, so that a
 * malicious one cannot stop the mesh.
 */
export interface StorageUsage {
  /** The bytes of all tasks, runs of workflows, maps, saved states, locks, counters, votes and barriers. The files are larger. */
  readonly usedBytes: number;
  readonly quotaBytes: number;
  /**
   * - `warning`: 80 % of the quota is in use.
   * - `full`: new work is refused with `LIMIT_EXCEEDED`. Open work can finish, and deletes go on.
   */
  readonly level: 'ok' | 'warning' | 'full';
  /**
   * In how many days new work will be refused, at the growth of the last three days or weeks, whichever is faster.
   * Absent without steady growth, and beyond 1,000 days.
   */
  readonly fullInDays?: number;
  /** Set if the growth of those weeks fills the storage within 30 days, or that of those days within 7. Health warns then. */
  readonly isFullSoon?: true;
  /** The ten largest users of the space, the largest first. */
  readonly largest: readonly StorageUser[];
  /** The ten nodes that have stored the most, the largest first. */
  readonly nodes: readonly { readonly node: NodeId; readonly bytes: number }[];
  /** How many ended tasks, runs and votes were ever forgotten before their default retention was over, to make room. */
  readonly forgotten: number;
  /** When the last of those was forgotten, in milliseconds since 1970. */
  readonly forgottenAt: number | undefined;
  /** Set from 80 % of the quota, if ended runs with idempotency keys are all that is left to delete. That begins at 85 %. */
  readonly keysAtRisk?: true;
  /** When such a run was last deleted early, in milliseconds since 1970. Its key stays, and refuses a repeat. */
  readonly keyForgottenAt?: number;
  /** When a write was last refused for lack of room, in milliseconds since 1970. */
  readonly refusedAt: number | undefined;
  /** The validators whose disk was full when they last looked, if there are any. */
  readonly fullDisks?: readonly NodeId[];
  /** The validators whose free disk or memory sets the quota. Absent if it was chosen. */
  readonly limitedBy?: readonly NodeId[];
}

export interface StorageUser {
  /**
   * `agents` are the saved states of one kind of agent. `streams` are those whose names are alike up to the first slash.
   * So are `documents`. `channels` has the messages that are delayed, or for other homes.
   * `uploads` are large values that nothing refers to yet. `locks` include permits, leaderships and claims.
   * A `limit` has the keys of one budget or strict rate.
   */
  readonly kind:
    | 'queue'
    | 'workflow'
    | 'map'
    | 'agents'
    | 'schedules'
    | 'streams'
    | 'documents'
    | 'proposals'
    | 'barrier'
    | 'locks'
    | 'counters'
    | 'sequences'
    | 'channels'
    | 'limit'
    | 'uploads';
  readonly name: string;
  readonly bytes: number;
}
