/** Objects as files, laid out as in a bucket. Several processes may share the folder. */
import { randomInt, randomUUID } from 'node:crypto';
import { mkdir, readdir, readFile, stat, unlink, utimes } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { codeOf, ignoring } from '../../base/catching.ts';
import { messageOf } from '../../base/errors.ts';
import { Semaphore } from '../../base/runtime/semaphore.ts';
import { lacksHardLinks, linkFile, move, openFile, syncDirectory } from '../file-system.ts';
import { ifThere, renameOver, whyOfDisk } from '../whole-file.ts';
import { bounded } from './bounded.ts';
import { removeAll, withClaim } from './folder-claim.ts';
import type { ObjectInfo, ObjectStore } from './object-store.ts';
import { sortedNames } from './sorted-names.ts';
import { checkKey, unavailable, type Why } from './unavailable.ts';

/** Node.js has four threads for files. A network drive that hangs must leave some for the data directory. */
const callsAtOnce = 2;
const longestCallMs = 120_000;
/** Temporary files of this age are from a process that has died. */
const abandonedMs = 3_600_000;
const namesAtOnce = 64;

export class FolderStore implements ObjectStore {
  readonly location: string;
  readonly #scratch: string;
  readonly #turns = new Semaphore(callsAtOnce);
  #sweptAt = Number.NEGATIVE_INFINITY;

  /** `path` is absolute. The first write creates it. */
  constructor(path: string) {
    this.location = path;
    this.#scratch = join(path, '.tmp');
  }

  get(key: string, signal?: AbortSignal): Promise<Uint8Array | undefined> {
    return this.#call('read', key, signal, async (file) => {
      const bytes = await readFile(file).catch(ignoring('ENOENT', 'EISDIR'));
      return bytes && new Uint8Array(bytes.buffer, bytes.byteOffset, bytes.length);
    });
  }

  stat(key: string, signal?: AbortSignal): Promise<ObjectInfo | undefined> {
    return this.#call('read', key, signal, () => this.#info(key));
  }

  async put(key: string, bytes: Uint8Array, signal?: AbortSignal): Promise<void> {
    await this.#write(key, bytes, signal, async (temporary, file, ended) => {
      return (await linkNew(temporary, file)) || this.#swap(temporary, key, undefined, ended);
    });
  }

  create(key: string, bytes: Uint8Array, signal?: AbortSignal): Promise<boolean> {
    return this.#write(key, bytes, signal, linkNew);
  }

  replace({ key, version }: ObjectInfo, bytes: Uint8Array, signal?: AbortSignal): Promise<boolean> {
    return this.#write(key, bytes, signal, (temporary, _, ended) => this.#swap(temporary, key, version, ended));
  }

  delete({ key, version }: ObjectInfo, signal?: AbortSignal): Promise<void> {
    return this.#call('delete', key, signal, async (file, ended) => {
      await withClaim(this.#scratch, key, ended, async (slot) => {
        if ((await this.#info(key))?.version === version) await renameOver(file, slot);
      });
      await ifThere(syncDirectory(dirname(file)));
    });
  }

  async *list(folder: string, signal?: AbortSignal): AsyncIterable<ObjectInfo> {
    const files: string[] = [];
    const described = (): Promise<ObjectInfo[]> =>
      this.#call('list', folder, signal, async () => {
        const found: (ObjectInfo | undefined)[] = [];
        for (const key of files.splice(0)) found.push(await this.#info(key));
        return found.filter((object) => object !== undefined);
      });
    for (const name of await this.#call('list', folder, signal, (path) => sortedNames(path))) {
      if (name.endsWith('/')) {
        yield* await described();
        yield* this.list(folder + name, signal);
      } else if (files.push(folder + name) === namesAtOnce) yield* await described();
    }
    yield* await described();
  }

  /** Nothing stays open between calls. */
  close(): void {}

  async #info(key: string): Promise<ObjectInfo | undefined> {
    const found = await ifThere(stat(join(this.location, key), { bigint: true }));
    if (!found?.isFile()) return undefined;
    const version = `${found.ino}-${found.mtimeNs}-${found.size}`;
    return { key, bytes: Number(found.size), modifiedAt: Number(found.mtimeMs), version };
  }

  #swap(temporary: string, key: string, version: string | undefined, signal: AbortSignal): Promise<boolean> {
    return withClaim(this.#scratch, key, signal, async (slot) => {
      if (version !== undefined && (await this.#info(key))?.version !== version) return false;
      await move(temporary, slot);
      await renameOver(slot, join(this.location, key));
      return true;
    });
  }

  #write(
    key: string,
    bytes: Uint8Array,
    signal: AbortSignal | undefined,
    publish: (temporary: string, file: string, ended: AbortSignal) => Promise<boolean>,
  ): Promise<boolean> {
    return this.#call('write', key, signal, async (file, ended) => {
      const temporary = join(this.#scratch, randomUUID());
      try {
        await this.#fill(temporary, bytes);
        ended.throwIfAborted();
        const isWritten = await publish(temporary, file, ended);
        // Also if another process was first: the caller now relies on that object.
        await ifThere(syncDirectory(dirname(file)));
        return isWritten;
      } finally {
        await ifThere(unlink(temporary));
      }
    });
  }

  async #fill(temporary: string, bytes: Uint8Array): Promise<void> {
    const handle = await withParents(temporary, () => openFile(temporary, 'wx', 0o600));
    try {
      const now = Math.floor((await handle.stat()).mtimeMs);
      await this.#sweep(now);
      await handle.writeFile(bytes);
      // Windows may set the file's time again when it flushes, so that comes first.
      await handle.sync();
      // Inodes are reused, and file times advance in ticks. Random microseconds tell the versions of one tick apart.
      const seconds = (now + randomInt(1, 1_000) / 1_000) / 1_000;
      await utimes(temporary, seconds, seconds).catch(ignoring('EPERM', 'ENOTSUP'));
    } finally {
      await handle.close();
    }
  }

  /** `now` is by the clock of the drive. */
  async #sweep(now: number): Promise<void> {
    if (now - this.#sweptAt < abandonedMs) return;
    this.#sweptAt = now;
    for (const name of await readdir(this.#scratch)) {
      // The folder may have had a `.tmp` of somebody else.
      if (!/^([\da-f]{16}\.)?[\da-f-]{36}$/.test(name)) continue;
      const path = join(this.#scratch, name);
      const found = await ifThere(stat(path));
      if (found && now - found.mtimeMs > abandonedMs) await removeAll(path);
    }
  }

  async #call<T>(
    verb: string,
    key: string,
    signal: AbortSignal | undefined,
    work: (path: string, ended: AbortSignal) => Promise<T>,
  ): Promise<T> {
    checkKey(verb, this.location, key);
    const late = (): Error => unavailable(verb, this.location, key, silent);
    return bounded(longestCallMs, signal, late, async (ended) => {
      await this.#turns.acquire(ended);
      try {
        return await work(join(this.location, key), ended);
      } catch (error) {
        throw unavailable(verb, this.location, key, whyOf(error));
      } finally {
        this.#turns.release();
      }
    });
  }
}

async function linkNew(temporary: string, file: string): Promise<boolean> {
  const linking = (): Promise<true | undefined> => linkFile(temporary, file).then(() => true, ignoring('EEXIST'));
  return (await withParents(file, linking)) ?? false;
}

/** Runs `make`. If directories above `file` are missing, it creates them durably and runs it again. */
async function withParents<T>(file: string, make: () => Promise<T>): Promise<T> {
  try {
    return await make();
  } catch (error) {
    if (codeOf(error) !== 'ENOENT' || dirname(file) === file) throw error;
  }
  const parent = dirname(file);
  await withParents(parent, () => mkdir(parent, 0o700).catch(ignoring('EEXIST')));
  await syncDirectory(dirname(parent));
  return make();
}

const silent: Why = { reason: 'unreachable', text: 'the drive does not answer. Check its mount and its server' };

function whyOf(error: unknown): Why {
  const full = whyOfDisk(error);
  if (full !== undefined) return { reason: 'full', text: full };
  const code = codeOf(error);
  if (lacksHardLinks(error))
    return { reason: 'unsupported', text: 'the file system has no hard links. Choose another, or an s3:// URL' };
  if (code === 'EACCES' || code === 'EPERM')
    return { reason: 'denied', text: 'this user may not use the folder. Change its owner or mode' };
  return { reason: 'refused', text: `${messageOf(error)}. Check that the path is a folder on a writable drive` };
}
