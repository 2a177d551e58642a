/** The part of `mesh.documents` that loads on first use: the rooms of documents, and the links to peers. */
import { messageOf, QuorateError, stopped } from '../../base/errors.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import { within } from '../../base/runtime/waiting.ts';
import type { Channel } from '../../p2p/network.ts';
import { DocumentStore } from './copies/document-store.ts';
import type { DocumentChannel } from './document-channel.ts';
import type { DocumentSyncOptions, SharedDocument } from './documents.ts';
import { encodeFrame, type Frame } from './frames.ts';
import type { Handle } from './handle.ts';
import type { Holders } from './holders.ts';
import { maxNamedHolders } from './limits.ts';
import { Link } from './link.ts';
import { around } from './neighbours.ts';
import { checkSync, type DocumentsParts, type Member } from './parts.ts';
import { Room, type RoomParts } from './room.ts';

/** The connected peers that are asked for holders, and how long their answers are awaited, in milliseconds. */
const maxAsked = 12;
const askMs = 1_000;

export class Provider {
  readonly store: DocumentStore;
  readonly #parts: DocumentsParts;
  readonly #holders: Holders;
  readonly #roomParts: RoomParts;
  readonly #rooms = new Map<string, Room>();
  readonly #links = new Map<NodeId, Link>();
  readonly #open = new Set<SharedDocument>();
  /** The work that `stop` waits for: documents that are closing, and copies that are being deleted. */
  readonly #closing = new Set<Promise<unknown>>();
  readonly #forgetting = new Map<string, Promise<unknown>>();
  readonly #unsubscribe: (() => void) | undefined;
  #isStopping = false;

  constructor(parts: DocumentsParts, holders: Holders) {
    const { clock, rng, logger, onError, entries, member } = parts;
    this.#parts = parts;
    this.#holders = holders;
    this.store =
      member?.store ??
      new DocumentStore({
        open: undefined,
        clock,
        log: (level, message, data) => logger[level](message, data),
        onError: (error) => onError(error, 'documents'),
      });
    this.#roomParts = {
      ...{ store: this.store, holders, clock, rng, logger, onError },
      nameOf: (node) => entries.nameOf(node),
      search: (name) => this.#search(name),
      linkTo: (peer) => this.#linkTo(peer),
      isDown: (peer) => this.#links.get(peer)?.isDown === true,
      isConnected: (peer) => member?.network.isConnected(peer) === true,
      onMisbehaviour: (peer, reason) => member?.onMisbehaviour(peer, reason),
    };
    this.#unsubscribe = member?.network.on('peer:connected', ({ peer }) => this.#links.get(peer)?.onConnected());
  }

  async open(name: string, waitMs: number, signal: AbortSignal | undefined): Promise<SharedDocument> {
    while (this.#forgetting.has(name)) await this.#forgetting.get(name);
    if (this.#isStopping) throw stopped();
    const room = this.#roomOf(name);
    try {
      const document = this.#asSharedDocument(name, room, await room.open(waitMs, signal));
      if (!this.#isStopping) return document;
      await document.close();
      throw stopped();
    } finally {
      if (this.#holders.stampOf(name) === undefined) this.#rooms.delete(name);
    }
  }

  async forget(name: string): Promise<boolean> {
    while (this.#forgetting.has(name)) await this.#forgetting.get(name);
    const room = this.#rooms.get(name);
    if (room?.isOpen === true) {
      throw new QuorateError('CONFLICT', `Document '${name}' is open on this node. Close it first.`, { name });
    }
    const wasHeld = this.#holders.stampOf(name) !== undefined;
    this.#holders.withdraw(name);
    this.#rooms.delete(name);
    const removing = Promise.resolve(room?.end('not held')).then(() => this.store.remove(name));
    this.#forgetting.set(
      name,
      Promise.allSettled([removing]).then(() => this.#forgetting.delete(name)),
    );
    return (await removing) || wasHeld;
  }

  /** The holders of a document that this node holds have changed. */
  onHoldersChange(name: string): void {
    if (this.#holders.stampOf(name) !== undefined && !this.#isStopping) this.#roomOf(name).reconcile();
  }

  accept(channel: Channel): void {
    this.#linkTo(channel.peer).accept(channel);
  }

  *problems(): Iterable<string> {
    for (const { problem } of this.#rooms.values()) if (problem !== undefined) yield problem;
  }

  *awarenessProblems(): Iterable<string> {
    for (const { awarenessProblem } of this.#rooms.values()) if (awarenessProblem !== undefined) yield awarenessProblem;
  }

  /** The peers with which a document is being shared. */
  peers(): NodeId[] {
    return [...this.#links.values()].filter(({ sessions }) => sessions.size > 0).map(({ peer }) => peer);
  }

  async stop(): Promise<void> {
    this.#isStopping = true;
    for (const document of [...this.#open]) document.destroy();
    await Promise.all([...this.#closing, ...this.#forgetting.values()]);
    this.#unsubscribe?.();
    await Promise.all([...this.#rooms.values()].map((room) => room.end('done')));
    // A peer that does not read must not hold up the stop. The network ends such a channel.
    await within(this.#parts.clock, askMs, Promise.all([...this.#links.values()].map((link) => link.stop())));
  }

  /** Adds the members of `SharedDocument` to the handle's `Y.Doc`. */
  #asSharedDocument(name: string, room: Room, handle: Handle): SharedDocument {
    const { doc, awareness } = handle;
    let closing: Promise<void> | undefined;
    let isAwaited = false;
    const close = (): Promise<void> => {
      isAwaited = true;
      if (closing === undefined) doc.destroy();
      return closing as Promise<void>;
    };
    const checkNotClosed = (): void => {
      if (closing === undefined) return;
      throw new QuorateError('STOPPED', `Document '${name}' is closed, and later edits are not kept. Open it again.`);
    };
    const document: SharedDocument = Object.assign(doc, {
      name,
      awareness,
      async saved() {
        checkNotClosed();
        await room.saved(handle);
      },
      async synced(options?: DocumentSyncOptions) {
        const { timeoutMs, signal } = checkSync(options);
        checkNotClosed();
        await room.synced(handle, timeoutMs, signal);
      },
      close,
      [Symbol.asyncDispose]: close,
    });
    this.#open.add(document);
    doc.on('destroy', () => {
      if (!this.#open.delete(document)) return;
      closing = room.close(handle);
      const closed = closing
        .catch((error) => isAwaited || this.#parts.logger.error(messageOf(error), { name }))
        .finally(() => this.#closing.delete(closed));
      this.#closing.add(closed);
    });
    return document;
  }

  #roomOf(name: string): Room {
    const room = this.#rooms.get(name) ?? new Room(name, this.#roomParts);
    this.#rooms.set(name, room);
    return room;
  }

  #linkTo(peer: NodeId): Link {
    const { clock, rng, onError, member } = this.#parts;
    const { open, onMisbehaviour } = member as Member; // Only a member has peers.
    const link =
      this.#links.get(peer) ??
      new Link(peer, {
        ...{ self: this.#holders.self, clock, rng, open, onMisbehaviour, onError },
        onFrame: (from, wire, frame) => this.#take(from, wire, frame),
        onIdle: () => this.#links.delete(peer),
      });
    this.#links.set(peer, link);
    return link;
  }

  /** Takes a frame that belongs to no session. Most of those were on their way when their session ended. */
  #take(link: Link, wire: DocumentChannel, frame: Frame): void {
    const { name, type } = frame;
    const { self } = this.#holders;
    const isHeld = this.#holders.stampOf(name) !== undefined && !this.#isStopping;
    if (type === 'who') {
      const { open, stored } = this.#holders.others(name);
      const others = [open, stored].flatMap((all) =>
        around(
          link.peer,
          all.filter((node) => node !== link.peer),
        ),
      );
      const nodes = [...(isHeld ? [self] : []), ...others].slice(0, maxNamedHolders);
      wire.send(encodeFrame(name, { type: 'holders', nodes }));
    } else if (type === 'join' && isHeld) this.#roomOf(name).serve(link, wire, frame);
    else if (type === 'join' || type === 'step1') {
      wire.send(encodeFrame(name, { type: 'leave', reason: isHeld ? 'done' : 'not held' }));
    }
  }

  /** Asks the connected peers for holders. An entry that was written a moment ago may not have arrived here yet. */
  async #search(name: string): Promise<readonly NodeId[]> {
    const { member, clock, entries } = this.#parts;
    if (member === undefined) return [];
    const { network } = member;
    const isKnown = (node: NodeId): boolean => node === network.self || this.#holders.stampOf(name, node) !== undefined;
    const before = this.#holders.others(name);
    await member.joined();
    if (this.#isStopping) return [];
    const named: NodeId[] = [];
    const asked = around(
      network.self,
      network.peers().filter((peer) => !isKnown(peer)),
    ).slice(0, maxAsked);
    const answers = asked.map(async (peer) => named.push(...(await this.#linkTo(peer).who(name))));
    await within(clock, askMs, Promise.all(answers));
    const isThere = (node: NodeId): boolean => network.isConnected(node) || entries.livenessOf(node) === 'live';
    const stored = this.#holders.others(name).stored.filter((node) => !before.stored.includes(node));
    return [...new Set([...named.filter((node) => !isKnown(node) && isThere(node)), ...stored])];
  }
}
