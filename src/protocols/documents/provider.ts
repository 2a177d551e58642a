/** The part of `mesh.documents` that loads on first use: the rooms of documents, and the links to peers. */

import { ignoring, reportUnless, whenSettled } from '../../base/catching.ts';
import { keepNewest } from '../../base/collections/maps.ts';
import { messageOf, QuorateError, stopped } from '../../base/errors.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import type { Fill } from '../../base/reporting/caps.ts';
import { untilAborted, within } from '../../base/runtime/waiting.ts';
import { CounterWriter } from '../../crdt/documents/counters/writer.ts';
import type { Channel } from '../../p2p/network.ts';
import type { OrderingOptions } from '../store/options.ts';
import { Convergence } from './closed/convergence.ts';
import type { DocumentCopy } from './copies/document-copy.ts';
import { DocumentStore } from './copies/document-store.ts';
import type { DocumentChannel } from './document-channel.ts';
import type { SharedDocument } from './documents.ts';
import { Evictor } from './evictor.ts';
import { encodeFrame, type Frame } from './frames.ts';
import type { Handle } from './handle.ts';
import type { Holders } from './holders.ts';
import type { ConnectHub, Hub } from './hub.ts';
import type { Keeping } from './keeping.ts';
import { nameIn } from './keys.ts';
import { documentsProtocol, maxNameBytes, maxNamedHolders } from './limits.ts';
import { Link } from './link.ts';
import { around } from './neighbours.ts';
import { checkOpen, checkSync, type DocumentsParts, type Member, type Opening } from './parts.ts';
import { Review } from './review.ts';
import { Room, type RoomParts } from './room.ts';
import { openChannel } from './route.ts';
import { inTime, sharedDocumentOf } from './shared-document.ts';
import { Standings } from './standings.ts';
import { type Standing, unavailable } from './update-log.ts';
import type { Hosted } from './visitor-room.ts';
import { Visitors } from './visitors.ts';

/** The connected peers that are asked for holders, and how long their answers are awaited, in milliseconds. */
const maxAsked = 12;
const askMs = 1_000;
/** How long the validators are awaited for the generation of an agent's document, and by a node that stops. */
const longestLookMs = 10_000;
const lastSendMs = 3_000;
/** The documents whose counters go on where they were. In any other, the next add counts as a start. */
const maxCounterWriters = 20_000;

export interface ProviderParts extends DocumentsParts {
  readonly holders: Holders;
  readonly keeping: Keeping;
  readonly connectHub: ConnectHub | undefined;
  /** Whether a linked site may read a document. */
  readonly isGranted: (name: string) => boolean;
}

export class Provider {
  readonly store: DocumentStore;
  readonly review: Review;
  readonly visitors: Visitors;
  readonly convergence: Convergence;
  readonly #parts: DocumentsParts;
  readonly #holders: Holders;
  readonly #standings: Standings;
  readonly #evictor: Evictor;
  readonly #roomParts: RoomParts;
  readonly #rooms = new Map<string, Room>();
  readonly #links = new Map<NodeId, Link>();
  readonly #open = new Map<SharedDocument, Room>();
  readonly #deleted = new WeakSet<Room>();
  readonly #counterWriters = new Map<string, CounterWriter>();
  /** The work that `stop` waits for: documents that are closing, and copies that are being deleted. */
  readonly #closing = new Set<Promise<unknown>>();
  readonly #forgetting = new Map<string, Promise<unknown>>();
  readonly #unsubscribe: (() => void) | undefined;
  #isStopping = false;

  constructor(parts: ProviderParts) {
    const { clock, onError, member, updateLog, holders } = parts;
    this.#parts = parts;
    this.#holders = holders;
    this.store =
      member?.store ??
      new DocumentStore({
        open: undefined,
        clock,
        log: (level, message, data) => parts.logger[level](message, data),
        onError: (error) => onError(error, 'documents'),
      });
    this.#standings = new Standings(updateLog, this.store.unmarked, parts.isGranted);
    this.review = new Review({
      updateLog,
      standings: this.#standings,
      clock,
      held: holders.held,
      learn: (name, generation) => this.convergence.held.learn(name, generation),
      handIn: async (key, last) => (holders.held.has(key) ? this.#roomOf(key).handIn(last) : undefined),
    });
    this.#evictor = new Evictor({
      updateLog,
      holders,
      clock,
      onError,
      copies: this.store.durable,
      isClosed: (key) => !this.#isStopping && holders.held.has(key) && !holders.open.has(key),
      exchange: (key) => this.review.settle(key, () => this.#roomOf(key).exchange()),
      remove: (key) => this.#remove(key),
    });
    this.visitors = new Visitors((name, signal) => this.#host(name, signal), clock);
    this.#roomParts = this.#partsOfRooms();
    this.convergence = new Convergence({
      ...parts,
      store: this.store,
      standings: this.#standings,
      visitors: this.visitors,
      borrow: (key, act) => this.#borrow(key, act),
      drop: (key) => this.#drop(key),
      remove: (key) => this.#remove(key),
      level: async (key, last) => {
        while (this.#forgetting.has(key)) await this.#forgetting.get(key);
        await (holders.open.has(key) ? this.#roomOf(key).handIn(last) : this.#roomOf(key).exchange());
      },
    });
    this.#unsubscribe = member?.network.on('peer:connected', ({ peer }) => this.#links.get(peer)?.onConnected());
  }

  #partsOfRooms(): RoomParts {
    const { clock, rng, logger, onError, entries, member, updateLog } = this.#parts;
    const report = reportUnless(onError, 'removing a document', 'STOPPED');
    return {
      store: this.store,
      holders: this.#holders,
      updateLog,
      clock,
      rng,
      logger,
      onError,
      onDeleted: (key, generation) =>
        void Promise.all([this.convergence.held.learn(nameIn(key), generation), this.#drop(key)]).catch((error) =>
          this.review.problems.set(key, messageOf(error)),
        ),
      onEmpty: (key) => void this.#remove(key).catch(report),
      onAhead: (key, problem) =>
        problem === undefined ? this.review.add(key) : void this.review.problems.set(key, problem),
      onIdle: (key) => this.#onIdle(key),
      nameOf: (node) => entries.nameOf(node),
      search: (name) => this.#search(name),
      linkTo: (peer) => this.#linkTo(peer),
      isDown: (peer) => this.#links.get(peer)?.isDown === true,
      isConnected: (peer) => member?.network.isConnected(peer) === true,
      onMisbehaviour: (peer, reason) => member?.onMisbehaviour(peer, reason),
    };
  }

  async open(opening: Opening): Promise<SharedDocument> {
    const { name } = opening;
    const hub = this.convergence.hubOf(name);
    if (hub === undefined) this.convergence.hub?.onUnkept(name, opening.durable);
    else await this.#fetch(hub, opening);
    const here = hub === undefined ? opening : { ...opening, durable: false };
    this.review.start();
    this.#evictor.trim();
    for (;;) {
      const { generation, isDurable } = await this.#find(here);
      const key = this.convergence.held.keyOf(name, generation);
      if (this.#forgetting.has(key)) {
        await this.#forgetting.get(key);
        continue;
      }
      if (!this.#holders.hasRoomFor(key)) {
        const hasEvicted = await untilAborted(this.#evictor.makeRoom(), opening.signal);
        if (hasEvicted || this.#holders.hasRoomFor(key)) continue;
      }
      if (this.#isStopping) throw stopped();
      const room = this.#roomOf(key);
      try {
        const document = this.#asSharedDocument(
          opening,
          key,
          room,
          await room.open(here, isDurable && hub === undefined),
        );
        if (!this.#isStopping && !this.#deleted.has(room)) return document;
        await document.close();
      } catch (error) {
        // After a deletion, the next generation is opened.
        if (!this.#deleted.has(room)) throw error;
      } finally {
        if (this.#holders.stampOf(key) === undefined) this.#rooms.delete(key);
      }
    }
  }

  /** A copy that is here need not be the newest, so a link that may be dead holds it up only for a moment. */
  async #fetch(hub: Hub, { name, durable, waitMs, signal }: Opening): Promise<void> {
    const { clock } = this.#parts;
    if (durable)
      return inTime(clock, checkSync({ signal }), `The hub has not sent document '${name}'`, (over) =>
        hub.handIn(name, over),
      );
    const patienceMs = this.convergence.held.notesOf(name) === undefined ? waitMs : Math.min(waitMs, askMs);
    // Health reports a refusal.
    await untilAborted(within(clock, patienceMs, whenSettled(hub.exchange(name))), signal);
  }

  async forget(name: string): Promise<boolean> {
    const keys = [...new Set([name, ...this.#holders.keysOf(name)])];
    if (keys.some((key) => this.#rooms.get(key)?.isOpen)) {
      throw new QuorateError('CONFLICT', `Document '${name}' is open on this node. Close it first.`, { name });
    }
    return (await Promise.all(keys.map((key) => this.#remove(key)))).includes(true);
  }

  async delete(name: string, options: OrderingOptions): Promise<boolean> {
    const keys = this.#holders.keysOf(name);
    const wasDurable = await (this.convergence.hubOf(name) ?? this.#parts.updateLog).delete(name, options);
    await Promise.all(keys.map((key) => this.#drop(key)));
    await this.convergence.durables.onDeletedHere(name, options);
    return wasDurable || keys.length > 0;
  }

  async drain(): Promise<void> {
    this.review.stop();
    this.convergence.durables.stop();
    await within(this.#parts.clock, lastSendMs, Promise.allSettled(this.#rooms.values().map((room) => room.drain())));
  }

  async #host(name: string, signal: AbortSignal): Promise<Hosted> {
    const document = await this.open(checkOpen(name, { durable: !this.convergence.hubOf(name), signal }));
    const room = this.#open.get(document);
    if (room === undefined) return this.#host(name, signal); // It was deleted in this tick.
    return { ...room.forVisitors(), document, isDeleted: () => this.#deleted.has(room) };
  }

  /** Finds the present generation of a document. Without validators, it is the latest that a live node holds. */
  async #find({ name, durable, waitMs, signal }: Opening): Promise<{ generation: number; isDurable: boolean }> {
    const { updateLog } = this.#parts;
    await untilAborted(updateLog.whenStarted(name), signal);
    const isOfAgent = updateLog.isOfAgent(name);
    let found: Standing[] | undefined;
    if (durable) found = await this.#standings.look([name], { signal });
    else if (updateLog.isReachable(name)) {
      const timeoutMs = isOfAgent ? Math.min(Math.max(waitMs, askMs), longestLookMs) : askMs;
      found = await this.#standings.look([name], { signal, timeoutMs }).catch(ignoring(...unavailable));
    }
    const generation = Math.max(found?.[0]?.generation ?? 0, this.convergence.held.generationOf(name));
    return { generation, isDurable: durable || this.#standings.isDurable(name, found?.[0]) };
  }

  /** Closes and removes the copy of a document that was deleted. */
  async #drop(key: string): Promise<void> {
    const room = this.#rooms.get(key);
    if (room !== undefined) this.#deleted.add(room);
    const removing = this.#remove(key);
    for (const [document, its] of [...this.#open]) if (its === room) document.destroy();
    await removing;
  }

  async #remove(key: string): Promise<boolean> {
    const room = this.#rooms.get(key);
    const wasHeld = this.#holders.stampOf(key) !== undefined;
    this.#holders.withdraw(key);
    this.#rooms.delete(key);
    this.convergence.hub?.onRemoved(key);
    const removing = Promise.all([this.#forgetting.get(key), room?.end('not held')]).then(() => this.store.remove(key));
    const ended = whenSettled(removing).then(() => {
      if (this.#forgetting.get(key) === ended) this.#forgetting.delete(key);
    });
    this.#forgetting.set(key, ended);
    return (await removing) || wasHeld;
  }

  catchUp(prefix: string, waiting: ReturnType<typeof checkSync>): Promise<void> {
    const text = `The documents below '${prefix}' have not caught up`;
    return inTime(this.#parts.clock, waiting, text, (signal) => this.convergence.catchUp(prefix, signal));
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
    yield* this.review.problems.values();
  }

  fills(): Fill[] {
    return Array.from(this.#rooms.values(), ({ fill }) => fill);
  }

  *awarenessProblems(): Iterable<string> {
    for (const { awarenessProblem } of this.#rooms.values()) if (awarenessProblem !== undefined) yield awarenessProblem;
  }

  /** The peers with which a document is being shared. */
  peers(): NodeId[] {
    const inSession = [...this.#links.values()].filter(({ sessions }) => sessions.size > 0).map(({ peer }) => peer);
    return [...inSession, ...(this.convergence.meetings?.peers() ?? [])];
  }

  async stop(): Promise<void> {
    this.#isStopping = true;
    this.review.stop();
    this.convergence.stop();
    for (const document of [...this.#open.keys()]) document.destroy();
    await Promise.all([...this.#closing, ...this.#forgetting.values()]);
    this.#unsubscribe?.();
    await Promise.all([...this.#rooms.values()].map((room) => room.end('done')));
    // A peer that does not read must not hold up the stop. The network ends such a channel.
    await within(this.#parts.clock, askMs, Promise.all([...this.#links.values()].map((link) => link.stop())));
  }

  #asSharedDocument({ name, durable }: Opening, key: string, room: Room, handle: Handle): SharedDocument {
    const { clock, logger } = this.#parts;
    const document = sharedDocumentOf({
      name,
      durable,
      room,
      handle,
      clock,
      hub: () => this.convergence.hubOf(name),
      makeDurable: async (signal) => {
        // Both fail if there are no validators to keep it.
        this.convergence.hub?.onUnkept(name, true);
        await this.#standings.look([name], { signal });
        room.makeDurable();
      },
      isDeleted: () => this.#deleted.has(room),
      counterWriter: () => this.#counterWriterOf(key),
      onClose: (closing, isAwaited) => {
        this.#open.delete(document);
        const closed = closing
          .catch((error) => isAwaited() || logger.error(messageOf(error), { name }))
          .finally(() => this.#closing.delete(closed));
        this.#closing.add(closed);
      },
    });
    this.#open.set(document, room);
    return document;
  }

  async #borrow<T>(key: string, act: (copy: DocumentCopy) => T): Promise<{ result: T } | undefined> {
    while (this.#forgetting.has(key)) await this.#forgetting.get(key);
    if (this.#isStopping) throw stopped();
    return this.#roomOf(key).borrow(act);
  }

  /** Gives up the room of a copy that has no entry. There may be very many of those. */
  #onIdle(key: string): boolean {
    const holders = this.#holders;
    return !holders.held.has(key) && holders.others(key).open.length === 0 && this.#rooms.delete(key);
  }

  #counterWriterOf(key: string): CounterWriter {
    const writer = this.#counterWriters.get(key) ?? new CounterWriter(this.#holders.self);
    keepNewest(this.#counterWriters, key, writer, maxCounterWriters);
    return writer;
  }

  #roomOf(name: string): Room {
    const room = this.#rooms.get(name) ?? new Room(name, this.#roomParts);
    this.#rooms.set(name, room);
    return room;
  }

  #linkTo(peer: NodeId): Link {
    const { clock, rng, onError, member } = this.#parts;
    const { onMisbehaviour } = member as Member; // Only a member has peers.
    const link =
      this.#links.get(peer) ??
      new Link(peer, {
        self: this.#holders.self,
        clock,
        rng,
        onMisbehaviour,
        onError,
        open: (to, signal) => openChannel(this.#parts, to, documentsProtocol, signal),
        mayHold: (node, name) => this.#parts.updateLog.mayHold(node, name),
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
    const { member, clock, entries, updateLog } = this.#parts;
    // A peer that knows no generations would take a longer key for a violation.
    if (member === undefined || Buffer.byteLength(name) > maxNameBytes) return [];
    const { network } = member;
    const isKnown = (node: NodeId): boolean => node === network.self || this.#holders.stampOf(name, node) !== undefined;
    const before = this.#holders.others(name);
    await member.joined();
    if (this.#isStopping) return [];
    const named: NodeId[] = [];
    const asked = around(
      network.self,
      network.peers().filter((peer) => !isKnown(peer) && updateLog.mayHold(peer, name)),
    ).slice(0, maxAsked);
    const answers = asked.map(async (peer) => named.push(...(await this.#linkTo(peer).who(name))));
    await within(clock, askMs, Promise.all(answers));
    const isThere = (node: NodeId): boolean => network.isConnected(node) || entries.livenessOf(node) === 'live';
    const stored = this.#holders.others(name).stored.filter((node) => !before.stored.includes(node));
    return [...new Set([...named.filter((node) => !isKnown(node) && isThere(node)), ...stored])];
  }
}
