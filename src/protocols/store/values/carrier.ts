/** How large values get to those who keep them, and back: within one process, or between a node and its validators. */
import type { ValueReference } from '../../../base/encoding/value-reference.ts';
import type { CutValue } from './chunk-tree.ts';
import type { FetchChunks } from './tree-walk.ts';

/** The most uploads of one node at once. */
export const maxUploads = 32;

export interface UploadOptions {
  readonly signal: AbortSignal;
  /** Resolves when the reservation is answered. If that is with false, the upload ends. */
  readonly reserved: Promise<boolean>;
  /** Called whenever a quorum is nearer to having the value. */
  onProgress(): void;
  /** Called when a validator does not know the value. Its reservation may have ended. */
  onUnknown(): void;
}

export interface Loading {
  readonly value: ValueReference;
  /** Called while a validator fetches the value from the archive. */
  onProgress(): void;
}

export interface ValueCarrier {
  /** Resolves when a quorum has this value on disk. It keeps trying until `signal` aborts. */
  upload(value: CutValue, options: UploadOptions): Promise<void>;
  /** Returns a function that asks each validator once. It rejects with `ARCHIVE_UNAVAILABLE` for a cold value out of reach. */
  fetcher(signal: AbortSignal, loading: Loading): FetchChunks;
  /** The epoch of the validators. */
  readonly epoch: number;
}

/** The same hash with another size is another value. */
export const keyOf = ({ hash, bytes }: ValueReference): string => `${hash} ${bytes}`;
