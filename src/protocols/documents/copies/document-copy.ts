/** One node's copy of a document: the `Y.Doc`, and which of its changes the disk still lacks. */
import * as Y from 'yjs';
import { digestOf } from '../../../crdt/documents/digest.ts';
import type { GuardedDocument, Outcome } from '../../../crdt/documents/guarded-document.ts';
import type { ChunkStore } from '../../../storage/chunk-store.ts';
import {
  appendUpdates,
  type Content,
  type Extent,
  writeDigest,
  writeSnapshot,
} from '../../../storage/document-records.ts';
import { nameIn } from '../keys.ts';
import { type Notes, writeNotes } from './notes.ts';

/** The origin of changes that come from elsewhere, and are not void by the deletions up to a generation. */
export class Valid {
  through: number;

  constructor(through: number) {
    this.through = through;
  }
}

/** The origin of changes that are made on this node. */
export class MadeHere {}

export interface Change {
  readonly key: string;
  readonly update: Uint8Array;
  readonly origin: unknown;
  /** That of the copy before the change. */
  readonly position: number | undefined;
}

/** What a copy needs from its store. */
export interface CopyStore {
  onUpdate(change: Change): void;
  /** The disk lacks something of the copy. */
  onChange(copy: DocumentCopy): void;
  onClose(copy: DocumentCopy): void;
  saved(copy: DocumentCopy): Promise<void>;
}

/** A shorter log is not worth a snapshot. */
const minLogBytes = 32 << 10;
/** The digest of a larger document takes too long for each write, so it is stored when the document is closed. */
const maxAlwaysDigestedBytes = 256 << 10;

export class DocumentCopy implements Notes {
  readonly name: string;
  readonly doc: Y.Doc;
  readonly maxBytes: number;
  /** Any change makes it undefined. */
  position: number | undefined;
  validThrough: number | undefined;
  readonly #guarded: GuardedDocument;
  readonly #store: CopyStore;
  /** Undefined if the next write is a snapshot. Updates are then not queued, which bounds the queue. */
  #extent: Extent | undefined;
  #queue: Uint8Array[] = [];
  #queuedBytes = 0;
  /** The largest size at a write since the last snapshot. */
  #peakBytes: number;
  #digest: number | undefined;
  #isDigestStored: boolean;
  #isClosing = false;
  #closing: Promise<void> | undefined;

  constructor(name: string, guarded: GuardedDocument, extent: Extent | undefined, notes: Notes, owner: CopyStore) {
    this.name = name;
    this.position = notes.position;
    this.validThrough = notes.validThrough;
    this.#digest = notes.digest;
    this.#isDigestStored = notes.digest !== undefined;
    this.doc = guarded.doc;
    this.maxBytes = guarded.maxBytes;
    this.#guarded = guarded;
    this.#extent = extent;
    this.#store = owner;
    this.#peakBytes = guarded.bytes;
    this.doc.on('update', this.#onUpdate);
  }

  /** True if nobody has written to it. */
  get isEmpty(): boolean {
    return this.doc.store.clients.size === 0 && this.#guarded.stranded.length === 0;
  }

  /** The size that `maxBytes` limits. This node's own edits can take it beyond that, and other nodes then refuse them. */
  get bytes(): number {
    return this.#guarded.bytes;
  }

  get digest(): number {
    this.#digest ??= digestOf(nameIn(this.name), this.doc);
    return this.#digest;
  }

  vector(): Uint8Array {
    return Y.encodeStateVector(this.doc);
  }

  /** Applies an update (V1) from outside, whole or not at all. Never throws. */
  apply(update: Uint8Array, origin: unknown): Outcome {
    return this.#guarded.apply(update, origin);
  }

  /** Returns what a document with this state vector lacks, or undefined if the vector is malformed. */
  diff(stateVector?: Uint8Array): Uint8Array | undefined {
    return stateVector === undefined ? this.#guarded.snapshot() : this.#guarded.diff(stateVector);
  }

  notePosition(position: number): void {
    // Stranded updates cannot be sent, so the validators may lack them.
    if (position === this.position || this.#guarded.stranded.length > 0) return;
    this.position = position;
    this.#store.onChange(this);
  }

  noteValidity(validThrough: number | undefined): void {
    this.validThrough = validThrough;
    if (!this.isEmpty) this.#store.onChange(this);
  }

  /** Resolves when all changes so far are on disk. Rejects with `DATA_DIR_UNUSABLE`; they are then written later. */
  saved(): Promise<void> {
    return this.#store.saved(this);
  }

  /** Saves the document, and ignores its later changes. It does not destroy `doc`. Idempotent. */
  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  async #close(): Promise<void> {
    this.#isClosing = true;
    this.#store.onClose(this);
    // An observer may have called this, and Yjs emits the update after the observers.
    await undefined;
    this.doc.off('update', this.#onUpdate);
    // A closed document may lie for long, so a shorter log is worth a snapshot.
    if (this.#isLogOver(1 / 4, minLogBytes / 8)) this.rewrite();
    else if (!this.#isDigestStored && !this.isEmpty) this.#store.onChange(this);
    await this.saved();
  }

  /** Has the whole document written, because what is stored cannot be built on. */
  rewrite(): void {
    this.#extent = undefined;
    this.#queue = [];
    this.#queuedBytes = 0;
    this.#store.onChange(this);
  }

  content(): Content {
    return { whole: [this.#guarded.snapshot()], stranded: this.#guarded.stranded };
  }

  /** Puts what has changed into the store. If that does not reach the disk, call `rewrite`. */
  write(store: ChunkStore): Notes {
    const { bytes } = this;
    const hasShrunk = this.#peakBytes > 2 * bytes + minLogBytes;
    if (this.#extent === undefined || hasShrunk) {
      this.#extent = writeSnapshot(store, this.name, this.#guarded.snapshot(), this.#guarded.stranded);
      this.#peakBytes = bytes;
    } else if (this.#queue.length > 0) {
      this.#extent = appendUpdates(store, this.name, this.#extent, this.#queue);
      this.#peakBytes = Math.max(this.#peakBytes, bytes);
    }
    this.#queue = [];
    this.#queuedBytes = 0;
    const digest = this.#isClosing || bytes <= maxAlwaysDigestedBytes ? this.digest : undefined;
    if (digest !== undefined) writeDigest(store, this.name, [digest, this.#extent]);
    this.#isDigestStored = digest !== undefined;
    const notes = { digest, position: this.position, validThrough: this.validThrough };
    writeNotes(store, this.name, notes);
    return notes;
  }

  readonly #onUpdate = (update: Uint8Array, origin: unknown): void => {
    const { position } = this;
    this.position = undefined;
    this.#digest = undefined;
    if (this.validThrough !== undefined && !(origin instanceof MadeHere))
      this.validThrough = Math.min(this.validThrough, origin instanceof Valid ? origin.through : 0);
    this.#queue.push(update);
    this.#queuedBytes += update.length;
    if (this.#extent === undefined || this.#isLogOver(1, minLogBytes)) this.rewrite();
    else this.#store.onChange(this);
    this.#store.onUpdate({ key: this.name, update, origin, position });
  };

  #isLogOver(shareOfSnapshot: number, atLeastBytes: number): boolean {
    if (this.#extent === undefined) return false;
    const { logBytes, snapshotBytes } = this.#extent;
    return logBytes + this.#queuedBytes > Math.max(shareOfSnapshot * snapshotBytes, atLeastBytes);
  }
}
