/**
 * The documents that this node keeps. The changes of all of them are written together, a moment after they were made.
 * When a write fails, the documents in memory are the truth: they are written whole once the disk works again.
 */

import type * as Y from 'yjs';
import { whenSettled } from '../../../base/catching.ts';
import { keepNewest } from '../../../base/collections/maps.ts';
import { messageOf, QuorateError } from '../../../base/errors.ts';
import { Alarm } from '../../../base/runtime/alarm.ts';
import { backoffDelay } from '../../../base/runtime/backoff.ts';
import type { Clock } from '../../../base/runtime/clock.ts';
import { within } from '../../../base/runtime/waiting.ts';
import { GuardedDocument } from '../../../crdt/documents/guarded-document.ts';
import { defaultMaxBytes } from '../../../crdt/documents/limits.ts';
import { type ChunkStore, isDamage, MemoryChunkStore } from '../../../storage/chunk-store.ts';
import {
  isUnmarked,
  listDocuments,
  type OpenDocuments,
  readDocument,
  removeDocument,
  type StoredDocument,
} from '../../../storage/document-records.ts';
import { generationIn } from '../keys.ts';
import { type Change, type CopyStore, DocumentCopy } from './document-copy.ts';
import { DurableCopies } from './durable-copies.ts';
import {
  type CrewNotes,
  forgetVersions,
  idOf,
  type Kept,
  type Notes,
  readCrewNotes,
  readGenerations,
  readKept,
  readNotes,
  writeCrewNotes,
  writeGeneration,
  writeKept,
  writeNotes,
} from './notes.ts';

export interface DocumentStoreParts {
  /** Default: a store in memory. */
  readonly open?: OpenDocuments | undefined;
  readonly clock: Clock;
  readonly maxBytes?: number | undefined;
  readonly log: (level: 'info' | 'warn' | 'error', message: string, data: Readonly<Record<string, unknown>>) => void;
  /** Gets what the application's observers and listeners throw. */
  readonly onError: (error: unknown) => void;
}

/** How long changes are collected for one write, unless somebody waits for it. */
const writeAfterMs = 100;
/** The pause after a failed write doubles within these bounds, because each attempt encodes whole documents. */
const retryMs = { first: 1_000, most: 8_000 };
/** Callers wait no longer for the disk. The work goes on. */
const hungMs = 10_000;
const hung = `the disk has not answered for ${hungMs / 1000} s`;
/** The deletions that a node remembers without a copy. The validators or the hub know the rest. */
const maxRemembered = 10_000;

export class DocumentStore {
  /** The copies that may be older than the rule that agents own documents. `list` finds them. */
  readonly unmarked = new Set<string>();
  /** `list` finds those of earlier processes. */
  readonly durable = new DurableCopies();
  /** Hears of each change of a copy. */
  onUpdate: (change: Change) => void = () => undefined;
  /** Returns the `validThrough` of a copy that begins now. */
  validityOfNew: (name: string) => number | undefined = () => undefined;
  readonly #parts: DocumentStoreParts;
  /** Those of the stored copies. `list` reads them. */
  readonly #notes = new Map<string, Notes>();
  /** The generations of deleted names. The keys are hashes, because a name may be that of an erased user. */
  readonly #generations = new Map<string, number>();
  readonly #openStore: OpenDocuments;
  readonly #alarm: Alarm;
  /** Undefined while the document loads. */
  readonly #open = new Map<string, DocumentCopy | undefined>();
  /** The copies, open or closed, with changes that no write has taken. */
  readonly #unwritten = new Map<string, DocumentCopy>();
  #writing: ReadonlySet<DocumentCopy> = new Set();
  #store: ChunkStore | undefined;
  #isDamaged = false;
  /** The end of the queue of tasks. One uses the store at a time, so a failure belongs to that one. */
  #last: Promise<unknown> = Promise.resolve();
  #busySince: number | undefined;
  /** The write that is queued and has not begun. */
  #nextWrite: Promise<void> | undefined;
  #failure: { readonly why: string; readonly pauseMs: number } | undefined;
  #closing: Promise<void> | undefined;
  #isClosed = false;

  constructor(parts: DocumentStoreParts) {
    const inMemory = new MemoryChunkStore();
    this.#parts = parts;
    this.#openStore = parts.open ?? (async () => inMemory);
    // `problem` and the log report a failure.
    this.#alarm = new Alarm(parts.clock, () => void whenSettled(this.#write()));
  }

  /** Says why changes do not reach the disk, if they do not. */
  get problem(): string | undefined {
    const isHung = this.#busySince !== undefined && this.#parts.clock.now() - this.#busySince >= hungMs;
    return this.#failure?.why ?? (isHung ? hung : undefined);
  }

  /** Returns the names of the documents that are stored or open, in order. */
  async list(): Promise<string[]> {
    this.#checkRunning();
    const list = async (): Promise<string[]> => {
      const stored = await this.#use((store) => {
        const names = listDocuments(store);
        this.#classify(store, names);
        for (const [id, generation] of readGenerations(store))
          this.#generations.set(id, Math.max(generation, this.#generations.get(id) ?? 0));
        return names;
      });
      return [...new Set([...stored, ...this.#unwritten.keys(), ...this.#open.keys()])].sort();
    };
    return this.#unlessHung(this.#enqueue(list));
  }

  /** Loads a document into `doc`, which must be empty. A name has one open copy at a time. */
  async open(name: string, doc: Y.Doc): Promise<DocumentCopy> {
    this.#checkRunning();
    this.#checkClosed(name);
    this.#open.set(name, undefined);
    let isAwaited = true;
    const load = async (): Promise<DocumentCopy | undefined> => {
      const former = this.#unwritten.get(name);
      const stored = former
        ? { ...former.content(), extent: undefined, isDamaged: false, notes: former }
        : await this.#use((store) => ({ ...readDocument(store, name), notes: readNotes(store, name) }));
      this.#checkRunning();
      if (!isAwaited) return undefined;
      const copy = this.#load(name, doc, stored);
      this.#open.set(name, copy);
      this.durable.note(name, copy.position);
      if (stored.extent === undefined && (stored.isDamaged || stored.whole.length > 0)) copy.rewrite();
      return copy;
    };
    try {
      return (await this.#unlessHung(this.#enqueue(load))) as DocumentCopy;
    } catch (error) {
      isAwaited = false;
      this.#open.delete(name);
      throw error;
    }
  }

  /** Returns undefined unless this node has a copy with content. Call `list` once before. */
  notesOf(name: string): Notes | undefined {
    const copy = this.#open.get(name) ?? this.#unwritten.get(name);
    return copy === undefined || copy.isEmpty ? this.#notes.get(name) : copy;
  }

  /** Returns the notes of a copy that is open, and has no content yet. */
  notesOfEmpty(name: string): Notes | undefined {
    return this.#open.get(name);
  }

  /** Notes that the validators have this generation, and that the copy belongs to it. */
  async noteGeneration(name: string, generation: number): Promise<void> {
    const validThrough = generation > generationIn(name) ? generation : undefined;
    const isNoted = (): boolean => (this.#open.get(name) ?? this.notesOf(name))?.validThrough === validThrough;
    const note = (store: ChunkStore): void => {
      const copy = this.#open.get(name) ?? this.#unwritten.get(name);
      const notes = this.#notes.get(name);
      if (copy !== undefined) copy.noteValidity(validThrough);
      else if (notes !== undefined) {
        this.#notes.set(name, { ...notes, validThrough });
        writeNotes(store, name, { ...notes, validThrough });
      }
    };
    this.#checkRunning();
    if (!isNoted()) await this.#unlessHung(this.#enqueue(() => this.#use(note)));
  }

  /** Returns the generation of the last `noteDeletion`, or 0. Call `list` once before. */
  generationOf(name: string): number {
    return this.#generations.size === 0 ? 0 : (this.#generations.get(idOf(name)) ?? 0);
  }

  /** Remembers the generation that a deletion has begun. `generationOf` has it at once. */
  async noteDeletion(name: string, generation: number): Promise<void> {
    this.#checkRunning();
    const id = idOf(name);
    const [oldest = id] = this.#generations.keys();
    keepNewest(this.#generations, id, generation, maxRemembered);
    const note = (store: ChunkStore): void => {
      if (!this.#generations.has(oldest)) writeGeneration(store, oldest, undefined);
      writeGeneration(store, id, this.#generations.get(id));
    };
    await this.#unlessHung(this.#enqueue(() => this.#use(note)));
  }

  async readKept(): Promise<Kept> {
    this.#checkRunning();
    return this.#unlessHung(this.#enqueue(() => this.#use(readKept)));
  }

  async writeKept(kept: Kept): Promise<void> {
    this.#checkRunning();
    await this.#unlessHung(this.#enqueue(() => this.#use((store) => writeKept(store, kept))));
  }

  async readCrewNotes(): Promise<CrewNotes | undefined> {
    this.#checkRunning();
    return this.#unlessHung(this.#enqueue(() => this.#use(readCrewNotes)));
  }

  async writeCrewNotes(notes: CrewNotes | undefined): Promise<void> {
    this.#checkRunning();
    await this.#unlessHung(this.#enqueue(() => this.#use((store) => writeCrewNotes(store, notes))));
  }

  /** Deletes this node's copy of a closed document. Returns whether there was one. */
  async remove(name: string): Promise<boolean> {
    this.#checkRunning();
    this.#checkClosed(name);
    const remove = async (): Promise<boolean> => {
      const wasStored = await this.#use((store) => {
        writeNotes(store, name, {});
        return removeDocument(store, name);
      });
      this.#notes.delete(name);
      this.unmarked.delete(name);
      this.durable.delete(name);
      return this.#unwritten.delete(name) || wasStored;
    };
    return this.#unlessHung(this.#enqueue(remove));
  }

  /** Saves and closes all copies. Logs an error for those that cannot be saved. Idempotent. */
  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  async #close(): Promise<void> {
    this.#alarm.cancel();
    const saving = [...this.#open.values()].map((copy) => copy?.close());
    const closeForGood = (): Promise<void> => {
      this.#isClosed = true;
      return this.#closeStore();
    };
    const end = async (): Promise<void> => {
      await Promise.all(saving.map(whenSettled)); // The next write reports what they could not save.
      await this.#write().finally(() => this.#enqueue(closeForGood));
    };
    try {
      await this.#unlessHung(end());
    } catch (error) {
      const names = [...this.#unwritten.keys(), ...Array.from(this.#writing, ({ name }) => name)];
      const text = `This node stops without having saved the last changes of ${names.length} of its documents. ${messageOf(error)}`;
      this.#parts.log('error', text, { documents: names });
    }
  }

  #classify(store: ChunkStore, names: readonly string[]): void {
    for (const name of names) this.#notes.set(name, readNotes(store, name));
    const copies = names.map((name) => ({ name, position: this.#notes.get(name)?.position }));
    // Positions rise with time, so they stand in for the order of use.
    for (const { name, position } of copies.sort((a, b) => (a.position ?? 0) - (b.position ?? 0))) {
      if (position === undefined) {
        if (isUnmarked(store, name)) this.unmarked.add(name);
      } else if (!this.#unwritten.has(name)) this.durable.note(name, position);
    }
  }

  #load(name: string, doc: Y.Doc, stored: StoredDocument & { readonly notes: Notes }): DocumentCopy {
    const { whole, stranded, extent, isDamaged } = stored;
    const { maxBytes = defaultMaxBytes, onError, log } = this.#parts;
    const guarded = new GuardedDocument(doc, maxBytes, onError);
    try {
      guarded.load(whole, stranded, this);
    } catch (cause) {
      const message = `This node's copy of the document '${name}' cannot be loaded: ${messageOf(cause)}. Remove it, and open it again to get it from other nodes.`;
      throw new QuorateError('DATA_DIR_UNUSABLE', message, { document: name }, { cause });
    }
    if (isDamaged || guarded.stranded.length > 0) {
      const text = `A part of the document '${name}' is lost on this node's disk. That part, and the later changes that build on it, return when a node that has it opens the document.`;
      log('error', text, { document: name });
    }
    const isWhole = !isDamaged && whole.length > 0;
    const validThrough = isDamaged ? stored.notes.validThrough : this.validityOfNew(name);
    const notes = isWhole ? stored.notes : { digest: undefined, position: undefined, validThrough };
    return new DocumentCopy(name, guarded, extent, notes, this.#forCopies);
  }

  readonly #forCopies: CopyStore = {
    onUpdate: (change) => this.onUpdate(change),
    onChange: (copy) => {
      this.#unwritten.set(copy.name, copy);
      this.durable.note(copy.name, copy.position);
      if (this.#closing !== undefined || this.#alarm.at !== Number.POSITIVE_INFINITY) return;
      this.#alarm.set(this.#parts.clock.now() + (this.#failure?.pauseMs ?? writeAfterMs));
    },
    onClose: (copy) => void this.#open.delete(copy.name),
    saved: async (copy) => {
      // An observer may have called this, and Yjs emits the update after the observers.
      await undefined;
      if (this.#unwritten.has(copy.name) || this.#writing.has(copy)) await this.#unlessHung(this.#write());
    },
  };

  #write(): Promise<void> {
    this.#nextWrite ??= this.#enqueue(async () => {
      this.#nextWrite = undefined;
      const copies = new Set<DocumentCopy>();
      this.#writing = copies;
      const write = (store: ChunkStore): void => {
        this.#alarm.cancel();
        for (const copy of this.#unwritten.values()) {
          copies.add(copy);
          this.#notes.set(copy.name, copy.write(store));
        }
        this.#unwritten.clear();
      };
      try {
        if (this.#unwritten.size > 0) await this.#use(write);
        this.#succeeded();
      } catch (error) {
        this.#failed(error);
        throw error;
      } finally {
        this.#writing = new Set();
      }
    });
    return this.#nextWrite;
  }

  #succeeded(): void {
    if (this.#failure !== undefined) this.#parts.log('info', 'Documents reach the disk again.', {});
    this.#failure = undefined;
  }

  #failed(error: unknown): void {
    const why = messageOf(error);
    if (this.#failure === undefined) {
      this.#parts.log('error', `Changes of documents are kept in memory until they can be saved. ${why}`, {});
    }
    const pauseMs = this.#failure === undefined ? retryMs.first : backoffDelay(1, this.#failure.pauseMs, retryMs.most);
    this.#failure = { why, pauseMs };
    if (this.#closing === undefined) this.#alarm.set(this.#parts.clock.now() + pauseMs);
  }

  /** Runs `act` and waits for the disk. A store that has failed stays so, and is opened anew. Damage is repaired. */
  async #use<T>(act: (store: ChunkStore) => T, mayRepair = true): Promise<T> {
    if (this.#isClosed) this.#checkRunning();
    try {
      this.#store ??= await this.#openStore(this.#isDamaged);
      if (this.#isDamaged) {
        this.#isDamaged = false;
        forgetVersions(this.#store);
        for (const [name, notes] of this.#notes)
          this.#notes.set(name, { ...notes, digest: undefined, position: undefined });
        // The repair may have dropped records of any document.
        for (const copy of [...this.#unwritten.values(), ...this.#open.values()]) if (copy?.bytes) copy.rewrite();
      }
      const result = act(this.#store);
      await this.#store.flush();
      return result;
    } catch (error) {
      for (const copy of this.#writing) copy.rewrite();
      this.#isDamaged ||= isDamage(error);
      // biome-ignore lint/plugin/no-swallowed-errors: closing can only fail for the reason that is thrown below.
      await this.#closeStore().catch(() => undefined);
      if (mayRepair && isDamage(error)) return this.#use(act, false);
      throw error;
    }
  }

  async #closeStore(): Promise<void> {
    const store = this.#store;
    this.#store = undefined;
    await store?.close();
  }

  #enqueue<T>(task: () => Promise<T>): Promise<T> {
    const done = this.#last.then(() => {
      this.#busySince = this.#parts.clock.now();
      return task();
    });
    this.#last = whenSettled(
      done.finally(() => {
        this.#busySince = undefined;
      }),
    );
    return done;
  }

  async #unlessHung<T>(work: Promise<T>): Promise<T> {
    const boxed = work.then((value) => ({ value }));
    for (;;) {
      const done = await within(this.#parts.clock, hungMs, boxed);
      if (done !== undefined) return done.value;
      // A long queue of quick tasks is no fault of the disk.
      if (this.#parts.clock.now() - (this.#busySince ?? Number.POSITIVE_INFINITY) < hungMs / 2) continue;
      throw new QuorateError('DATA_DIR_UNUSABLE', `Documents cannot be read or saved: ${hung}. Check the disk.`);
    }
  }

  #checkClosed(name: string): void {
    if (!this.#open.has(name)) return;
    throw new QuorateError('INVALID_ARGUMENT', `The document '${name}' is open. Close it first.`, { document: name });
  }

  #checkRunning(): void {
    if (this.#closing !== undefined) throw new QuorateError('STOPPED', 'This node has stopped, and closed its files.');
  }
}
