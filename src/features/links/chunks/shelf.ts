/**
 * Keeps the values that have partly arrived on disk, through restarts and any time apart.
 *
 *     v/ID        the note of a value, as JSON. ID is the start of the hash of its owner and its reference
 *     c/ID/HASH   1 for a whole chunk or 0 for the beginning of one, and then its bytes
 *
 * Invariant. A failure of the disk costs only the resumption: no method throws for it, and the file is begun anew.
 */
import * as v from 'valibot';
import { ignoring, whenSettled } from '../../../base/catching.ts';
import { addCount, SetMap } from '../../../base/collections/maps.ts';
import type { ValueReference } from '../../../base/encoding/value-reference.ts';
import { isQuorateError } from '../../../base/errors.ts';
import type { Logger } from '../../../base/reporting/log.ts';
import type { Clock } from '../../../base/runtime/clock.ts';
import type { PartialsFile } from '../../../node/files/partials-file.ts';
import { keyOfValue } from '../../../protocols/store/store.ts';
import { type ChunkStore, type Hash, hashOf, isDamage } from '../../../storage/chunk-store.ts';
import type { Fragment, PartialValue } from './partial-value.ts';
import { type Room, roomWithin, victimAmong } from './shelf-room.ts';

/**
 * How long a link may be up, in total, without its peer sending a partly arrived value again. Then that value leaves the
 * disk. The time for which the link is down does not count.
 * @limit Links
 */
const maxUnwantedMs = 600_000;
/** The pause before a file that has failed is tried again. */
const retryMs = 60_000;
/** What a value and a chunk count as beside their bytes. The first also bounds the number of values. */
const noteBytes = 65_536;
const recordBytes = 256;
const pageSize = 1_000;

/** A peer, and the key that it has proved. */
export interface Owner {
  readonly peer: string;
  readonly id: string;
}

/** A peer is `gone` if it is banned or forgotten. */
export type Presence = 'up' | 'apart' | 'gone';

const noteSchema = v.pipe(
  v.string(),
  v.parseJson(),
  v.object({
    peer: v.string(),
    owner: v.string(),
    key: v.string(),
    bytes: v.number(),
    usedAt: v.number(),
    unwantedMs: v.number(),
  }),
);
type Note = v.InferOutput<typeof noteSchema>;

interface Item extends Note {
  readonly id: string;
  /** The fragments in memory that are on disk too. */
  readonly written: WeakSet<Fragment>;
  /** A transfer has asked for it since the last sweep. */
  isWanted: boolean;
}

export interface ShelfParts {
  readonly file: PartialsFile;
  readonly clock: Clock;
  readonly logger: Pick<Logger, 'warn'>;
}

const idOf = (owner: string, key: string): string => hashOf(Buffer.from(`${owner} ${key}`)).slice(0, 32);

export class Shelf {
  readonly #parts: ShelfParts;
  readonly #items = new Map<string, Item>();
  readonly #byOwner = new SetMap<string, Item>();
  readonly #bytesByPeer = new Map<string, number>();
  #bytes = 0;
  #store: ChunkStore | undefined;
  /** Opening, writing and closing take turns. */
  #busy: Promise<unknown> = Promise.resolve();
  #mustDiscard = false;
  #openAt = Number.NEGATIVE_INFINITY;
  #hasWarned = false;

  constructor(parts: ShelfParts) {
    this.#parts = parts;
  }

  /** Whether there is nothing to sweep, and no file to be tried again. */
  get isEmpty(): boolean {
    return this.#items.size === 0 && this.#store !== undefined;
  }

  /** Resolves when the other methods know what is on disk, or the file has failed. */
  async open(): Promise<void> {
    if (this.#store === undefined) await this.#inTurn(() => undefined);
  }

  async close(): Promise<void> {
    await this.#busy;
    this.#openAt = Number.POSITIVE_INFINITY;
    await this.#release();
    // A store that has failed meanwhile may still be closing.
    await this.#busy;
  }

  /** Returns the keys of an owner's values. */
  keysOf(owner: string): string[] {
    return Array.from(this.#byOwner.get(owner) ?? [], ({ key }) => key);
  }

  holds(owner: string, value: PartialValue): boolean {
    const item = this.#find(owner, value.reference);
    return item !== undefined && value.fragments().every((fragment) => item.written.has(fragment));
  }

  /** Records that a transfer asks for a value. */
  want(owner: string, reference: ValueReference): void {
    const item = this.#find(owner, reference);
    if (item === undefined) return;
    item.isWanted = true;
    item.usedAt = this.#parts.clock.wallNow();
  }

  *fragmentsOf(owner: string, reference: ValueReference): Generator<Fragment, void> {
    const item = this.#find(owner, reference);
    if (item === undefined) return;
    const prefix = `c/${item.id}/`;
    for (const name of this.#use((store) => namesIn(store, prefix)) ?? []) {
      const fragment = this.#read(item, name.slice(prefix.length));
      if (fragment === undefined) continue;
      item.written.add(fragment);
      yield fragment;
    }
  }

  /** Returns a function that looks for a whole chunk in the `most` latest values of an owner. */
  lender(owner: string, most: number): (hash: Hash) => Uint8Array | undefined {
    const latest = [...(this.#byOwner.get(owner) ?? [])].sort((one, other) => other.usedAt - one.usedAt).slice(0, most);
    return (hash) =>
      latest
        .values()
        .map((item) => this.#read(item, hash))
        .find((fragment) => fragment?.[2] === true && hashOf(fragment[1]) === hash)?.[1];
  }

  /** Writes what is new of the values that `take` returns when the disk is ready, as far as there is room. */
  save(take: () => Iterable<readonly [Owner, PartialValue]>): Promise<void> {
    return this.#inTurn((store, room) => {
      for (const [owner, value] of take()) this.#write(store, room, owner, value);
    });
  }

  drop(owner: string, reference: ValueReference): void {
    const item = this.#find(owner, reference);
    if (item === undefined) return;
    this.#use((store) => this.#remove(store, item));
  }

  /** Drops the values that will not be sent again, and any for which the disk no longer has room. */
  sweep(elapsedMs: number, presenceOf: (peer: string) => Presence): Promise<void> {
    return this.#inTurn((store, room) => {
      for (const item of [...this.#items.values()].sort((one, other) => one.usedAt - other.usedAt)) {
        const presence = presenceOf(item.peer);
        const before = item.unwantedMs;
        if (item.isWanted) item.unwantedMs = 0;
        else if (presence === 'up') item.unwantedMs += elapsedMs;
        item.isWanted = false;
        const isOver = presence === 'gone' || item.unwantedMs >= maxUnwantedMs;
        if (isOver || this.#bytes > room.total) this.#remove(store, item);
        else if (item.unwantedMs !== before) putNote(store, item);
      }
    });
  }

  #find(owner: string, reference: ValueReference): Item | undefined {
    return this.#byOwner.has(owner) ? this.#items.get(idOf(owner, keyOfValue(reference))) : undefined;
  }

  #read({ id }: Item, hash: Hash): Fragment | undefined {
    const record = this.#use((store) => store.get(`c/${id}/${hash}`));
    return record && [hash, record.subarray(1), record[0] === 1];
  }

  #write(store: ChunkStore, room: Room, owner: Owner, value: PartialValue): void {
    const key = keyOfValue(value.reference);
    const item =
      this.#find(owner.id, value.reference) ??
      this.#add({ peer: owner.peer, owner: owner.id, key, bytes: 0, usedAt: 0, unwantedMs: 0 });
    const fresh = value.fragments().filter((fragment) => !item.written.has(fragment));
    this.want(owner.id, value.reference);
    let hasChanged = false;
    for (const fragment of fresh) {
      const [hash, bytes, isWhole] = fragment;
      const name = `c/${item.id}/${hash}`;
      const before = store.get(name)?.length ?? -recordBytes;
      const growth = 1 + bytes.length - before + (item.bytes === 0 ? noteBytes : 0);
      if (!this.#makeRoom(store, room, item, growth)) break;
      const record = new Uint8Array(1 + bytes.length);
      record[0] = Number(isWhole);
      record.set(bytes, 1);
      store.put(name, record);
      item.written.add(fragment);
      item.bytes += growth;
      this.#charge(item, growth);
      hasChanged = true;
    }
    if (hasChanged) putNote(store, item);
    else if (item.bytes === 0) this.#forget(item);
  }

  #makeRoom(store: ChunkStore, room: Room, item: Item, growth: number): boolean {
    while (this.#bytes + growth > room.total || (this.#bytesByPeer.get(item.peer) ?? 0) + growth > room.perPeer) {
      const others = [...this.#items.values()].filter((other) => other !== item);
      const victim = victimAmong(others, { ...item, bytes: item.bytes + growth }, room);
      if (victim === undefined) return false;
      this.#remove(store, victim);
    }
    return true;
  }

  #add(note: Note): Item {
    const item = { ...note, id: idOf(note.owner, note.key), written: new WeakSet<Fragment>(), isWanted: false };
    this.#items.set(item.id, item);
    this.#byOwner.add(item.owner, item);
    this.#charge(item, item.bytes);
    return item;
  }

  #remove(store: ChunkStore, item: Item): void {
    this.#forget(item);
    for (const name of [`v/${item.id}`, ...namesIn(store, `c/${item.id}/`)]) store.delete(name);
  }

  #forget(item: Item): void {
    this.#items.delete(item.id);
    this.#byOwner.remove(item.owner, item);
    this.#charge(item, -item.bytes);
  }

  #charge({ peer }: Item, bytes: number): void {
    this.#bytes += bytes;
    addCount(this.#bytesByPeer, peer, bytes);
  }

  /** Runs `work` after all earlier work is on disk, unless the file has failed. Opens the file if that is due. */
  #inTurn(work: (store: ChunkStore, room: Room) => void): Promise<void> {
    const run = async (): Promise<void> => {
      if (this.#store === undefined && this.#parts.clock.now() >= this.#openAt) await this.#load();
      const room = roomWithin((await this.#parts.file.freeBytes()) + this.#bytes);
      this.#use((store) => work(store, room));
      await this.#store?.flush();
    };
    const done = this.#busy.then(run).catch((error: unknown) => this.#fail(error));
    this.#busy = whenSettled(done);
    return done;
  }

  async #load(): Promise<void> {
    const store = await this.#parts.file.open(this.#mustDiscard);
    this.#store = store;
    this.#mustDiscard = false;
    for (const name of namesIn(store, 'v/')) {
      const note = v.safeParse(noteSchema, Buffer.from(store.get(name) ?? []).toString());
      if (!note.success) return this.#giveUp('It has a record that this version cannot read.', true);
      this.#add(note.output);
    }
  }

  #use<T>(work: (store: ChunkStore) => T): T | undefined {
    try {
      return this.#store && work(this.#store);
    } catch (error) {
      return void this.#fail(error);
    }
  }

  /** A full disk may refuse even deletions, so a file that has failed in use is discarded, like a damaged one. */
  #fail(error: unknown): void {
    if (!isQuorateError(error, 'DATA_DIR_UNUSABLE')) throw error;
    this.#giveUp(error.message, this.#store !== undefined || isDamage(error));
  }

  #giveUp(why: string, mustDiscard: boolean): void {
    const { clock, logger } = this.#parts;
    if (!this.#hasWarned) {
      const text = `The file of values that have partly arrived over links has failed. ${why} Those values may be sent anew, and nothing is lost.`;
      logger.warn(text);
    }
    this.#hasWarned = true;
    this.#mustDiscard ||= mustDiscard;
    this.#openAt = Math.max(this.#openAt, clock.now() + retryMs);
    this.#busy = Promise.all([this.#busy, whenSettled(this.#release())]);
  }

  async #release(): Promise<void> {
    const store = this.#store;
    this.#store = undefined;
    for (const item of this.#items.values()) this.#forget(item);
    // The failure of a store has been reported by then.
    await store?.close().catch(ignoring('DATA_DIR_UNUSABLE'));
  }
}

function putNote(store: ChunkStore, { id, peer, owner, key, bytes, usedAt, unwantedMs }: Item): void {
  const note: Note = { peer, owner, key, bytes, usedAt, unwantedMs };
  store.put(`v/${id}`, Buffer.from(JSON.stringify(note)));
}

function namesIn(store: ChunkStore, prefix: string): string[] {
  const names: string[] = [];
  for (;;) {
    const page = store.names(names.at(-1) ?? prefix, pageSize).filter((name) => name.startsWith(prefix));
    names.push(...page);
    if (page.length < pageSize) return names;
  }
}
