/**
 * Forwards the rows of one channel. It sends a *window* of batches without waiting, and then tells its own group the
 * receiver's cursor. The window grows while all is taken. After a failure it is one message, which spares a slow link
 * or a full receiver, and lets all messages pass up to one that is at fault. Only an operator gives that one up.
 *
 * Each acknowledgement gives the next window of queued messages their numbers (`numbering.ts`).
 *
 * A forwarder keeps nothing that matters, so any validator can take over at any time.
 */

import { isDeepStrictEqual } from 'node:util';
import * as v from 'valibot';
import { isOneOf } from '../../../base/catching.ts';
import { isQuorateError, messageOf, QuorateError } from '../../../base/errors.ts';
import { refusals } from '../../../base/reporting/link-refusals.ts';
import { Backoff, backoffDelay } from '../../../base/runtime/backoff.ts';
import type { Semaphore } from '../../../base/runtime/semaphore.ts';
import { referencesIn } from '../../../protocols/store/declare.ts';
import { parseReply, type Sent } from '../../../protocols/store/store.ts';
import type { Carrier, LinkState, Receiver } from './carrier.ts';
import {
  accepted,
  type Batch,
  batchSize,
  type ChannelKey,
  type ChannelState,
  channelState,
  type Mark,
  type RowsPage,
  rowsPage,
} from './commands.ts';
import { beginning, isSameMark, isSameRow } from './history.ts';
import { loader } from './loading.ts';
import { Pace } from './pace.ts';
import { heartbeatMs, Preloader, type PreloaderParts } from './preloader.ts';
import { hasExpiring, leavingAt } from './readings.ts';
import { seal } from './sealer.ts';

/** The most batches in flight. That bounds the memory of a backlog, and is 1,600 messages for each round trip. */
const maxBatches = 16;
/** A window ends with the batch that brings it to this size, large values included. */
const windowBytes = 4 << 20;
/** How often a peer's cursor may go back before the forwarder pauses. A restore needs one jump; more are abuse. */
const maxJumps = 3;
/** The pauses between retries of refused messages, which a deploy may have made acceptable. Milliseconds. */
const firstRetryMs = 60_000;
const longestRetryMs = 86_400_000;

const optionalState = v.optional(channelState);
const optionalPage = v.optional(rowsPage);

export interface ForwarderParts extends PreloaderParts {
  readonly carrier: Carrier;
  /** A window with large values holds a slot while it is in memory. */
  readonly large: Semaphore;
  /** Links have their own slots, so that slow sites cannot hold up the homes. */
  readonly largeOfLinks: Semaphore;
}

export class Forwarder {
  /** Why the last attempt has failed. */
  why: string | undefined;
  /** When the last attempt ended. */
  triedAt = Number.NEGATIVE_INFINITY;
  isRunning = false;
  /** While messages are set aside: how often they were tried under these terms, and when that is due again. */
  retry: { readonly terms: unknown; readonly tries: number; readonly at: number } | undefined;
  readonly #parts: ForwarderParts;
  readonly #channel: ChannelKey;
  readonly #backoff: Backoff;
  readonly #preloader: Preloader;
  #pace = new Pace();
  /** The `changes` of the link for which the pace and the preloaded values hold. */
  #pacedAt: number | undefined;
  #acknowledgedAt = Number.NEGATIVE_INFINITY;
  /** How many messages may be in flight. */
  #window = batchSize;
  #pausedUntil = Number.NEGATIVE_INFINITY;
  #isDue = false;
  /** The `changes` of the channel's link when the last successful exchange began. */
  #checkedAt: number | undefined;
  /** The `courierNews` of the link when all that could be sealed was. */
  #sealedAt: number | undefined;
  /** The `changes` of the link whose connection has freed the couriers. */
  #freedAt: number | undefined;

  constructor(parts: ForwarderParts, channel: ChannelKey) {
    this.#parts = parts;
    this.#channel = channel;
    this.#backoff = new Backoff(parts.store.rng, 500, 8_000);
    this.#preloader = new Preloader(parts, channel, () => this.wake());
  }

  /** Forwards all that waits. If nothing does, it checks that the receiver still has what it has acknowledged. */
  wake(): void {
    this.#isDue = true;
    if (!this.isRunning && this.#parts.store.clock.now() >= this.#pausedUntil) void this.#run();
  }

  /** Returns true if this forwarder has done all for which it was woken, since the last change of its link. */
  isDoneWith({ changes, courierNews }: LinkState): boolean {
    const isCurrent = courierNews === undefined ? this.#checkedAt === changes : this.#sealedAt === courierNews;
    return !this.#isDue && this.why === undefined && isCurrent;
  }

  /** Notes that the backlog has changed. Only its first message has an event, and couriers do not clear it at once. */
  onBacklogChange(): void {
    this.#sealedAt = undefined;
  }

  get #link(): LinkState | undefined {
    return this.#parts.carrier.linkTo?.(this.#channel[0]);
  }

  async #run(): Promise<void> {
    const { store } = this.#parts;
    this.isRunning = true;
    try {
      while (this.#isDue) {
        this.#isDue = false;
        const link = this.#link;
        await (link?.courierNews === undefined ? this.#forward() : this.#seal(link));
      }
      this.#backoff.reset();
    } catch (error) {
      this.why = explain(error);
      // Each refusal costs the receiver a commit. An absent one is tried at each look, so that its return is seen soon.
      if (!isAbsent(error)) this.#pausedUntil = store.clock.now() + this.#backoff.next();
      if (!isQuorateError(error)) store.onError(error, 'forwarding messages to another home');
    }
    this.triedAt = store.clock.now();
    this.isRunning = false;
  }

  /** Forwards until nothing waits. It stops early if another validator has advanced the channel, as that one goes on. */
  async #forward(): Promise<void> {
    const { store, carrier, signal } = this.#parts;
    const [to] = this.#channel;
    const answer = await store.client.query({ kind: 'channels.get', channel: this.#channel }, { signal });
    let state = parseReply(optionalState, accepted(answer));
    for (let jumps = 0; state !== undefined;) {
      const link = this.#link;
      if (link?.changes !== this.#pacedAt) this.#beginAnew(link);
      const before: ChannelState = state;
      const receiver = await carrier.reach(to, state.origin, signal);
      const origin = receiver?.origin;
      if (receiver !== undefined && [undefined, origin, receiver.formerOrigin].includes(state.origin)) {
        state = await this.#exchange(state, receiver, link);
        if (state !== undefined && hasJumped(before, state)) jumps += 1;
        else if (jumps === 0) this.#backoff.reset();
      } else if (link && receiver) state = await this.#tell(state, { kind: 'channels.replace', origin });
      else state = await this.#tell(state, { kind: 'channels.abandon' });
      if (link && jumps > maxJumps) throw new QuorateError('CONFLICT', "The receiver's cursor keeps going back.");
      const { error } = this.#preloader;
      this.why = error === undefined ? undefined : explain(error);
    }
    const link = this.#link;
    const courier = link?.isUp && link.changes !== this.#freedAt ? carrier.courierFor?.(this.#channel) : undefined;
    if (courier !== undefined) await seal(this.#parts, this.#channel, courier, true);
    this.#freedAt = link?.changes;
  }

  async #seal(link: LinkState): Promise<void> {
    const { store, carrier, signal } = this.#parts;
    const courier = carrier.courierFor?.(this.#channel);
    this.#sealedAt = link.courierNews;
    if (courier !== undefined) await seal(this.#parts, this.#channel, courier, false);
    this.why = undefined;
    const answer = await store.client.query({ kind: 'channels.get', channel: this.#channel }, { signal });
    const state = parseReply(optionalState, accepted(answer));
    if (state?.backlog === 0) await this.#retryIfDue(state, link);
  }

  /** A new connection may be slower, and may lead to a node that lacks the values. */
  #beginAnew(link: LinkState | undefined): void {
    this.#pacedAt = link?.changes;
    this.#pace = new Pace();
    this.#preloader.clear();
  }

  /** Resolves with the channel's next state if there is more to do. */
  async #exchange(state: ChannelState, receiver: Receiver, link?: LinkState): Promise<ChannelState | undefined> {
    const { origin } = receiver;
    const cursor = await this.#cursorOf(state, receiver, link);
    const isKnown = isSameMark(cursor, state.cursor) && origin === state.origin;
    const isDue = !isKnown || (rowsOf(state) === 0 && this.#mustNumber(state, receiver));
    const next = isDue ? await this.#acknowledge(state, receiver, cursor) : undefined;
    // If another validator has advanced the channel, that one sends the values too.
    const queue = receiver.allowsTurns ? (isDue ? next : state)?.queue : undefined;
    this.#preloader.update(queue?.large ?? [], receiver);
    // Refused messages are retried only once the backlog is through, or later ones in it could overtake them.
    const isDrained = (next ?? state).acknowledged >= state.acknowledged + state.backlog;
    const hasRetried = link !== undefined && isDrained && (await this.#retryIfDue(next ?? state, link));
    this.#checkedAt = link?.changes;
    // The retry has added rows, so `#run` must read the channel anew.
    if (hasRetried) return undefined;
    return next?.backlog === 0 && isSameMark(cursor, next.cursor) ? undefined : next;
  }

  /** Nothing is numbered before the receiver has shown its cursor, which a restored sender must follow first. */
  async #cursorOf(state: ChannelState, receiver: Receiver, link: LinkState | undefined): Promise<Mark> {
    if (rowsOf(state) > 0) {
      // The time of a batch cannot tell a narrow line from a far peer.
      if (link !== undefined && state.queue !== undefined && !this.#pace.knowsTrip) await this.#probe(receiver);
      return this.#send(state, receiver);
    }
    const isChecked = link !== undefined && this.#checkedAt === link.changes;
    return isChecked && state.queue !== undefined ? state.cursor : this.#probe(receiver);
  }

  #mustNumber({ queue }: ChannelState, receiver: Receiver): boolean {
    if (queue === undefined) return false;
    const { crossed, isBusy } = this.#preloader;
    if (isBusy && this.#parts.store.clock.now() >= this.#acknowledgedAt + heartbeatMs) return true;
    return (
      queue.isReady || !receiver.allowsTurns || queue.large.some((one) => one.isNext && crossed.includes(one.hash))
    );
  }

  /** Stores the cursor, and has the next window numbered, which takes a command for each batch. */
  async #acknowledge(first: ChannelState, receiver: Receiver, cursor: Mark): Promise<ChannelState | undefined> {
    const { clock } = this.#parts.store;
    const isInMesh = this.#link === undefined;
    const command = { kind: 'channels.acknowledge', origin: receiver.origin, cursor, isInMesh };
    for (let [state, bytes, full] = [first, this.#pace.bytes, batchSize]; ; full += batchSize) {
      const turns = receiver.allowsTurns && { window: { bytes, crossed: this.#preloader.crossed } };
      const next = await this.#tell(state, { ...command, ...turns });
      this.#acknowledgedAt = clock.now();
      bytes -= next?.filledBytes ?? 0;
      if (next?.queue === undefined || rowsOf(next) !== full || full >= this.#window || bytes <= 0) return next;
      state = next;
    }
  }

  async #retryIfDue({ refused }: ChannelState, { grant, changes }: LinkState): Promise<boolean> {
    const { store, signal } = this.#parts;
    // A new connection may lead to a new release.
    const terms = refused?.reason === 'unsupported' ? changes : grant;
    if (refused === undefined || !isDeepStrictEqual(terms, this.retry?.terms)) this.retry = undefined;
    const now = store.clock.now();
    const { tries = 0, at = now } = this.retry ?? {};
    if (refused === undefined || now < at) return false;
    const command = { kind: 'channels.retry', channel: this.#channel };
    while (accepted(await store.client.submit(command, { signal })) === true) this.#isDue = true;
    this.retry = { terms, tries: tries + 1, at: now + backoffDelay(tries, firstRetryMs, longestRetryMs) };
    return true;
  }

  /** Reads the receiver's cursor. If it has none, as after a restore, an empty batch makes it create one. */
  async #probe(receiver: Receiver): Promise<Mark> {
    const [, lane] = this.#channel;
    const { clock } = this.#parts.store;
    const began = clock.now();
    const cursor = await receiver.cursor(lane);
    this.#pace.onExchange(0, clock.now() - began);
    return cursor ?? receiver.deliver(lane, { after: beginning, end: beginning, envelopes: [] });
  }

  /** Sends one window, and resolves with the cursor. Rejects only if the first batch fails. */
  async #send(state: ChannelState, receiver: Receiver): Promise<Mark> {
    const { store, signal } = this.#parts;
    const large = this.#link === undefined ? this.#parts.large : this.#parts.largeOfLinks;
    const { batches, bytes } = await this.#readWindow(state, receiver);
    const hasLarge = referencesIn(batches).length > 0;
    if (hasLarge) await large.acquire(signal);
    const began = store.clock.now();
    const withValues = loader(store, signal);
    // No batch may overtake one whose values must first be loaded.
    let loading: Promise<unknown> = Promise.resolve();
    const deliveries = batches.map(async (batch) => {
      if (hasLarge) loading = loading.then(() => withValues(batch));
      return receiver.deliver(this.#channel[1], hasLarge ? ((await loading) as Batch) : batch);
    });
    const outcomes = await Promise.allSettled(deliveries);
    if (hasLarge) large.release();

    const cursors = outcomes.flatMap((outcome) => (outcome.status === 'fulfilled' ? [outcome.value] : []));
    const cursorAt = ({ end }: Batch): Mark | undefined => cursors.find((cursor) => isSameRow(cursor, end));
    const taken = batches.findLast(cursorAt);
    if (taken === undefined) {
      this.#window = 1;
      this.#pace.onFailure();
      return deliveries[0] ?? state.cursor;
    }
    if (!hasLarge) this.#pace.onExchange(bytes, store.clock.now() - began);
    const grown = Math.min(this.#window * 4, maxBatches * batchSize);
    this.#window = taken === batches.at(-1) ? grown : taken.end.number - state.acknowledged;
    return cursorAt(taken) as Mark;
  }

  /** Reads the batches of a window from this validator's own copy, unless that is behind. */
  async #readWindow(state: ChannelState, receiver: Receiver): Promise<{ batches: Batch[]; bytes: number }> {
    const { channel, version, cursor, acknowledged } = state;
    const { store, signal } = this.#parts;
    const until = acknowledged + Math.min(rowsOf(state), this.#window);
    // Only a receiver with turns resumes a batch after a cut.
    const sharing = receiver.allowsTurns && { maxLargeBytes: receiver.largeBytes };
    const read = async (after: number, consistency: 'local' | 'linearizable'): Promise<RowsPage | undefined> => {
      const query = {
        kind: 'channels.read',
        channel,
        version,
        after,
        until,
        maxBytes: receiver.batchBytes,
        ...sharing,
      };
      return parseReply(optionalPage, accepted(await store.client.query(query, { signal, consistency })));
    };
    const batches: Batch[] = [];
    let room = windowBytes;
    for (let after = acknowledged; after < until && room > 0 && batches.length < maxBatches;) {
      const page: RowsPage | undefined = (await read(after, 'local')) ?? (await read(after, 'linearizable'));
      if (page === undefined) break;
      const { bytes, ...rows } = page;
      batches.push({ ...rows, after: batches.at(-1)?.end ?? cursor });
      room -= bytes;
      after = page.end.number;
    }
    return {
      batches: batches.some(hasExpiring) ? await this.#leaving(batches, state) : batches,
      bytes: windowBytes - room,
    };
  }

  /** This validator's own clock may be wrong, so the group says how old its readings are. */
  async #leaving(batches: readonly Batch[], state: ChannelState): Promise<Batch[]> {
    const { store, signal } = this.#parts;
    const date =
      state.date ?? parseReply(v.number(), accepted(await store.client.submit({ kind: 'date' }, { signal })));
    return batches.map((batch) => leavingAt(date, batch));
  }

  async #tell({ channel, version }: ChannelState, command: Sent): Promise<ChannelState | undefined> {
    const { store, signal } = this.#parts;
    const answer = await store.client.submit({ ...command, channel, version, from: store.home }, { signal });
    return parseReply(optionalState, accepted(answer));
  }
}

/** Returns how many messages have a number and are unacknowledged. */
const rowsOf = ({ backlog, queue }: ChannelState): number => backlog - (queue?.count ?? 0);

/** Returns true if an exchange has brought no progress, unless it has only numbered queued messages. */
const hasJumped = (before: ChannelState, after: ChannelState): boolean =>
  after.acknowledged <= before.acknowledged &&
  !(before.queue !== undefined && rowsOf(before) === 0 && isSameMark(before.cursor, after.cursor));

/** Returns whether a group does not answer. A missing large value has the same codes, but also a `reason`. */
const isAbsent = (error: unknown): boolean =>
  isQuorateError(error) && isOneOf(error, 'NO_QUORUM', 'UNKNOWN_OUTCOME') && error.data['reason'] === undefined;

/** Words an error for the operator of a channel. Its own message is meant for the caller of a command. */
function explain(error: unknown): string {
  if (isQuorateError(error) && error.data['reason'] === 'no-host') return refusals['no-host'].text;
  if (isAbsent(error)) return "Too few validators of the receiver or the sender answer. 'quorate homes' shows which.";
  const isFull = isQuorateError(error, 'LIMIT_EXCEEDED') && error.data['reason'] !== 'couriers';
  return isFull ? `The receiver has no room. ${error.message}` : messageOf(error);
}
