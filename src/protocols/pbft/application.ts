/** The replicated state machine, as the replica sees it. */
import type { NodeId } from '../../base/identity/node-id.ts';

export interface CommandContext {
  /** Sequence number of the batch; the same at every replica. */
  readonly seq: number;
  /** Agreed time in milliseconds since 1970. It never decreases. Never use another clock. */
  readonly time: number;
  /** The node that signed the command. */
  readonly client: NodeId;
  /** The validators at this sequence number, in their configured order; the same at every replica. */
  readonly validators: readonly NodeId[];
}

/**
 * Thrown when this replica cannot execute a command that the others can, for example because it lacks the code.
 * The replica must stop: if it reported the command as failed, it would diverge from the others.
 */
export class FatalApplicationError extends Error {
  override readonly name = 'FatalApplicationError';
}

/**
 * Must be deterministic: equal commands in equal order give byte-identical results and snapshots at every replica.
 * Use no clock and no randomness, and do not iterate over anything whose order is not fixed.
 */
export interface Application {
  /**
   * Executes one command. An exception is reported to the client as a failure, so throw before changing any state.
   * A `FatalApplicationError` instead propagates to the driver, which must stop the replica.
   */
  apply(command: Uint8Array, context: CommandContext): Uint8Array;
  /** The cost of the last command besides its result, in equivalent result bytes. Deterministic. Default 0. */
  readonly work?: number;
  /** Changes when the same commands lead to other results or snapshots than in earlier versions. Default 0. */
  readonly format?: number;
  /** Answers a query without changing state. Every replica must give the same answer. */
  query(query: Uint8Array, asker?: NodeId): Uint8Array;
  /** Serializes the whole state. */
  snapshot(): Uint8Array;
  /** Replaces the whole state with one that `snapshot` returned. */
  restore(snapshot: Uint8Array): void;
}
