/** An in-memory disk for the logs of simulated nodes. It survives simulated restarts and never fails. */
import type { KnownPeer } from '../protocols/membership/known-peers.ts';
import type { PeersFile } from '../protocols/membership/seeker.ts';
import type { GroupDefinition } from '../protocols/store/group/definition.ts';
import type { StoreFiles, StoreName } from '../protocols/store/group/state/stores.ts';
import { type ChunkStore, MemoryChunkStore } from '../storage/chunk-store.ts';
import type { LogFile, LogFiles } from '../storage/log-files.ts';

/** Resolves when a write has reached the disk. Undefined while writes take no time. */
export type DiskDelay = () => Promise<void> | undefined;

export class MemoryFiles implements LogFiles {
  readonly clock: LogFiles['clock'];
  readonly #files = new Map<string, { bytes: Uint8Array }>();
  readonly #delay: DiskDelay | undefined;

  constructor(delay?: DiskDelay, clock?: LogFiles['clock']) {
    this.#delay = delay;
    this.clock = clock;
  }

  /** Returns an independent copy. */
  copy(): MemoryFiles {
    const copy = new MemoryFiles(this.#delay, this.clock);
    for (const [name, { bytes }] of this.#files) copy.#files.set(name, { bytes: bytes.slice() });
    return copy;
  }

  async read(name: string): Promise<Uint8Array | undefined> {
    return this.#files.get(name)?.bytes.slice();
  }

  async create(name: string): Promise<LogFile> {
    const file = { bytes: new Uint8Array(0) };
    this.#files.set(name, file);
    return {
      write: async (bytes, offset) => {
        const delay = this.#delay?.();
        if (delay !== undefined) await delay;
        if (file.bytes.length < offset + bytes.length) file.bytes = extended(file.bytes, offset + bytes.length);
        file.bytes.set(bytes, offset);
        return bytes.length;
      },
      close: async () => undefined,
    };
  }

  async rename(from: string, to: string): Promise<void> {
    const file = this.#files.get(from);
    if (file === undefined) throw new Error(`no file ${from}`);
    this.#files.delete(from);
    this.#files.set(to, file);
  }

  async remove(name: string): Promise<void> {
    this.#files.delete(name);
  }

  async sync(): Promise<void> {
    return this.#delay?.();
  }
}

/** Returns `bytes`, padded with zeros to `length`. It doubles the buffer, so that an append does not copy the file. */
function extended(bytes: Uint8Array<ArrayBuffer>, length: number): Uint8Array<ArrayBuffer> {
  if (length <= bytes.buffer.byteLength) return new Uint8Array(bytes.buffer, 0, length);
  const longer = new Uint8Array(new ArrayBuffer(2 * length), 0, length);
  longer.set(bytes);
  return longer;
}

export class MemoryChunks extends MemoryChunkStore {
  readonly #delay: DiskDelay | undefined;

  constructor(delay?: DiskDelay) {
    super();
    this.#delay = delay;
  }

  override async flush(): Promise<void> {
    return this.#delay?.();
  }

  /** Returns an independent copy. */
  copy(): MemoryChunks {
    const copy = new MemoryChunks(this.#delay);
    for (const name of this.names('', Number.POSITIVE_INFINITY)) copy.put(name, this.get(name) as Uint8Array);
    return copy;
  }
}

export class MemoryPeersFile implements PeersFile {
  stored: readonly KnownPeer[] = [];

  async save(peers: readonly KnownPeer[]): Promise<void> {
    this.stored = peers;
  }
}

/** The stores of a simulated validator. They outlive its processes. */
export class MemoryStores implements StoreFiles {
  readonly #stores = new Map<StoreName, MemoryChunks>();
  readonly #delay: DiskDelay | undefined;

  constructor(delay?: DiskDelay) {
    this.#delay = delay;
  }

  async openStore(_: GroupDefinition, name: StoreName): Promise<ChunkStore> {
    return this.#stores.getOrInsertComputed(name, () => new MemoryChunks(this.#delay));
  }

  async removeStore(_: GroupDefinition, name: StoreName): Promise<void> {
    this.#stores.delete(name);
  }

  /** Returns an independent copy. */
  copy(): MemoryStores {
    const copy = new MemoryStores(this.#delay);
    for (const [name, store] of this.#stores) copy.#stores.set(name, store.copy());
    return copy;
  }
}
