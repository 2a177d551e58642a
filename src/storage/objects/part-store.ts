/**
 * A group's part of the archive, which is encrypted if the node has a key. Sizes in listings are those of the stored
 * objects. A listing of the whole part includes `key`, so that it is deleted with the part.
 */
import { ignoring, isOneOf, warnUnless } from '../../base/catching.ts';
import { pause } from '../../base/runtime/clock.ts';
import { untilAborted } from '../../base/runtime/waiting.ts';
import type { EncryptionKeys } from '../encryption/keys.ts';
import type { ObjectInfo, ObjectStore } from './object-store.ts';
import { damaged, type KeyState, keyName, PartKey, type PartSettings } from './part-key.ts';
import { unavailable } from './unavailable.ts';

/** The first byte of an object. */
const [plainMark, sealedMark] = [0x51, 0x45];
/** By then, a validator without the key has noticed `key`, and its last write has arrived or failed. */
export const graceMs = 600_000;
const retryMs = 30_000;
const convertedAtOnce = 4;
const objectsPerCursor = 256;

export class PartStore implements ObjectStore {
  readonly location: string;
  readonly #store: ObjectStore;
  readonly #settings: PartSettings;
  readonly #key: PartKey;
  readonly #closed = new AbortController();
  #creating: Promise<KeyState> | undefined;
  #isConverting = false;
  #hasWritten = false;

  constructor(store: ObjectStore, settings: PartSettings) {
    this.location = store.location;
    this.#store = store;
    this.#settings = settings;
    this.#key = new PartKey(store, settings, this.#closed.signal);
  }

  async get(key: string, signal?: AbortSignal): Promise<Uint8Array | undefined> {
    const state = (await this.#recent(signal)) ?? this.#key.held;
    const stored = await this.#store.get(key, signal);
    if (stored === undefined) return undefined;
    const bytes =
      this.#open(key, stored, state) ??
      this.#open(key, stored, (await untilAborted(this.#key.read(), signal)) ?? state);
    if (bytes !== undefined) return bytes;
    if (this.#key.held === undefined) throw damaged(this, keyName, `it is missing, and ${key} is encrypted`);
    throw damaged(this, key, stored[0] === plainMark ? 'it is not encrypted, but the archive is' : undefined);
  }

  stat(key: string, signal?: AbortSignal): Promise<ObjectInfo | undefined> {
    return this.#store.stat(key, signal);
  }

  async put(key: string, bytes: Uint8Array, signal?: AbortSignal): Promise<void> {
    await this.#write(key, bytes, signal, (stored) => this.#store.put(key, stored, signal).then(() => true));
  }

  create(key: string, bytes: Uint8Array, signal?: AbortSignal): Promise<boolean> {
    return this.#write(key, bytes, signal, (stored) => this.#store.create(key, stored, signal));
  }

  replace(object: ObjectInfo, bytes: Uint8Array, signal?: AbortSignal): Promise<boolean> {
    return this.#write(object.key, bytes, signal, (stored) => this.#store.replace(object, stored, signal));
  }

  async delete(object: ObjectInfo, signal?: AbortSignal): Promise<void> {
    await this.#recent(signal);
    await this.#store.delete(object, signal);
  }

  list(folder: string, signal?: AbortSignal): AsyncIterable<ObjectInfo> {
    return this.#store.list(folder, signal);
  }

  /** Ends the conversion for good. The connections belong to the root. */
  close(): void {
    const text = 'it has been closed. Open it again';
    this.#closed.abort(unavailable('use', this.location, '', { reason: 'refused', text }));
  }

  async #recent(signal: AbortSignal | undefined): Promise<KeyState | undefined> {
    signal?.throwIfAborted();
    return untilAborted(this.#key.recent(), signal);
  }

  #seal(key: string, bytes: Uint8Array, { cipher }: KeyState): Uint8Array {
    return Buffer.concat([Uint8Array.of(sealedMark), cipher.seal(bytes, `${this.#settings.group}/${key}`)]);
  }

  #open(key: string, stored: Uint8Array, state: KeyState | undefined): Uint8Array | undefined {
    if (stored[0] === sealedMark) return state?.cipher.open(stored.subarray(1), `${this.#settings.group}/${key}`);
    return state === undefined || (state.plainAfter !== undefined && stored[0] === plainMark) ? stored : undefined;
  }

  /** `key` can appear, vanish or change during a write. So a write counts only if `key` still fits afterwards. */
  async #write(
    key: string,
    bytes: Uint8Array,
    signal: AbortSignal | undefined,
    send: (stored: Uint8Array) => Promise<boolean>,
  ): Promise<boolean> {
    const { keys } = this.#settings;
    const known = await this.#recent(signal);
    const before = keys && (known ?? (await untilAborted(this.#create(keys), signal)));
    if (before) await untilAborted(this.#key.rewrap(before), signal);
    const stored = before ? this.#seal(key, bytes, before) : bytes;
    const isWritten = await send(stored);
    try {
      // Once a part has a plain object, the grace covers further ones.
      const found = await untilAborted(!keys && this.#hasWritten ? this.#key.recent() : this.#key.read(), signal);
      const after = keys && (found ?? (await untilAborted(this.#create(keys), signal)));
      this.#hasWritten = true;
      this.#resume(after);
      if (after === undefined || after.cipher === before?.cipher) return isWritten;
      const own = await this.#ifStill(key, stored, signal);
      if (own) await this.#store.replace(own, this.#seal(key, bytes, after), signal);
      return isWritten;
    } catch (error) {
      const isUnreadable = isOneOf(error, 'KEY_INVALID') && (keys !== undefined || this.#key.refusesPlain);
      const own = isUnreadable && (await this.#ifStill(key, stored, signal));
      if (own) await this.#store.delete(own, signal);
      throw error;
    }
  }

  async #ifStill(key: string, stored: Uint8Array, signal: AbortSignal | undefined): Promise<ObjectInfo | undefined> {
    const object = await this.#store.stat(key, signal);
    const found = await this.#store.get(key, signal);
    return found && Buffer.compare(found, stored) === 0 ? object : undefined;
  }

  #create(keys: EncryptionKeys): Promise<KeyState> {
    this.#creating ??= this.#createKey(keys).finally(() => {
      this.#creating = undefined;
    });
    return this.#creating;
  }

  async #createKey(keys: EncryptionKeys): Promise<KeyState> {
    const isNew = this.#key.held === undefined;
    const mark = isNew ? await this.#firstMark() : undefined;
    // A new data key would hide that the one of these objects is lost, and keep its holders from putting it back.
    if (mark !== sealedMark) await this.#key.create(keys, mark === undefined ? undefined : '');
    // A validator without the key may have written the first object meanwhile.
    if (isNew && mark === undefined && (await this.#firstMark()) === plainMark)
      await this.#key.update((state) => ({ ...state, plainAfter: '' }));
    const state = await this.#key.read();
    if (state === undefined) throw damaged(this, keyName, 'it is missing, and other objects are encrypted');
    return state;
  }

  async #firstMark(): Promise<number | undefined> {
    for await (const { key } of this.#store.list('', this.#closed.signal)) {
      const mark = key === keyName ? undefined : (await this.#store.get(key, this.#closed.signal))?.[0];
      if (mark === plainMark || mark === sealedMark) return mark;
    }
    return undefined;
  }

  /** Only writers convert. In the part of an ancestor, the times of objects must still show when its group ended. */
  #resume(state: KeyState | undefined): void {
    if (state?.plainAfter === undefined || this.#isConverting) return;
    this.#isConverting = true;
    void this.#convert()
      .catch(warnUnless(`Encrypting the archive ${this.location}`, () => this.#closed.signal.aborted))
      .finally(() => {
        this.#isConverting = false;
      });
  }

  /** A first pass starts at once. Only a pass that starts after the grace sees all, so only that moves the cursor. */
  async #convert(): Promise<void> {
    const { clock } = this.#settings;
    const graceEnd = clock.now() + graceMs;
    for (;;) {
      // The archiver uses the same store, and reports its failures.
      const waitMs = await this.#pass(graceEnd).catch(ignoring('ARCHIVE_UNAVAILABLE'));
      if (waitMs === 'done') return;
      if (waitMs !== 0) await pause(clock, waitMs ?? retryMs, this.#closed.signal);
    }
  }

  /** Returns how long to wait before the next pass. */
  async #pass(graceEnd: number): Promise<number | 'done'> {
    const state = await this.#key.read();
    if (state?.plainAfter === undefined) return 'done';
    const graceLeft = (): number => Math.max(0, graceEnd - this.#settings.clock.now());
    const isLast = state.plainAfter !== '' || graceLeft() === 0;
    const batch: ObjectInfo[] = [];
    const flush = (): Promise<unknown> => Promise.all(batch.splice(0).map((one) => this.#convertOne(one, state)));
    const advance = (plainAfter: string | undefined): Promise<void> =>
      this.#key.update((stored) => {
        const isBehind =
          stored.plainAfter !== undefined && (plainAfter === undefined || stored.plainAfter < plainAfter);
        return isBehind && stored.cipher === state.cipher ? { ...stored, plainAfter } : undefined;
      });
    let count = 0;
    for await (const object of this.#store.list('', this.#closed.signal)) {
      // Other validators move the cursor too.
      const now = await this.#key.recent();
      if (now?.cipher !== state.cipher || now.plainAfter === undefined || (!isLast && graceLeft() === 0)) return 0;
      if (object.key === keyName || object.key <= now.plainAfter) continue;
      if (batch.push(object) === convertedAtOnce) await flush();
      if (isLast && ++count % objectsPerCursor === 0) await advance(object.key);
    }
    await flush();
    if (!isLast) return graceLeft();
    await advance(undefined);
    return 0;
  }

  async #convertOne(object: ObjectInfo, state: KeyState): Promise<void> {
    const { signal } = this.#closed;
    const { key } = object;
    const bytes = await this.#store.get(key, signal);
    if (bytes?.[0] !== plainMark || (await this.#store.replace(object, this.#seal(key, bytes, state), signal))) return;
    if ((await this.#store.get(key, signal))?.[0] !== plainMark) return;
    throw unavailable('encrypt', this.location, key, { reason: 'busy', text: 'it has changed, and is tried again' });
  }
}
