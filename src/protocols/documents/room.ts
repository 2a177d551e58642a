/**
 * One document that this node holds. It is in memory while it is open here, or while a session needs it. All decisions
 * are made in `#decide`, from the present state, in a microtask after anything has changed.
 */
import { ignoring, whenSettled } from '../../base/catching.ts';
import { isQuorateError, messageOf, QuorateError, stopped } from '../../base/errors.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import { Deadline, firstOf, untilAborted, within } from '../../base/runtime/waiting.ts';
import type { DocumentChannel } from './document-channel.ts';
import type { Frame } from './frames.ts';
import type { Handle } from './handle.ts';
import { storedStamp } from './holders.ts';
import type { Link } from './link.ts';
import type { Permit } from './load-permits.ts';
import { LoadedDocument, type LoadedDocumentParts } from './loaded-document.ts';
import { Peers, type PeersParts } from './peers.ts';
import type { Session } from './session.ts';

/** How long `close` waits for peers to confirm the last changes. The exchange goes on afterwards. */
const closeTimeoutMs = 2_000;
/** What a peer is charged for a load that it causes: about the time that it takes. */
const loadedBytesPerMs = 20_000;

export interface RoomParts extends LoadedDocumentParts, PeersParts {
  readonly nameOf: (node: NodeId) => string;
  /** Resolves with the holders that other nodes know of, and this node does not yet. Never rejects. */
  readonly search: (name: string) => Promise<readonly NodeId[]>;
}

export class Room {
  readonly #name: string;
  readonly #parts: RoomParts;
  readonly #peers: Peers;
  /** Called after each decision. */
  readonly #watchers = new Set<() => void>();
  #loaded: LoadedDocument | undefined;
  #loading: Promise<LoadedDocument> | undefined;
  #unloading: Promise<void> | undefined;
  #loadProblem: string | undefined;
  /** Lets the document be in memory while it is closed. */
  #permit: Permit | undefined;
  /** The handles, and the calls of `open` that have none yet. */
  #users = 0;
  #stamp = storedStamp;
  #search: Promise<void> | undefined;
  #isSynced = false;
  #isReconcileDue = false;
  #hasEnded = false;

  constructor(name: string, parts: RoomParts) {
    this.#name = name;
    this.#parts = parts;
    this.#peers = new Peers(name, parts, this.reconcile);
  }

  get isOpen(): boolean {
    return this.#users > 0;
  }

  /** Why the document cannot be saved or shared. */
  get problem(): string | undefined {
    for (const { refusal } of this.#loaded?.handles ?? []) if (refusal !== undefined) return refusal.message;
    const { nameOf } = this.#parts;
    const apart = this.isOpen ? this.#peers.cutOffFrom() : undefined;
    if (apart !== undefined) {
      return `Document '${this.#name}' is not shared with ${nameOf(apart)}, which is alive but cannot be reached from here, also not through a relay. Check the network between the two.`;
    }
    return this.#loadProblem ?? this.#peers.backoffs.error(this.#name, nameOf)?.message;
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
        this.#parts.onError(error, `document '${this.#name}'`);
      }
      for (const watcher of [...this.#watchers]) watcher();
    });
  };

  /** A peer has joined. */
  serve(link: Link, wire: DocumentChannel, join: Frame): void {
    this.#peers.add(link, wire).session.take(join);
    this.reconcile();
  }

  async open(waitMs: number, signal: AbortSignal | undefined): Promise<Handle> {
    if (this.#users === 0) this.#announce();
    this.#users += 1;
    try {
      const loaded = await untilAborted(this.#load(), signal);
      await this.#catchUp(waitMs, signal);
      if (this.#hasEnded) throw stopped();
      const handle = loaded.attach(this.#stamp);
      handle.setSynced(this.#isSynced);
      return handle;
    } catch (error) {
      this.#release();
      throw error;
    }
  }

  /** Resolves when the handle's changes are on disk. */
  async saved(handle: Handle): Promise<void> {
    handle.flush(true);
    const { refusal } = handle;
    await this.#loaded?.copy.saved();
    if (refusal !== undefined) throw refusal;
  }

  async synced(handle: Handle, timeoutMs: number, signal: AbortSignal | undefined): Promise<void> {
    const { clock, nameOf } = this.#parts;
    const text = `Document '${this.#name}' has not caught up with its holders in ${timeoutMs} ms. It keeps trying.`;
    using deadline = new Deadline(clock, timeoutMs, () => new QuorateError('TIMED_OUT', text, { afterMs: timeoutMs }));
    handle.flush(true);
    const isConfirmed = this.#confirm();
    await this.#until(() => isConfirmed() && (this.#isSynced || !this.isOpen), firstOf(deadline.signal, signal));
    const refusal = handle.refusal ?? this.#peers.backoffs.error(this.#name, nameOf);
    if (refusal !== undefined) throw refusal;
  }

  /** Takes the last changes of a handle whose `Y.Doc` was destroyed. Rejects as `saved` does. */
  async close(handle: Handle): Promise<void> {
    const loaded = this.#loaded as LoadedDocument;
    handle.end();
    loaded.handles.delete(handle);
    const saving = loaded.copy.saved();
    const isConfirmed = this.#confirm();
    this.#release();
    using closing = new Deadline(this.#parts.clock, closeTimeoutMs);
    // The changes are safe on this node, and reach a slow peer later.
    const confirmed = this.#until(isConfirmed, closing.signal).catch(ignoring('STOPPED', () => closing.signal.aborted));
    await Promise.all([whenSettled(saving), confirmed]);
    await saving;
    if (handle.refusal !== undefined) throw handle.refusal;
  }

  /** Ends all sessions, and takes the document out of memory. It has no handles. */
  async end(reason: 'done' | 'not held'): Promise<void> {
    this.#hasEnded = true;
    for (const session of this.#peers.sessions()) session.leave(reason);
    this.#peers.stop();
    this.reconcile();
    await whenSettled(this.#loading); // Whoever began it reports a failure.
    this.#unload();
    await this.#unloading;
  }

  #announce(): void {
    const { holders, rng, search } = this.#parts;
    const stamp = 1 + rng.below(2 ** 32 - 1);
    holders.announce(this.#name, stamp);
    this.#stamp = stamp;
    this.#isSynced = false;
    this.#peers.onOpened();
    const searching = search(this.#name).then((found) => {
      if (this.#search !== searching) return;
      this.#search = undefined;
      this.#peers.fetch(found);
      this.reconcile();
    });
    this.#search = searching;
  }

  #release(): void {
    this.#users -= 1;
    if (this.#users === 0 && !this.#hasEnded) this.#parts.holders.announce(this.#name, storedStamp);
    this.reconcile();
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
    const trips = new WeakMap<Session, number>();
    const isConfirmed = (session: Session): boolean => {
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
      for (const handle of [...loaded.handles]) handle.setSynced(this.#isSynced);
      return;
    }
    const delivery = this.#peers.deliveryLink();
    const link = delivery ?? this.#peers.anyLink;
    if (link === undefined) this.#unload();
    else if (loaded !== undefined) this.#peers.finish(loaded, delivery);
    else {
      this.#permit ??= (link === delivery ? link.visiting : link.serving).request(this.reconcile);
      if (this.#permit.isGranted && this.#loading === undefined) void this.#loadFor(link, link === delivery);
    }
  }

  async #loadFor(link: Link, isOutbound: boolean): Promise<void> {
    try {
      const { copy } = await this.#load();
      if (!isOutbound) link.charge(copy.bytes / loadedBytesPerMs);
    } catch (error) {
      if (isQuorateError(error, 'STOPPED')) return;
      this.#parts.logger.error(this.#loadProblem ?? messageOf(error), { name: this.#name });
      if (isOutbound) this.#peers.backoffs.add(link.peer, 'unreadable', 'us', this.#parts.clock.now());
    }
  }

  #load(): Promise<LoadedDocument> {
    this.#loading ??= LoadedDocument.load(this.#name, this.#parts, this.#peers)
      .then(
        (loaded) => {
          this.#loadProblem = undefined;
          this.#loaded = loaded;
          return loaded;
        },
        (error) => {
          this.#loading = undefined;
          this.#loadProblem = `Document '${this.#name}' cannot be loaded: ${messageOf(error)}`;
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
