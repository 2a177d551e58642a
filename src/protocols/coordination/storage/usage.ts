/** How much the validators store, and for whom. */
import type { NodeId } from '../../../base/identity/node-id.ts';

export interface StorageUsage {
  /** The bytes of all tasks, runs of workflows, maps, saved states, locks, counters, votes and barriers. The files are larger. */
  readonly usedBytes: number;
  readonly quotaBytes: number;
  /**
   * - `warning`: 80 % of the quota is in use.
   * - `full`: new work is refused with `LIMIT_EXCEEDED`. Open work can finish, and deletes go on.
   */
  readonly level: 'ok' | 'warning' | 'full';
  /** The ten largest users of the space, the largest first. */
  readonly largest: readonly StorageUser[];
  /** The ten nodes that have stored the most, the largest first. */
  readonly nodes: readonly { readonly node: NodeId; readonly bytes: number }[];
  /** How many ended tasks, runs and votes were ever forgotten before their default retention was over, to make room. */
  readonly forgotten: number;
  /** When the last of those was forgotten, in milliseconds since 1970. */
  readonly forgottenAt: number | undefined;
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
   * So are `documents`.
   * `uploads` are large values that nothing refers to yet. `locks` include permits, leaderships and claims.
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
    | 'uploads';
  readonly name: string;
  readonly bytes: number;
}
