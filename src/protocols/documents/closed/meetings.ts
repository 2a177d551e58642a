/**
 * Decides with which holders this node meets, and when.
 *
 * Intuition. For each document, a node has a few *partners*: its neighbours among the live nodes that hold or keep it.
 * It compares all that it shares with a partner when that appears, and afterwards offers it each document that changes.
 * A change from a partner is a change too, so it travels on. While nothing changes, nothing is sent.
 */
import * as v from 'valibot';
import { isOneOf } from '../../../base/catching.ts';
import { addCount } from '../../../base/collections/maps.ts';
import { messageOf, QuorateError } from '../../../base/errors.ts';
import type { NodeId } from '../../../base/identity/node-id.ts';
import { Alarm } from '../../../base/runtime/alarm.ts';
import { Deadline } from '../../../base/runtime/waiting.ts';
import { openTimeoutMs } from '../../../p2p/channels/outbound-channel.ts';
import type { Channel } from '../../../p2p/network.ts';
import type { Change } from '../copies/document-copy.ts';
import type { Holders } from '../holders.ts';
import { nameIn } from '../keys.ts';
import { meetingsProtocol } from '../limits.ts';
import { neighboursOf } from '../neighbours.ts';
import type { DocumentsParts, Member } from '../parts.ts';
import { openChannel } from '../route.ts';
import type { HeldDocuments } from './held-documents.ts';
import { type Ask, Meeting, type MeetingParts, OfHolder, requestSchema } from './meeting.ts';
import { MeetingChannel } from './meeting-channel.ts';
import { Reconciler } from './reconciler.ts';

/** Changes that follow each other within this time are offered together. */
const gatherMs = { closed: 100, open: 1_000 };
/** How soon partners are chosen anew: after a node has come or gone, and after one has opened or closed a document. */
const chooseMs = { node: 10, document: 1_000, perDocument: 0.5 };
const idleMs = 10_000;

export class Meetings {
  readonly #parts: DocumentsParts;
  readonly #holders: Holders;
  readonly #held: HeldDocuments;
  readonly #meeting: MeetingParts<NodeId>;
  readonly #partners = new Map<NodeId, Partner>();
  readonly #served = new Set<MeetingChannel>();
  /** The keys that have changed, each with the one partner that has all of the change, if any. */
  readonly #changed = new Map<string, string | undefined>();
  /** The keys that have changed while open here. A holder that does not keep them gets that when they are closed. */
  readonly #changedWhileOpen = new Set<string>();
  readonly #offering: Alarm;
  readonly #choosing: Alarm;
  readonly #subscriptions: readonly (() => void)[];
  #hasStopped = false;

  constructor(parts: DocumentsParts, holders: Holders, held: HeldDocuments) {
    const { clock, updateLog, member } = parts;
    this.#parts = parts;
    this.#holders = holders;
    this.#held = held;
    this.#meeting = {
      held,
      isAllowed: (peer, name) => updateLog.mayHold(peer, name) && updateLog.mayHold(holders.self, name),
      isWanted: (peer, name) => holders.wants(peer, name),
    };
    this.#offering = new Alarm(clock, () => this.#offer());
    this.#choosing = new Alarm(clock, () => this.#choose());
    this.#subscriptions = [
      holders.onNodes(() => this.#chooseIn(chooseMs.node)),
      holders.onChange((key) => this.#onHolders(key)),
      (member as Member).network.on('peer:connected', ({ peer }) => this.#partners.get(peer)?.reconciler.resume()),
    ];
    this.#chooseIn(chooseMs.node);
  }

  onUpdate({ key, origin }: Pick<Change, 'key' | 'origin'>): void {
    const source = origin instanceof OfHolder ? origin.peer : undefined;
    const isOnlySource = !this.#changed.has(key) || this.#changed.get(key) === source;
    this.#changed.set(key, isOnlySource ? source : undefined);
    this.#offerIn(this.#holders.open.has(key) ? gatherMs.open : gatherMs.closed);
  }

  accept(channel: Channel): void {
    const meeting = new Meeting(channel.peer, this.#meeting);
    const served: MeetingChannel = new MeetingChannel(channel, {
      onMalformed: (reason) => (this.#parts.member as Member).onMisbehaviour(channel.peer, reason),
      async serve(request) {
        if (!v.is(requestSchema, request)) throw served.refuse('malformed request');
        return meeting.answer(request);
      },
      onEnd: () => this.#served.delete(served),
    });
    this.#served.add(served);
  }

  /** Resolves when this node is level with the partners that it can reach. */
  async catchUp(signal: AbortSignal): Promise<void> {
    this.#choose();
    this.#offer();
    await Promise.all(this.#partners.values().map(({ reconciler }) => reconciler.catchUp(signal)));
  }

  *problems(): Generator<string> {
    for (const [peer, { reconciler }] of this.#partners) {
      for (const [name, error] of reconciler.refusals()) {
        const what = name === undefined ? 'Documents are not compared' : `Document '${name}' is not merged`;
        yield `${what} with ${this.#parts.entries.nameOf(peer)}. ${messageOf(error)}`;
      }
    }
  }

  /** The peers that this node is meeting now. */
  peers(): NodeId[] {
    return [...this.#partners].filter(([, { isMeeting }]) => isMeeting).map(([peer]) => peer);
  }

  stop(): void {
    this.#hasStopped = true;
    for (const unsubscribe of this.#subscriptions) unsubscribe();
    this.#offering.cancel();
    this.#choosing.cancel();
    for (const partner of this.#partners.values()) partner.stop();
    for (const served of this.#served) served.end();
  }

  #onHolders(key: string): void {
    this.#chooseIn(Math.max(chooseMs.document, this.#holders.count * chooseMs.perDocument));
    if (this.#holders.open.has(key) || !this.#changedWhileOpen.delete(key)) return;
    this.#changed.set(key, undefined);
    this.#offerIn(gatherMs.closed);
  }

  #chooseIn(ms: number): void {
    if (!this.#hasStopped) this.#choosing.setBy(this.#parts.clock.now() + ms);
  }

  #offerIn(ms: number): void {
    if (!this.#hasStopped) this.#offering.setBy(this.#parts.clock.now() + ms);
  }

  #offer(): void {
    const holders = this.#holders;
    for (const [key, source] of this.#changed) {
      const name = nameIn(key);
      const isOpen = holders.open.has(key);
      if (isOpen) this.#changedWhileOpen.add(key);
      const candidates = isOpen ? holders.keepersOf(name) : holders.wanting(name);
      for (const peer of this.#neighboursAmong(candidates, name))
        if (peer !== source) this.#partner(peer).reconciler.add(name, 0);
    }
    this.#changed.clear();
  }

  #neighboursAmong(candidates: readonly NodeId[], name: string): readonly NodeId[] {
    const allowed = candidates.filter((peer) => this.#meeting.isAllowed(peer, name));
    return neighboursOf(this.#holders.self, allowed);
  }

  /** Compares with each partner that is new, or with which this node now shares other documents. */
  #choose(): void {
    const holders = this.#holders;
    for (const [peer, partner] of this.#partners) {
      if (holders.prefixesOf(peer) !== undefined) continue;
      partner.stop();
      this.#partners.delete(peer);
    }
    // A prefix stands for the documents below it that only its keepers know of.
    const kept = holders.prefixes.length === 0 ? [] : [...holders.allPrefixes(), ...holders.names().map(nameIn)];
    const shared = new Map<NodeId, number>();
    const chosen = new Map<string, readonly NodeId[]>();
    for (const name of new Set([...this.#held.names(), ...kept.filter((one) => holders.keeps(one))])) {
      const candidates = holders.wanting(name).filter((peer) => this.#meeting.isAllowed(peer, name));
      for (const peer of chosen.getOrInsertComputed(candidates.join(), () => neighboursOf(holders.self, candidates)))
        shared.set(peer, shared.get(peer) ?? 0);
      const keepers = holders.keepersOf(name);
      for (const peer of candidates) if (shared.has(peer) && !keepers.includes(peer)) addCount(shared, peer, 1);
    }
    for (const [peer, count] of shared)
      this.#partner(peer).share(JSON.stringify([holders.prefixes, holders.prefixesOf(peer), count]));
  }

  #partner(peer: NodeId): Partner {
    const isLive = (name: string): boolean => this.#holders.areBothOpen(this.#held.keyOf(name), peer);
    return this.#partners.getOrInsertComputed(peer, () => new Partner(peer, this.#parts, this.#meeting, isLive));
  }
}

/** This node's side of the meetings with one peer. The channel is open only while there is something to ask. */
class Partner {
  readonly reconciler: Reconciler;
  readonly #peer: NodeId;
  readonly #parts: DocumentsParts;
  readonly #idle: Alarm;
  #shared: string | undefined;
  #channel: MeetingChannel | undefined;
  #opening: Promise<MeetingChannel> | undefined;
  #hasStopped = false;

  /** `isLive` says whether a session carries the changes of a document anyway. */
  constructor(peer: NodeId, parts: DocumentsParts, ofMeeting: MeetingParts<NodeId>, isLive: (name: string) => boolean) {
    const meeting = new Meeting(peer, ofMeeting);
    this.#peer = peer;
    this.#parts = parts;
    this.#idle = new Alarm(parts.clock, () => this.#channel?.isIdle && this.#channel.end());
    this.reconciler = new Reconciler(
      {
        differences: () => meeting.differences(this.#ask),
        exchange: async (name) => (isLive(name) ? undefined : meeting.exchange(name, this.#ask)),
        isAway: (error) => isOneOf(error, 'PEER_UNREACHABLE', 'REJECTED', 'STOPPED'),
      },
      parts,
    );
  }

  get isMeeting(): boolean {
    return this.#channel?.isOpen === true;
  }

  /** Takes a description of what the two nodes share. */
  share(shared: string): void {
    if (shared !== this.#shared) this.reconciler.compare();
    this.#shared = shared;
  }

  stop(): void {
    this.#hasStopped = true;
    this.reconciler.stop();
    this.#idle.cancel();
    this.#channel?.end();
  }

  readonly #ask: Ask = async (request, schema) => {
    const { clock } = this.#parts;
    if (!this.isMeeting) this.#opening ??= this.#open().finally(() => (this.#opening = undefined));
    const channel = await (this.#opening ?? (this.#channel as MeetingChannel));
    const reply = await channel.ask(request).finally(() => this.#hasStopped || this.#idle.set(clock.now() + idleMs));
    if (!v.is(schema, reply)) throw channel.refuse('malformed reply');
    return reply as never;
  };

  async #open(): Promise<MeetingChannel> {
    const { clock, member } = this.#parts;
    using opening = new Deadline(clock, openTimeoutMs);
    const channel = await openChannel(this.#parts, this.#peer, meetingsProtocol, opening.signal).catch((cause) => {
      // Membership reports why a peer cannot be reached.
      throw new QuorateError('PEER_UNREACHABLE', 'The other holder cannot be reached.', {}, { cause });
    });
    const onMalformed = (reason: string): void => (member as Member).onMisbehaviour(this.#peer, reason);
    this.#channel = new MeetingChannel(channel, { onMalformed });
    if (this.#hasStopped) this.#channel.end();
    return this.#channel;
  }
}
