/** Where pages of the agreed state and chunks of large values are kept: bytes by name, read at once and written behind. */
import { hash } from 'node:crypto';
import { OrderedMap } from '../base/collections/ordered-map.ts';
import { QuorateError } from '../base/errors.ts';

/** SHA-256, as 64 hexadecimal digits. */
export type Hash = string;

export const hashOf = (bytes: Uint8Array): Hash => hash('sha256', bytes, 'hex');

export const isHash = (name: string): boolean => /^[\da-f]{64}$/.test(name);

/**
 * Reads see all earlier writes. Writes reach the disk in order, and those of one synchronous run of code together: after
 * a crash, the store is as it was between two such runs, and no earlier than the last `flush` that resolved.
 *
 * Names are ASCII, of at most 128 characters. The store does not check that a name is the hash of its bytes: its users
 * do. What has any other name comes back unchanged, or the store fails. A failure of the disk is permanent: every later
 * call then throws or rejects with `DATA_DIR_UNUSABLE`.
 */
export interface ChunkStore {
  /** Do not modify the result. */
  get(name: string): Uint8Array | undefined;
  has(name: string): boolean;
  /** Do not modify `bytes` afterwards. */
  put(name: string, bytes: Uint8Array): void;
  delete(name: string): void;
  /** Returns up to `limit` names that are greater than `after`, in order. */
  names(after: string, limit: number): string[];
  /** Resolves when all earlier writes are on disk. */
  flush(): Promise<void>;
  /** The bytes that wait in memory to be written. A bulk writer awaits `flush` when they are many. */
  readonly queuedBytes: number;
  /** The space that the store takes now. */
  readonly bytes: number;
  /** Flushes and closes the store. It rejects only with a failure that no other call has reported. Idempotent. */
  close(): Promise<void>;
}

/** A store's content at one moment. It stays the same while the store's owner writes. */
export type ChunkView = Pick<ChunkStore, 'get' | 'has' | 'names' | 'close'>;

/** Returns whether a store failed because its file is damaged. Its owner may remove it, and copy the content from peers. */
export const isDamage = (error: unknown): boolean =>
  error instanceof QuorateError && error.code === 'DATA_DIR_UNUSABLE' && error.data['reason'] === 'damaged';

/** A store that is lost with the process. */
export class MemoryChunkStore implements ChunkStore {
  readonly queuedBytes = 0;
  bytes = 0;
  readonly #chunks = new OrderedMap<Uint8Array>();

  get(name: string): Uint8Array | undefined {
    return this.#chunks.get(name);
  }

  has(name: string): boolean {
    return this.#chunks.has(name);
  }

  put(name: string, bytes: Uint8Array): void {
    this.delete(name);
    // A view must not keep a much larger buffer alive.
    this.#chunks.set(name, 2 * bytes.length < bytes.buffer.byteLength ? new Uint8Array(bytes) : bytes);
    this.bytes += bytes.length;
  }

  delete(name: string): void {
    this.bytes -= this.#chunks.get(name)?.length ?? 0;
    this.#chunks.delete(name);
  }

  names(after: string, limit: number): string[] {
    return [...this.#chunks.keysAfter(after).take(limit)];
  }

  async flush(): Promise<void> {}

  async close(): Promise<void> {}
}
