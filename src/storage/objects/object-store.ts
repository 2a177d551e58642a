/** What the archive needs of S3 or a folder. */

export interface ObjectInfo {
  readonly key: string;
  readonly bytes: number;
  /** When it was written, by the store's clock, in milliseconds since 1970. It may be rounded down to a second. */
  readonly modifiedAt: number;
  /** Changes when the object is written with other content. */
  readonly version: string;
}

/**
 * Keys are relative paths of `[a-z0-9-]` and `/`. A write is whole or absent, and durable and visible to all once it
 * resolves. No call hangs: each rejects with `ARCHIVE_UNAVAILABLE`, or with the reason of its signal.
 */
export interface ObjectStore {
  /** For messages. It holds no credentials. */
  readonly location: string;
  /** Resolves with undefined only if the store says that there is no such object. */
  get(key: string, signal?: AbortSignal): Promise<Uint8Array | undefined>;
  stat(key: string, signal?: AbortSignal): Promise<ObjectInfo | undefined>;
  put(key: string, bytes: Uint8Array, signal?: AbortSignal): Promise<void>;
  /** Writes unless the key exists. False means that it exists, possibly from a repeated request of this very call. */
  create(key: string, bytes: Uint8Array, signal?: AbortSignal): Promise<boolean>;
  /** Writes only if the object is still this version. Returns false otherwise. */
  replace(object: ObjectInfo, bytes: Uint8Array, signal?: AbortSignal): Promise<boolean>;
  /** Does nothing if the object is gone, or is another version by now. */
  delete(object: ObjectInfo, signal?: AbortSignal): Promise<void>;
  /** Yields all objects below a folder, in the order of their keys. `folder` ends with `/`, or is empty. */
  list(folder: string, signal?: AbortSignal): AsyncIterable<ObjectInfo>;
  /** Ends idle connections. */
  close(): void;
}
