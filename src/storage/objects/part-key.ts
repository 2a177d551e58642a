/**
 * The object `key` of a group's part, which holds its data key and how far its plain objects are converted.
 *
 *     checksum (4) | 1 while converting, else 0 | length of the next field | wrapped data key | sealed cursor
 *
 * The checksum tells damage from a wrong key. The seal of the cursor also covers the flag.
 */
import { hash } from 'node:crypto';
import { whenSettled } from '../../base/catching.ts';
import type { Clock } from '../../base/runtime/clock.ts';
import type { Cipher } from '../encryption/cipher.ts';
import { type EncryptionKeys, keyRefused } from '../encryption/keys.ts';
import type { ObjectStore } from './object-store.ts';
import { unavailable } from './unavailable.ts';

export const keyName = 'key';
/** What was read of `key` is relied on for this long. */
const freshMs = 5_000;

export interface KeyState {
  /** The same object for as long as the data key is the same. */
  readonly cipher: Cipher;
  readonly wrapped: Uint8Array;
  /** Objects after this name may be plain. Undefined if none may. */
  readonly plainAfter: string | undefined;
}

export interface PartSettings {
  readonly group: string;
  readonly keys: EncryptionKeys | undefined;
  readonly clock: Clock;
}

export class PartKey {
  /** The last state that was seen. It outlasts the object, so that the same data key can be put back. */
  held: KeyState | undefined;
  /** Whether the part takes no plain objects. It is known also to a node that lacks the key. */
  refusesPlain = false;
  readonly #store: ObjectStore;
  readonly #settings: PartSettings;
  readonly #closed: AbortSignal;
  readonly #context: string;
  #seen: { readonly at: number; readonly state: KeyState | undefined } | undefined;
  #reading: Promise<unknown> | undefined;
  #next: Promise<KeyState | undefined> | undefined;
  /** Set by the first read of a data key only, or nodes with their keys in different orders would take turns. */
  #rewrapped: Uint8Array | undefined;
  #isWriter = false;

  constructor(store: ObjectStore, settings: PartSettings, closed: AbortSignal) {
    this.#store = store;
    this.#settings = settings;
    this.#closed = closed;
    this.#context = `archive ${settings.group}`;
  }

  /** Like `read`, but content with a recent answer. */
  async recent(): Promise<KeyState | undefined> {
    return this.#seen && this.#settings.clock.now() - this.#seen.at < freshMs ? this.#seen.state : this.read();
  }

  /** Returns what is stored, by a request that starts after this call. Callers share it. Throws `KEY_INVALID`. */
  read(): Promise<KeyState | undefined> {
    this.#next ??= whenSettled(this.#reading).then(() => {
      this.#reading = this.#next;
      this.#next = undefined;
      return this.#read();
    });
    return this.#next;
  }

  /** Stores the data key that this node holds, or a new one, unless the part has one by now. */
  create(keys: EncryptionKeys, plainAfter: string | undefined): Promise<boolean> {
    const state = this.held ?? { ...keys.createDataKey(this.#context), plainAfter };
    return this.#store.create(keyName, this.#encode(state), this.#closed);
  }

  /** Changes the stored state, unless `change` returns undefined or the object is gone. */
  async update(change: (state: KeyState) => KeyState | undefined): Promise<void> {
    for (let tries = 0; tries < 8; tries++) {
      const object = await this.#store.stat(keyName, this.#closed);
      const bytes = await this.#store.get(keyName, this.#closed);
      const state = bytes && change(this.#decode(bytes));
      if (!object || !state || (await this.#store.replace(object, this.#encode(state), this.#closed))) return;
    }
    const text = 'the store keeps saying that it has changed. Check that the server supports If-Match';
    throw unavailable('write', this.#store.location, keyName, { reason: 'busy', text });
  }

  async #read(): Promise<KeyState | undefined> {
    const at = this.#settings.clock.now();
    let bytes = await this.#store.get(keyName, this.#closed);
    if (bytes && !isIntact(bytes) && this.held && this.#isWriter) bytes = await this.#mend(this.held);
    this.#seen = undefined;
    const state = bytes && this.#decode(bytes);
    this.held = state ?? this.held;
    this.#seen = { at, state };
    return state;
  }

  /** Writes the held key over a damaged one, and returns what is stored then. */
  async #mend(held: KeyState): Promise<Uint8Array | undefined> {
    const object = await this.#store.stat(keyName, this.#closed);
    const bytes = await this.#store.get(keyName, this.#closed);
    if (object && bytes && !isIntact(bytes)) await this.#store.replace(object, this.#encode(held), this.#closed);
    return this.#store.get(keyName, this.#closed);
  }

  /** Only for a writer. A restored copy with a new key reads the part of a mesh that may still run with the old one. */
  async rewrap(state: KeyState): Promise<void> {
    this.#isWriter = true;
    const wrapped = this.#rewrapped;
    if (wrapped === undefined) return;
    // Writes run side by side, and one of them is enough.
    this.#rewrapped = undefined;
    await this.update((stored) => (stored.cipher === state.cipher ? { ...stored, wrapped } : undefined)).catch(
      (error: unknown) => {
        this.#rewrapped = wrapped;
        throw error;
      },
    );
    this.held = { ...state, wrapped };
  }

  #encode({ cipher, wrapped, plainAfter }: KeyState): Uint8Array {
    const flag = plainAfter === undefined ? 0 : 1;
    const cursor = cipher.seal(Buffer.from(plainAfter ?? ''), `${this.#context} ${flag}`);
    const body = Buffer.concat([Uint8Array.of(flag, wrapped.length), wrapped, cursor]);
    return Buffer.concat([checksum(body), body]);
  }

  #decode(bytes: Uint8Array): KeyState {
    const body = bytes.subarray(4);
    if (!isIntact(bytes)) throw damaged(this.#store, keyName);
    const [flag, length = 0] = body;
    this.refusesPlain = flag === 0;
    const wrapped = body.subarray(2, 2 + length);
    const openWith = (cipher: Cipher): KeyState | undefined => {
      const cursor = cipher.open(body.subarray(2 + length), `${this.#context} ${flag}`);
      return cursor && { cipher, wrapped, plainAfter: flag === 0 ? undefined : Buffer.from(cursor).toString() };
    };
    // A running node goes on when another has wrapped the data key with a key that it has not been given yet.
    const same = this.held && openWith(this.held.cipher);
    if (same) return same;
    const { keys } = this.#settings;
    const dataKey = keys?.unwrap(wrapped, this.#context);
    if (dataKey === undefined) throw keyRefused(`The archive ${this.#store.location}`, keys);
    const state = openWith(dataKey.cipher);
    if (state === undefined) throw damaged(this.#store, keyName);
    this.#rewrapped = dataKey.isStale ? dataKey.wrapped : undefined;
    return state;
  }
}

const checksum = (bytes: Uint8Array): Buffer => hash('sha256', bytes, 'buffer').subarray(0, 4);
const isIntact = (bytes: Uint8Array): boolean => checksum(bytes.subarray(4)).equals(bytes.subarray(0, 4));

export function damaged(store: ObjectStore, key: string, why = 'it is damaged'): Error {
  const text = `${why}. Put it back from a copy or an earlier version, and check who else writes there`;
  return unavailable('read', store.location, key, { reason: 'damaged', text });
}
