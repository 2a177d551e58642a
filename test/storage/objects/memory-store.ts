/** An object store in memory, which fails on demand. It uses no timers, so it works in virtual time. */
import { QuorateError } from '../../../src/base/errors.ts';
import type { ObjectInfo, ObjectStore } from '../../../src/storage/objects/object-store.ts';

export type Operation = 'get' | 'stat' | 'put' | 'create' | 'replace' | 'delete' | 'list';

/**
 * - `refused`: the call rejects, and has no effect.
 * - `answer-lost`: it has its effect, and rejects.
 * - `repeated`: the request arrives twice, and the second answer counts. So a `create` writes, and returns false.
 */
export type Fault = 'refused' | 'answer-lost' | 'repeated' | undefined;

export class MemoryObjectStore implements ObjectStore {
  readonly location = 'memory:';
  readonly objects = new Map<string, { readonly info: ObjectInfo; content: Uint8Array }>();
  /** While this is set, all calls are refused. */
  down = false;
  /** Asked before each call. It may wait, which makes the call slow. */
  fault: ((operation: Operation, key: string) => Fault | Promise<Fault>) | undefined;
  readonly calls: Record<Operation, number> = { get: 0, stat: 0, put: 0, create: 0, replace: 0, delete: 0, list: 0 };
  bytesWritten = 0;
  readonly #now: () => number;
  #writes = 0;

  constructor(now: () => number) {
    this.#now = now;
  }

  get(key: string, signal?: AbortSignal): Promise<Uint8Array | undefined> {
    return this.#call('get', key, signal, () => this.objects.get(key)?.content.slice());
  }

  stat(key: string, signal?: AbortSignal): Promise<ObjectInfo | undefined> {
    return this.#call('stat', key, signal, () => this.objects.get(key)?.info);
  }

  async put(key: string, bytes: Uint8Array, signal?: AbortSignal): Promise<void> {
    await this.#call('put', key, signal, () => this.#write(key, bytes));
  }

  create(key: string, bytes: Uint8Array, signal?: AbortSignal): Promise<boolean> {
    return this.#call('create', key, signal, () => !this.objects.has(key) && this.#write(key, bytes));
  }

  replace(object: ObjectInfo, bytes: Uint8Array, signal?: AbortSignal): Promise<boolean> {
    return this.#call('replace', object.key, signal, () => this.#has(object) && this.#write(object.key, bytes));
  }

  async delete(object: ObjectInfo, signal?: AbortSignal): Promise<void> {
    await this.#call('delete', object.key, signal, () => this.#has(object) && this.objects.delete(object.key));
  }

  async *list(folder: string, signal?: AbortSignal): AsyncIterable<ObjectInfo> {
    yield* await this.#call('list', folder, signal, () =>
      [...this.objects.values()]
        .map(({ info }) => info)
        .filter(({ key }) => key.startsWith(folder))
        .sort((a, b) => (a.key < b.key ? -1 : 1)),
    );
  }

  close(): void {}

  #has({ key, version }: ObjectInfo): boolean {
    return this.objects.get(key)?.info.version === version;
  }

  #write(key: string, bytes: Uint8Array): true {
    const content = new Uint8Array(bytes);
    const old = this.objects.get(key);
    // As in S3, the same content keeps its version.
    const version = old && Buffer.compare(old.content, content) === 0 ? old.info.version : String(++this.#writes);
    this.objects.set(key, { info: { key, bytes: bytes.length, modifiedAt: this.#now(), version }, content });
    this.bytesWritten += bytes.length;
    return true;
  }

  async #call<T>(operation: Operation, key: string, signal: AbortSignal | undefined, run: () => T): Promise<T> {
    this.calls[operation]++;
    const fault = this.down ? 'refused' : await this.fault?.(operation, key);
    signal?.throwIfAborted();
    if (fault === 'answer-lost' || fault === 'repeated') run();
    if (fault === undefined || fault === 'repeated') return run();
    throw new QuorateError('ARCHIVE_UNAVAILABLE', `Could not ${operation} ${key} in memory: ${fault}.`);
  }
}
