/**
 * Makes this node a courier for its crews, and the post office of its own mesh.
 *
 * Intuition. Sealed batches spread like gossip: each courier offers what has changed to each peer that it is connected to.
 * So they arrive by any path that appears, even one whose hops never exist at the same time. The two ends of a stream
 * and the hub hear at once, and the others in turn, so a device has as much to do in a large crew as in a small one.
 * While nothing waits, nothing is sent or written.
 */
import { reportUnless } from '../../../base/catching.ts';
import { addCount, SetMap } from '../../../base/collections/maps.ts';
import { isQuorateError, messageOf, QuorateError } from '../../../base/errors.ts';
import { hubName } from '../../../base/links/links.ts';
import type { Fill } from '../../../base/reporting/caps.ts';
import { type Finding, warn } from '../../../base/reporting/finding.ts';
import { printable } from '../../../base/reporting/printable.ts';
import { Alarm } from '../../../base/runtime/alarm.ts';
import { Emitter } from '../../../base/runtime/emitter.ts';
import type { Runtime } from '../../../base/runtime/runtime.ts';
import { type Following, isExpected, parseReply, type Store } from '../../../protocols/store/store.ts';
import type { SealedMail } from '../mail/sealed-mail.ts';
import type { Carried } from '../wire/parties.ts';
import { isPending, type Stream } from './bag.ts';
import { couriersTopic, eventSchema, pageSize } from './commands.ts';
import { answerOffer, type ExchangeParts, offer, offerRequest } from './exchange.ts';
import { type Change, Follower } from './follower.ts';
import { Mailbag, type OwnStream } from './mailbag.ts';
import { type OpeningParts, openStream } from './opening.ts';

/** The pause between the offers to two couriers that are neither end of a stream. */
const turnMs = 250;
/** The node that has stored a batch opens it at once. The others step in after this long. */
const standbyMs = 10_000;
/** How soon `carried` is read again after a change, for each page of it. */
const recountMs = 1_000;
/** This interval only makes up for a lost event. */
const rereadMs = 600_000;

export interface CouriersParts extends Runtime, Pick<OpeningParts, 'links' | 'parties' | 'receive'> {
  /** The root of a hub, or the home of a site. */
  readonly store: Store;
}

export class Couriers implements SealedMail {
  carried: readonly Carried[] = [];
  readonly #parts: CouriersParts & ExchangeParts;
  readonly #events: Emitter<{ news: string }>;
  readonly #unsubscribe: () => void;
  /** The crew of each peer, and the keys of both sides, as last seen. */
  readonly #known = new Map<string, { readonly crew: string; readonly keys: string }>();
  /** By crew: the peers whose link is up. */
  readonly #inReach = new SetMap<string, string>();
  readonly #news = new Map<string, number>();
  /** By peer, for the connections of this node. */
  readonly #offering = new Map<string, Follower>();
  /** By crew: what deals with the streams that end here, or have ended. */
  readonly #tending = new Map<string, Follower>();
  /** By crew: the peers that wait for their turn. */
  readonly #waiting = new SetMap<string, string>();
  /** Why the messages of a sender cannot be opened. */
  readonly #obstacles = new Map<string, string>();
  readonly #nextTurn: Alarm;
  readonly #recount: Alarm;
  #following: Following | undefined;
  #fill: Pick<Fill, 'used' | 'most'> | undefined;
  #hasStopped = false;

  constructor(given: CouriersParts) {
    const { links, parties, store, clock, onError } = given;
    const onArrival = (crew: string): void => this.#tenderOf(crew).run();
    this.#parts = { ...given, bag: new Mailbag(store, parties), onArrival };
    this.#events = new Emitter((error) => onError(error, 'following couriers'));
    this.#nextTurn = new Alarm(clock, () => this.#takeTurns());
    this.#recount = new Alarm(clock, () => this.#following?.read());
    links.serve(offerRequest, (offered, context) => answerOffer(this.#parts, offered, context));
    this.#unsubscribe = links.onChange((peer) => this.#review(peer));
    for (const peer of links.names()) this.#review(peer);
  }

  stop(): void {
    this.#hasStopped = true;
    this.#unsubscribe();
    this.#following?.stop();
    this.#nextTurn.cancel();
    this.#recount.cancel();
    for (const follower of [...this.#offering.values(), ...this.#tending.values()]) follower.stop();
  }

  fills(): Fill[] {
    const advice =
      'Further ones wait at their senders. Bring their receivers online, or raise coordination.quotaBytes.';
    return this.#fill === undefined
      ? []
      : [{ what: 'the sealed messages that couriers carry', unit: 'bytes', advice, ...this.#fill }];
  }

  findings(): Finding[] {
    return Array.from(this.#obstacles.entries().take(1), ([sender, why]) =>
      warn(
        'couriers',
        `messages from '${sender}' have come by courier, and cannot be delivered yet`,
        printable(`They are on disk, and are tried again. ${why}`),
      ),
    );
  }

  serves(peer: string): boolean {
    return this.#endsOf(peer) !== undefined;
  }

  newsOf(peer: string): number | undefined {
    const crew = this.#endsOf(peer)?.crew;
    // A site that has just started will probably reach its hub in a moment.
    if (crew === undefined || !this.#inReach.has(crew) || (peer === hubName && this.#parts.links.isStarting))
      return undefined;
    return this.#news.get(peer) ?? 0;
  }

  onNews(listener: (peer: string) => void): () => void {
    return this.#events.on('news', listener);
  }

  readonly read: SealedMail['read'] = async (peer, id, signal) =>
    this.#parts.bag.readOwn({ ...this.#requireEnds(peer), id }, signal);

  readonly hand: SealedMail['hand'] = async (peer, id, ...given) =>
    this.#parts.bag.putOwn({ ...this.#requireEnds(peer), id }, ...given);

  #endsOf(to: string): Omit<OwnStream, 'id'> | undefined {
    const { parties } = this.#parts;
    const crew = parties.crewOf(to);
    if (crew === undefined) return undefined;
    const [fromKey, toKey] = [parties.keyOf(crew, parties.self), parties.keyOf(crew, to)];
    return fromKey && toKey ? { crew, from: parties.self, to, fromKey, toKey } : undefined;
  }

  #requireEnds(to: string): Omit<OwnStream, 'id'> {
    const ends = this.#endsOf(to);
    if (ends === undefined) throw new QuorateError('NOT_DELIVERED', 'The two sides no longer share a crew.');
    return ends;
  }

  #review(peer: string): void {
    const { links, parties } = this.#parts;
    const before = this.#known.get(peer);
    const crew = parties.crewOf(peer);
    const crews = new Set([before?.crew, crew].filter((one) => one !== undefined));
    if (crews.size === 0) return;
    this.#following ??= this.#follow();
    const hadCourier = crew !== undefined && this.#inReach.has(crew);
    if (before !== undefined) this.#inReach.remove(before.crew, peer);
    if (crew !== undefined && links.isUp(peer)) this.#inReach.add(crew, peer);
    if (crew !== undefined && hadCourier !== this.#inReach.has(crew))
      for (const member of parties.membersOf(crew)) this.#tell(member);

    const keys = crew && `${parties.keyOf(crew, parties.self)} ${parties.keyOf(crew, peer)}`;
    if (crew === undefined || keys === undefined) this.#known.delete(peer);
    else this.#known.set(peer, { crew, keys });
    if (before !== undefined && (before.crew !== crew || before.keys !== keys)) {
      this.#tell(peer);
      for (const one of crews) this.#restart(one);
    }
    if (crew === undefined) this.#news.delete(peer);
    // Each connection begins anew, because the peer may have lost what it had.
    this.#offering.get(peer)?.stop();
    this.#offering.delete(peer);
    if (crew !== undefined && links.holds(peer)) this.#offerTo(peer, crew).run();
  }

  /** Looks at all streams of a crew again, because other keys count now. */
  #restart(crew: string): void {
    this.#tending.get(crew)?.stop();
    this.#tending.delete(crew);
    this.#tenderOf(crew).runWithin(turnMs);
    for (const peer of this.#inReach.get(crew) ?? []) {
      if (!this.#offering.has(peer)) continue;
      this.#offering.get(peer)?.stop();
      this.#offerTo(peer, crew);
      this.#queue(crew, peer);
    }
  }

  #offerTo(peer: string, crew: string): Follower {
    const follower = new Follower(this.#parts, crew, (changes, signal) =>
      offer(
        this.#parts,
        { peer, crew },
        changes.map(({ stream }) => stream),
        signal,
      ),
    );
    this.#offering.set(peer, follower);
    return follower;
  }

  #tenderOf(crew: string): Follower {
    const make = (): Follower =>
      new Follower(this.#parts, crew, (changes, signal) => this.#tend(crew, changes, signal));
    const follower = this.#tending.getOrInsertComputed(crew, make);
    if (this.#hasStopped) follower.stop();
    return follower;
  }

  async #tend(crew: string, changes: readonly Change[], signal: AbortSignal): Promise<Stream[]> {
    const { links, parties, bag } = this.#parts;
    // This node may not have heard yet of a key that another has taken.
    if (changes.some(({ stream }) => this.#hasEnded(crew, stream))) await links.refresh({ signal });
    const unsettled: Stream[] = [];
    for (const { stream, change } of changes) {
      if (stream.to === parties.self) this.#obstacles.delete(stream.from);
      if (this.#hasEnded(crew, stream)) await bag.drop(crew, stream, change, signal);
      else if (stream.to === parties.self && isPending(stream) && bag.isCurrent(crew, stream)) {
        await openStream(this.#parts, crew, stream, signal).catch((error: unknown) => {
          if (!isQuorateError(error) || signal.aborted) throw error;
          unsettled.push(stream);
          if (!isExpected(error)) this.#obstacles.set(stream.from, messageOf(error));
        });
      }
    }
    return unsettled;
  }

  /** A ban may be lifted, so it ends nothing. This mesh keeps its own streams, whose old keys tell it to seal again. */
  #hasEnded(crew: string, { from, to, fromKey, toKey }: Stream): boolean {
    const { parties } = this.#parts;
    const [sender, receiver] = [parties.keyOf(crew, from), parties.keyOf(crew, to)];
    if (sender === undefined || receiver === undefined) return true;
    return (
      from !== parties.self && ((sender ?? fromKey) !== fromKey || (to !== hubName && (receiver ?? toKey) !== toKey))
    );
  }

  #follow(): Following {
    const { store, bag, parties, onError } = this.#parts;
    return store.client.follow({
      topics: [couriersTopic],
      everyMs: rereadMs,
      onEvent: (event) => this.#onEvent(...parseReply(eventSchema, event)),
      onGap: () => {
        this.#following?.read();
        for (const [peer, { crew }] of this.#offering) this.#queue(crew, peer);
        for (const peer of this.#known.keys()) this.#tell(peer);
      },
      read: async (signal) => {
        const { loads, used, quota } = await bag.loads(signal);
        this.carried = loads.filter(({ messages }) => messages > 0).map(({ crew: _, ...load }) => load);
        this.#fill = { used, most: quota };
        for (const { crew, to } of loads)
          if (to === parties.self || !this.#tending.has(crew)) this.#tenderOf(crew).runWithin(standbyMs);
      },
      onError: reportUnless(onError, 'reading what couriers carry', isExpected),
    });
  }

  #onEvent(crew: string, from: string, to: string, isNews: boolean): void {
    const { parties, clock } = this.#parts;
    this.#recount.setBy(clock.now() + recountMs * (1 + Math.floor(this.carried.length / pageSize)));
    if (from === parties.self && isNews) this.#tell(to);
    for (const peer of this.#inReach.get(crew) ?? []) {
      if (peer === from || peer === to || peer === hubName) this.#offering.get(peer)?.run();
      else if (this.#offering.has(peer)) this.#queue(crew, peer);
    }
  }

  #queue(crew: string, peer: string): void {
    this.#waiting.add(crew, peer);
    if (this.#nextTurn.at === Number.POSITIVE_INFINITY) this.#nextTurn.set(this.#parts.clock.now());
  }

  #takeTurns(): void {
    if (this.#waiting.size > 0) this.#nextTurn.set(this.#parts.clock.now() + turnMs);
    for (const [crew, [peer = '']] of this.#waiting) {
      this.#waiting.remove(crew, peer);
      this.#offering.get(peer)?.run();
    }
  }

  #tell(peer: string): void {
    addCount(this.#news, peer, 1);
    if (!this.#parts.links.isUp(peer)) this.#events.emit('news', peer);
  }
}
