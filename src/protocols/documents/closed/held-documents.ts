/**
 * This node's copies by name, open or closed, as an exchange uses them. It decides to which generation each belongs.
 *
 * Invariant: content enters a copy only if no deletion that this node knows of has made it void.
 */
import { whenSettled } from '../../../base/catching.ts';
import { QuorateError } from '../../../base/errors.ts';
import { byName, type Item } from '../../../crdt/documents/comparison.ts';
import { type DocumentCopy, Valid } from '../copies/document-copy.ts';
import type { DocumentStore } from '../copies/document-store.ts';
import type { Notes } from '../copies/notes.ts';
import { type Holders, storedStamp } from '../holders.ts';
import { generationIn, keyOf, nameIn } from '../keys.ts';

/** What one copy tells another. */
export interface Changes {
  /** What a copy with the given state vector lacks. */
  readonly update: Uint8Array;
  /** No deletion up to this generation makes it void. */
  readonly validThrough: number;
  readonly vector: Uint8Array;
  readonly digest: number;
  readonly position?: number | undefined;
}

export interface HeldParts {
  readonly holders: Holders;
  readonly store: DocumentStore;
  /** Loads a copy while `act` runs. Resolves with undefined if the copy was removed meanwhile. */
  readonly borrow: <T>(key: string, act: (copy: DocumentCopy) => T) => Promise<{ result: T } | undefined>;
  /** Closes and removes a copy that was deleted. */
  readonly drop: (key: string) => Promise<void>;
  readonly remove: (key: string) => Promise<unknown>;
}

/** Generations are dates. This is the one that a deletion at a date begins. */
export const generationAt = (date: number): number => Math.max(0, Math.floor(date)) * 1_000;

const validityOf = (key: string, notes: Notes | undefined): number =>
  Math.max(generationIn(key), notes?.validThrough ?? 0);

/** Applies an update from elsewhere. Returns false if it builds on changes that the copy lacks. */
export function applyTo(copy: DocumentCopy, update: Uint8Array, origin: Valid): boolean {
  // lib0 would read past the end of a view.
  const outcome = copy.apply(new Uint8Array(update), origin);
  if (outcome.status === 'applied' || outcome.status === 'waiting') return outcome.status === 'applied';
  const name = nameIn(copy.name);
  if (outcome.status === 'malformed')
    throw new QuorateError('INVALID_ARGUMENT', `The changes are malformed: ${outcome.reason}.`, { name });
  const text = `The two copies together are too large: ${outcome.reason}. Delete content on either side.`;
  throw new QuorateError('PAYLOAD_TOO_LARGE', text, { name });
}

/** An empty copy has nothing that could be void. */
export const validityOfContent = (copy: DocumentCopy): number =>
  copy.isEmpty ? Number.MAX_SAFE_INTEGER : validityOf(copy.name, copy);

export function changesOf(copy: DocumentCopy, vector: Uint8Array): Changes {
  const update = copy.diff(new Uint8Array(vector));
  if (update === undefined) throw new QuorateError('INVALID_ARGUMENT', 'The state vector is malformed.');
  const { digest, position } = copy;
  return { update, validThrough: validityOfContent(copy), vector: copy.vector(), digest, position };
}

export class HeldDocuments {
  /** Hears of each deletion of a kept name that is news to this node. */
  onDeletion: (name: string) => void = () => undefined;
  readonly #parts: HeldParts;
  readonly #settling = new Map<string, Promise<void>>();

  constructor(parts: HeldParts) {
    this.#parts = parts;
  }

  /** Returns the names of the copies, in no order. */
  names(): string[] {
    return [...new Set(this.#parts.holders.own().map(nameIn))];
  }

  holds(name: string): boolean {
    return this.#ownKeys(name).length > 0;
  }

  /** Whether this node has a copy, or would take one. */
  wants(name: string): boolean {
    return this.#parts.holders.keeps(name) || this.holds(name);
  }

  /** Returns the latest generation that this node has heard of. */
  generationOf(name: string): number {
    const { store, holders } = this.#parts;
    return Math.max(store.generationOf(name), ...holders.keysOf(name).map(generationIn));
  }

  /** Returns the key of the copy that belongs to a generation, or would. One that is open goes on under its own. */
  keyOf(name: string, generation: number = this.generationOf(name)): string {
    const valid = this.#ownKeys(name).filter((key) => this.#validityOf(key) >= generation);
    return valid.find((key) => this.#parts.holders.open.has(key)) ?? valid.at(-1) ?? keyOf(name, generation);
  }

  /** Returns the generation up to which no deletion makes this node's copy void. */
  validityOf(name: string): number {
    return this.#validityOf(this.keyOf(name));
  }

  /** Returns undefined unless this node has content of the present generation. */
  notesOf(name: string): Notes | undefined {
    const key = this.keyOf(name);
    return this.#parts.holders.holds(key) ? this.#parts.store.notesOf(key) : undefined;
  }

  async digestOf(name: string): Promise<number | undefined> {
    const notes = this.notesOf(name);
    return notes && (notes.digest ?? (await this.read(name, ({ digest }) => digest)));
  }

  /** Returns the names with their digests, in order. A copy that cannot be loaded differs from all. */
  async digests(names: readonly string[]): Promise<Item[]> {
    const items: Item[] = [];
    for (const name of names) {
      if (this.notesOf(name) === undefined) continue;
      // The exchange reports the failure.
      if (this.notesOf(name)?.digest === undefined) await whenSettled(this.digestOf(name));
      items.push([name, this.notesOf(name)?.digest ?? 0]);
    }
    return items.sort(byName);
  }

  /**
   * Takes note of a generation, and drops the copies that it makes void. That of a kept name goes to the disk, so that
   * a node which restarts apart neither takes the deleted content back, nor begins a void copy.
   */
  async learn(name: string, generation: number): Promise<void> {
    const { store, holders } = this.#parts;
    const latest = Math.max(generation, this.generationOf(name));
    if (holders.keeps(name) && latest > store.generationOf(name)) {
      await store.noteDeletion(name, latest);
      this.onDeletion(name);
    }
    if (this.#ownKeys(name).every((key) => generationIn(key) >= latest)) return;
    const settling = whenSettled(this.#settling.get(name)).then(() => this.#settle(name, latest));
    this.#settling.set(name, settling);
    await settling.finally(() => this.#settling.get(name) === settling && this.#settling.delete(name));
  }

  /** Runs `act` on the present copy, which may be empty. */
  async read<T>(name: string, act: (copy: DocumentCopy) => T): Promise<T> {
    for (;;) {
      const key = this.keyOf(name);
      const read = await this.#parts.borrow(key, (copy) =>
        key === this.keyOf(name) ? { done: act(copy) } : undefined,
      );
      if (read?.result !== undefined) return read.result.done;
    }
  }

  /** Like `read`, for changes from elsewhere. It does nothing if they are void, and resolves when they are on disk. */
  async write<T>(name: string, origin: Valid, act: (copy: DocumentCopy) => T): Promise<T | undefined> {
    const written = await this.read(name, (copy) =>
      this.wants(name) && origin.through >= this.generationOf(name) ? this.#change(copy, act) : undefined,
    );
    return written?.();
  }

  /** Removes the copies without a deletion. */
  async remove(name: string): Promise<void> {
    await Promise.all(this.#ownKeys(name).map(this.#parts.drop));
  }

  /** Returns a function that resolves with the result of `act`, once the copy is on disk. */
  #change<T>(copy: DocumentCopy, act: (copy: DocumentCopy) => T): () => Promise<T> {
    const { holders } = this.#parts;
    holders.requireRoomFor(copy.name, storedStamp);
    try {
      const result = act(copy);
      return () => copy.saved().then(() => result);
    } finally {
      if (!copy.isEmpty && !holders.holds(copy.name)) holders.announce(copy.name, storedStamp);
    }
  }

  #ownKeys(name: string): string[] {
    const { holders } = this.#parts;
    const own = holders.keysOf(name).filter((key) => holders.holds(key));
    return own.sort((one, other) => generationIn(one) - generationIn(other));
  }

  #validityOf(key: string): number {
    const { store } = this.#parts;
    return validityOf(key, store.notesOf(key) ?? store.notesOfEmpty(key));
  }

  async #settle(name: string, generation: number): Promise<void> {
    const { holders, drop } = this.#parts;
    for (const key of this.#ownKeys(name).filter((one) => generationIn(one) < generation)) {
      if (this.#validityOf(key) < generation) await drop(key);
      else if (!holders.open.has(key)) await this.#move(key, keyOf(name, generation));
    }
  }

  /** Moves a copy that began after a deletion which it had not heard of. The next exchange repeats an unfinished move. */
  async #move(from: string, to: string): Promise<void> {
    const { borrow, holders, store, remove } = this.#parts;
    const moved = (await borrow(from, (copy) => changesOf(copy, Uint8Array.of(0))))?.result;
    if (moved === undefined) return;
    const take = (copy: DocumentCopy): boolean => applyTo(copy, moved.update, new Valid(moved.validThrough));
    const isTaken = await (await borrow(to, (copy) => this.#change(copy, take)))?.result();
    if (isTaken && !holders.open.has(from) && store.notesOf(from)?.digest === moved.digest) await remove(from);
  }
}
