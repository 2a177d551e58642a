/**
 * One document that this node holds. It is in memory while it is open here, or while a session needs it. All decisions
 * are made in `#decide`, from the present state, in a microtask after anything has changed.
 */

import { ignoring, whenSettled } from '../../base/catching.ts';
import { isQuorateError, messageOf, stopped } from '../../base/errors.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import type { Fill } from '../../base/reporting/caps.ts';
import { Deadline, firstOf, untilAborted, within } from '../../base/runtime/waiting.ts';
import { documentCap } from '../../crdt/documents/limits.ts';
import type { DocumentCopy } from './copies/document-copy.ts';
import type { DocumentChannel } from './document-channel.ts';
import type { Frame } from './frames.ts';
import type { Handle } from './handle.ts';
import { storedStamp } from './holders.ts';
import { Keeper, type KeeperParts } from './keeper.ts';
import { generationIn, nameIn } from './keys.ts';
import type { Link } from './link.ts';
import type { Permit } from './load-permits.ts';
import { LoadedDocument, type LoadedDocumentParts } from './loaded-document.ts';
import type { Opening } from './parts.ts';
import { Peers, type PeersParts } from './peers.ts';
import type { SyncSession } from './session.ts';
import type { Hosted } from './visitor-room.ts';

/** How long `close` waits for peers to confirm the last changes. The exchange goes on afterwards. */
const closeTimeoutMs = 2_000;
/** What a peer is charged for a load that it causes: about the time that it takes. */
const loadedBytesPerMs = 20_000;

export interface RoomParts extends LoadedDocumentParts, PeersParts, KeeperParts {
  /** A durable document was closed with nothing in it, or with changes that the validators may lack. */
  readonly onEmpty: (key: string) => void;
  readonly onAhead: (key: string, problem: string | undefined) => void;
  /** Nothing uses the room now. Returns true if it was given up. */
  readonly onIdle: (key: string) => boolean;
  readonly nameOf: (node: NodeId) => string;
  /** Resolves with the holders that other nodes know of, and this node does not yet. Never rejects. */
  readonly search: (name: string) => Promise<readonly NodeId[]>;
}

export class Room {
  readonly #key: string;
  readonly #parts: RoomParts;
  readonly #peers: Peers;
  /** Called after each decision. */
  readonly #watchers = new Set<() => void>();
  #loaded: LoadedDocument | undefined;
  #loading: Promise<LoadedDocument> | undefined;
  #unloading: Promise<void> | undefined;
  /** Set while a durable document is open. */
  #keeper: Keeper | undefined;
  /** Up to this position, the validators had all that was written here when the document was last closed. */
  #handedIn: number | undefined;
  #loadProblem: string | undefined;
  /** Lets the document be in memory while it is closed. */
  #permit: Permit | undefined;
  /** The handles, and the calls of `open` that have none yet. */
  #users = 0;
  /** The exchanges that use the copy. Unlike a user, they show to no other node. */
  #borrowers = 0;
  #stamp = storedStamp;
  #search: Promise<void> | undefined;
  #isSynced = false;
  #isReconcileDue = false;
  #hasEnded = false;

  constructor(key: string, parts: RoomParts) {
    this.#key = key;
    this.#parts = parts;
    this.#peers = new Peers(key, parts, this.reconcile);
  }

  get isOpen(): boolean {
    return this.#users > 0;
  }

  /** A document that is not loaded does not grow, and counts as empty. */
  get fill(): Fill {
    return { ...documentCap, of: nameIn(this.#key), used: this.#loaded?.copy.bytes ?? 0 };
  }

  /** Why the document cannot be saved or shared. */
  get problem(): string | undefined {
    for (const { refusal } of this.#loaded?.handles ?? []) if (refusal !== undefined) return refusal.message;
    const { nameOf } = this.#parts;
    const apart = this.isOpen ? this.#peers.cutOffFrom() : undefined;
    if (apart !== undefined) {
      return `Document '${nameIn(this.#key)}' is not shared with ${nameOf(apart)}, which is alive but cannot be reached from here, also not through a relay. Check the network between the two.`;
    }
    return this.#loadProblem ?? this.#keeper?.problem ?? this.#peers.backoffs.error(nameIn(this.#key), nameOf)?.message;
  }

  get awarenessProblem(): string | undefined {
    return [...(this.#loaded?.handles ?? [])].find(({ stateProblem }) => stateProblem !== undefined)?.stateProblem;
  }

  readonly reconcile = (): void => {
    if (this.#isReconcileDue) return;
    this.#isReconcileDue = true;
    queueMicrotask(() => {
      this.#isReconcileDue = false;
      try {
        if (!this.#hasEnded) this.#decide();
      } catch (error) {
        this.#parts.onError(error, `document '${nameIn(this.#key)}'`);
      }
      for (const watcher of [...this.#watchers]) watcher();
    });
  };

  /** Holds for as long as a handle is open. */
  forVisitors(): Pick<Hosted, 'loaded' | 'generation' | 'host' | 'keeper'> {
    const host = { owner: this.#parts.holders.self, stamp: this.#stamp };
    return { loaded: this.#loaded as LoadedDocument, generation: generationIn(this.#key), host, keeper: this.#keeper };
  }

  /** Loads the copy while `act` runs. Resolves with undefined if the room has ended meanwhile. */
  async borrow<T>(act: (copy: DocumentCopy) => T): Promise<{ result: T } | undefined> {
    this.#borrowers += 1;
    try {
      const { copy } = await this.#load();
      if (this.#hasEnded) return undefined;
      const onUpdate = copy.doc.on('update', () => {
        this.#handedIn = undefined;
      });
      try {
        return { result: act(copy) };
      } finally {
        copy.doc.off('update', onUpdate);
      }
    } finally {
      this.#borrowers -= 1;
      this.reconcile();
    }
  }

  /** Has the validators keep a document that is open. */
  makeDurable(): void {
    if (this.isOpen) this.#keep(this.#loaded as LoadedDocument);
  }

  /** A peer has joined. */
  serve(link: Link, wire: DocumentChannel, join: Frame): void {
    this.#peers.add(link, wire).session.take(join);
    this.reconcile();
  }

  async open({ waitMs, signal, durable }: Omit<Opening, 'name'>, isDurable: boolean): Promise<Handle> {
    if (this.#users === 0) this.#announce();
    this.#users += 1;
    try {
      const loaded = await untilAborted(this.#load(), signal);
      const reading = isDurable ? this.#keep(loaded).sync(durable) : Promise.resolve();
      const read = durable ? reading : within(this.#parts.clock, waitMs, reading);
      await Promise.all([untilAborted(read, signal), this.#catchUp(waitMs, signal)]);
      if (this.#hasEnded) throw stopped();
      if (this.#keeper?.coldError !== undefined && this.#isEmpty) throw this.#keeper.coldError;
      const handle = loaded.attach(this.#stamp);
      handle.setSynced(this.#showsSynced);
      return handle;
    } catch (error) {
      this.#release();
      throw error;
    }
  }

  /** Resolves when the handle's changes are on disk. `isRequired` is as in `Keeper.sync`. */
  async saved(handle: Handle, isRequired: boolean): Promise<void> {
    handle.flush(true);
    const { refusal } = handle;
    await Promise.all([this.#loaded?.copy.saved(), this.#keeper?.send(isRequired)]);
    if (refusal !== undefined) throw refusal;
  }

  async synced(handle: Handle, isRequired: boolean, over: AbortSignal): Promise<void> {
    const { nameOf } = this.#parts;
    handle.flush(true);
    if (this.#keeper !== undefined) await untilAborted(this.#keeper.sync(isRequired), over);
    const isConfirmed = this.#confirm();
    await this.#until(() => isConfirmed() && (this.#isSynced || !this.isOpen), over);
    const refusal = handle.refusal ?? this.#keeper?.coldError ?? this.#peers.backoffs.error(nameIn(this.#key), nameOf);
    if (refusal !== undefined) throw refusal;
  }

  /** Takes the last changes of a handle whose `Y.Doc` was destroyed. Rejects as `saved` does. */
  async close(handle: Handle, isRequired: boolean): Promise<void> {
    const loaded = this.#loaded as LoadedDocument;
    handle.end();
    loaded.handles.delete(handle);
    const sending = this.#keeper?.send(isRequired);
    const saving = Promise.all([loaded.copy.saved(), sending]);
    if (sending !== undefined) await whenSettled(saving);
    const isConfirmed = this.#confirm();
    this.#release();
    using closing = new Deadline(this.#parts.clock, closeTimeoutMs);
    // The changes are safe on this node, and reach a slow peer later.
    const confirmed = this.#until(isConfirmed, closing.signal).catch(ignoring('STOPPED', () => closing.signal.aborted));
    await Promise.all([whenSettled(saving), confirmed]);
    await saving;
    if (handle.refusal !== undefined) throw handle.refusal;
  }

  /** Makes sure that the validators, whose last position is given, have all that was written here. */
  async handIn(last: number): Promise<void> {
    if (this.isOpen) {
      const keeper = this.#loaded && this.#keep(this.#loaded);
      if (keeper?.position !== last) await keeper?.sync(false);
      return;
    }
    this.#handedIn ??= this.#parts.store.notesOf(this.#key)?.position;
    // A lower position is that of a restored backup.
    if (this.#hasEnded || (this.#handedIn !== undefined && this.#handedIn <= last)) return;
    await this.exchange();
  }

  /** Exchanges all changes of a closed copy with the validators. */
  async exchange(): Promise<void> {
    await this.close(await this.open({ waitMs: 0, durable: true }, true), true);
  }

  /** Sends the changes of all handles to the validators. */
  async drain(): Promise<void> {
    for (const handle of this.#loaded?.handles ?? []) handle.flush();
    await this.#keeper?.send(false);
  }

  /** Ends all sessions, and takes the document out of memory. Its handles must be closed in this tick. */
  async end(reason: 'done' | 'not held'): Promise<void> {
    this.#hasEnded = true;
    this.#keeper?.stop();
    this.#keeper = undefined;
    for (const session of this.#peers.sessions()) session.leave(reason);
    this.#peers.stop();
    this.reconcile();
    await whenSettled(this.#loading); // Whoever began it reports a failure.
    this.#unload();
    await this.#unloading;
  }

  /** An empty copy says nothing until the validators have answered. */
  get #showsSynced(): boolean {
    return this.#isSynced && !(this.#keeper?.hasRead === false && this.#isEmpty);
  }

  get #isEmpty(): boolean {
    return this.#loaded?.copy.isEmpty === true;
  }

  #keep({ copy }: LoadedDocument): Keeper {
    if (this.#hasEnded) throw stopped();
    this.#keeper ??= new Keeper(this.#key, copy, this.#parts, this.reconcile);
    return this.#keeper;
  }

  #announce(): void {
    const { holders, rng, search } = this.#parts;
    const stamp = 1 + rng.below(2 ** 32 - 1);
    holders.announce(this.#key, stamp);
    this.#stamp = stamp;
    this.#isSynced = false;
    this.#peers.onOpened();
    const searching = search(this.#key).then((found) => {
      if (this.#search !== searching) return;
      this.#search = undefined;
      this.#peers.fetch(found);
      this.reconcile();
    });
    this.#search = searching;
  }

  #release(): void {
    this.#users -= 1;
    this.reconcile();
    if (this.#users > 0 || this.#hasEnded) return;
    this.#parts.holders.announce(this.#key, storedStamp);
    const keeper = this.#keeper;
    this.#keeper = undefined;
    this.#handedIn = keeper?.position;
    keeper?.stop();
    if (keeper !== undefined && this.#isEmpty) this.#parts.onEmpty(this.#key);
    else if (keeper !== undefined && this.#handedIn === undefined) this.#parts.onAhead(this.#key, keeper.problem);
  }

  /** Waits until the document has caught up, or no peer has sent anything for `waitMs`. */
  async #catchUp(waitMs: number, signal: AbortSignal | undefined): Promise<void> {
    const { clock } = this.#parts;
    const over = new AbortController();
    const caughtUp = this.#until(() => this.#isSynced, firstOf(over.signal, signal)).then(() => true);
    try {
      let leftMs = waitMs;
      while ((await within(clock, leftMs, caughtUp)) !== true) {
        leftMs = this.#peers.heardAt + waitMs - clock.now();
        if (leftMs <= 0) break;
      }
    } finally {
      over.abort();
    }
  }

  /** Returns a check of whether a round trip has passed on each session. It begins them, also on later sessions. */
  #confirm(): () => boolean {
    const trips = new WeakMap<SyncSession, number>();
    const isConfirmed = (session: SyncSession): boolean => {
      const trip = trips.get(session) ?? session.confirm();
      trips.set(session, trip);
      return session.isConfirmed(trip);
    };
    return () => this.#peers.sessions().filter((session) => !isConfirmed(session)).length === 0;
  }

  async #until(isSo: () => boolean, signal: AbortSignal): Promise<void> {
    const { promise, resolve, reject } = Promise.withResolvers<void>();
    const watcher = (): void => {
      if (this.#hasEnded) reject(stopped());
      else if (isSo()) resolve();
    };
    this.#watchers.add(watcher);
    this.reconcile();
    try {
      await untilAborted(promise, signal);
    } finally {
      this.#watchers.delete(watcher);
    }
  }

  #decide(): void {
    const loaded = this.#loaded;
    loaded?.onHolders();
    if (this.isOpen) {
      this.#dropTicket();
      if (loaded === undefined) return;
      this.#isSynced = this.#peers.keepLinked(loaded) && this.#search === undefined;
      for (const handle of [...loaded.handles]) handle.setSynced(this.#showsSynced);
      return;
    }
    const delivery = this.#peers.deliveryLink();
    const link = delivery ?? this.#peers.anyLink;
    if (link === undefined) {
      if (this.#borrowers > 0) return;
      this.#unload();
      void this.#reportIdle();
    } else if (loaded !== undefined) this.#peers.finish(loaded, delivery);
    else {
      this.#permit ??= (link === delivery ? link.visiting : link.serving).request(this.reconcile);
      if (this.#permit.isGranted && this.#loading === undefined) void this.#loadFor(link, link === delivery);
    }
  }

  async #reportIdle(): Promise<void> {
    await this.#unloading;
    const isUsed = this.#users + this.#borrowers + this.#watchers.size > 0 || this.#peers.anyLink !== undefined;
    if (this.#hasEnded || isUsed || this.#loading !== undefined || this.problem !== undefined) return;
    if (this.#parts.onIdle(this.#key)) await this.end('done');
  }

  async #loadFor(link: Link, isOutbound: boolean): Promise<void> {
    try {
      const { copy } = await this.#load();
      if (!isOutbound) link.charge(copy.bytes / loadedBytesPerMs);
    } catch (error) {
      if (isQuorateError(error, 'STOPPED')) return;
      this.#parts.logger.error(this.#loadProblem ?? messageOf(error), { name: this.#key });
      if (isOutbound) this.#peers.backoffs.add(link.peer, 'unreadable', 'us', this.#parts.clock.now());
    }
  }

  #load(): Promise<LoadedDocument> {
    this.#loading ??= LoadedDocument.load(this.#key, this.#parts, this.#peers)
      .then(
        (loaded) => {
          this.#loadProblem = undefined;
          this.#loaded = loaded;
          return loaded;
        },
        (error) => {
          this.#loading = undefined;
          this.#loadProblem = `Document '${nameIn(this.#key)}' cannot be loaded: ${messageOf(error)}`;
          for (const session of this.#peers.sessions()) session.leave('unreadable');
          throw error;
        },
      )
      .finally(this.reconcile);
    return this.#loading;
  }

  #unload(): void {
    this.#dropTicket();
    const loaded = this.#loaded;
    if (loaded === undefined) return;
    this.#loaded = undefined;
    this.#loading = undefined;
    // The store writes the changes when it can, and health reports its problem until then.
    this.#unloading = whenSettled(loaded.unload());
  }

  #dropTicket(): void {
    this.#permit?.release();
    this.#permit = undefined;
  }
}
