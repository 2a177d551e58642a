/** Keeps the part of the state that snapshots only refer to, and answers the core's `store` and `fetch` effects. */
import type { NodeId } from '../../../base/identity/node-id.ts';
import type { Referenced } from '../effects.ts';

/** Whatever a method throws, or rejects with, stops the replica. */
export interface CheckpointStore {
  /** Called once, for the checkpoint in the log. If this returns false, the replica fetches its state. */
  isIntact(reference: string): boolean;
  /** Resolves when this state, which the application has just computed, is on disk. */
  store(state: Referenced): Promise<void>;
  /** Resolves with true when all of this state is on disk, or with false if these peers do not supply it now. */
  fetch(state: Referenced, from: readonly NodeId[], signal: AbortSignal): Promise<boolean>;
  /** Called at the start, and when the record of a stable checkpoint is on disk. No restart needs an earlier state. */
  onStable(seq: number, reference: string | undefined): void;
  /** Called between batches. If writes have piled up, returns a promise, and execution waits for it. */
  relieve(batchesToCheckpoint: number): Promise<void> | undefined;
}
