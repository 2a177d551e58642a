/** An LRU cache of imported public keys, keyed by their raw bytes. Importing a key costs about 25 µs. */
import type { KeyObject } from 'node:crypto';
import { LRUCache } from 'lru-cache';
import { type NodeId, nodeIdFromPublicKey, verifyKeyFromPublicKey } from '../../base/identity/node-id.ts';

export class AuthorKey {
  readonly id: NodeId;
  readonly raw: Uint8Array;
  #key: KeyObject | undefined;

  constructor(raw: Uint8Array) {
    this.raw = new Uint8Array(raw);
    this.id = nodeIdFromPublicKey(this.raw);
  }

  /** Imported on first use, because an envelope that is refused before its signature check does not need it. */
  get key(): KeyObject {
    this.#key ??= verifyKeyFromPublicKey(this.raw);
    return this.#key;
  }
}

export class AuthorKeys {
  readonly #known: LRUCache<string, AuthorKey, Uint8Array>;

  constructor(capacity: number) {
    this.#known = new LRUCache({ max: capacity, memoMethod: (_text, _stale, { context }) => new AuthorKey(context) });
  }

  get(raw: Uint8Array): AuthorKey {
    const text = Buffer.from(raw.buffer, raw.byteOffset, raw.length).toString('latin1');
    return this.#known.memo(text, { context: raw });
  }
}
