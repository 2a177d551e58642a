/**
 * Runs the channels of one group on one of its validators, which are there whenever a quorum is. The first validator that
 * is present acts at once. Each further one steps in after a longer time without progress, because the first may be
 * unable to reach a receiver. Two that act together do no harm.
 *
 * The driver looks at its own copy of the state, so a group without channels sends nothing for it. A channel across
 * a link *rests* while it is idle, or the link is down and couriers have what they can take. It then costs nothing
 * until an event concerns it.
 */
import * as v from 'valibot';
import { reportUnless } from '../../../base/catching.ts';
import { stopped } from '../../../base/errors.ts';
import type { ChannelStatus } from '../../../base/reporting/channel-status.ts';
import { Alarm } from '../../../base/runtime/alarm.ts';
import { Semaphore } from '../../../base/runtime/semaphore.ts';
import type { Value } from '../../../base/value.ts';
import { type Following, isExpected, parseReply } from '../../../protocols/store/store.ts';
import type { Home } from '../../../work/homes/homes.ts';
import type { Carrier, LinkState } from './carrier.ts';
import {
  accepted,
  backlogsState,
  type ChannelKey,
  channelKey,
  channelsTopic,
  type LargeBacklogs,
  pageSize,
} from './commands.ts';
import { Forwarder, type ForwarderParts } from './forwarder.ts';
import { Router } from './router.ts';
import { type Reasons, type Survey, statusesOf, survey } from './survey.ts';

/** How often the driver checks the channels: while one needs attention, and while none does. Milliseconds. */
const lookMs = 2_000;
const restingLookMs = 20_000;
/** A validator takes over a stalled backlog after this long for each validator ahead of it. Milliseconds. */
const standbyMs = 10_000;
/** How often an idle channel asks whether its receiver was restored. A group with many asks less often. Milliseconds. */
const probeMs = 15_000;
const probeMsPerChannel = 200;
const largeAtOnce = 4;
const largeOfLinksAtOnce = 16;

const eventSchema = v.union([v.string(), channelKey]);

const isDown = (link: LinkState | undefined): link is LinkState & { readonly isUp: false } =>
  link?.isUp === false && link.courierNews === undefined;

/** Measures for how long the same thing has been waiting. */
class Stall {
  #waiting: number | undefined;
  #since = 0;

  lengthMs(waiting: number | undefined, now: number): number {
    if (waiting !== this.#waiting) this.#since = now;
    this.#waiting = waiting;
    return now - this.#since;
  }
}

interface Watched {
  readonly channel: ChannelKey;
  readonly forwarder: Forwarder;
  readonly stall: Stall;
  /** The version of the channel at the last survey, if that found a backlog. */
  waiting?: number | undefined;
  /** Changes with the backlog. */
  backlog?: string;
}

export class ChannelDriver implements Reasons {
  /** As the last survey has found them. */
  backlogs: LargeBacklogs = { links: [] };
  readonly #home: Home;
  readonly #parts: ForwarderParts;
  readonly #stopping = new AbortController();
  readonly #router: Router;
  readonly #heldStall = new Stall();
  /** By the text of the channel's key. */
  #watched = new Map<string, Watched>();
  /** The channels that are checked every `lookMs`. */
  #active = new Set<Watched>();
  /** The channels that the next change of their link activates, by its peer: those that rest, or whose link is down. */
  readonly #awaitingLink = new Map<string, Set<Watched>>();
  readonly #nextLook: Alarm;
  readonly #following: Following;
  readonly #unsubscribe: (() => void) | undefined;
  #found: Survey = { states: [], losses: [] };
  /** The time of the last survey, with the replica's progress and this validator's rank. */
  #surveyed: { readonly at: number; readonly executed: number | undefined; readonly rank: number } | undefined;
  /** The last survey has found something that health shows. */
  #hasFindings = false;
  #statuses: readonly ChannelStatus[] | undefined;

  constructor(home: Home, carrier: Carrier) {
    const { store } = home;
    this.#home = home;
    const slots = new Map<number, Semaphore>();
    this.#parts = {
      store,
      carrier,
      large: new Semaphore(largeAtOnce),
      largeOfLinks: new Semaphore(largeOfLinksAtOnce),
      slotsOf: (ring) => slots.getOrInsertComputed(ring, () => new Semaphore(largeOfLinksAtOnce)),
      signal: this.#stopping.signal,
    };
    this.#router = new Router(this.#parts);
    this.#nextLook = new Alarm(store.clock, () => this.#following.read());
    this.#unsubscribe = carrier.onLinkChange?.((peer) => this.#onLinkChange(peer));
    this.#following = store.client.follow({
      topics: [channelsTopic],
      everyMs: restingLookMs,
      read: (signal) => this.#look(signal),
      onEvent: (event) => this.#onEvent(event),
      // This validator's copy may still lack what the missed events were about.
      onGap: () => this.#lookSoon(),
      onError: reportUnless(store.onError, 'looking at the channels to other homes', isExpected),
    });
  }

  stop(): void {
    this.#following.stop();
    this.#unsubscribe?.();
    this.#nextLook.cancel();
    this.#stopping.abort(stopped());
  }

  /** The channels as the last survey has found them. */
  get statuses(): readonly ChannelStatus[] {
    this.#statuses ??= statusesOf(this.#home.store, this.#found, this);
    return this.#statuses;
  }

  whyWaiting(channel: ChannelKey): string | undefined {
    const link = this.linkTo(channel[0]);
    if (isDown(link)) return 'The link is down.';
    const why = this.#watched.get(String(channel))?.forwarder.why;
    return link?.isUp === false ? `The link is down. ${why ?? 'Couriers carry what they can.'}` : why;
  }

  whyHeld(): string | undefined {
    return this.#router.oldest?.why;
  }

  linkTo(home: string): LinkState | undefined {
    return this.#parts.carrier.linkTo?.(home);
  }

  #onEvent(event: Value): void {
    this.#lookSoon();
    if (this.#rank() > 0) return;
    const news = parseReply(eventSchema, event);
    if (typeof news === 'string') this.#router.onHeld(news);
    else this.#activate(this.#watch(news));
  }

  #onLinkChange(peer: string): void {
    const awaiting = this.#awaitingLink.get(peer);
    if (awaiting === undefined) return;
    this.#awaitingLink.delete(peer);
    for (const watched of awaiting) this.#activate(watched);
    this.#lookSoon();
  }

  #activate(watched: Watched): void {
    const link = this.linkTo(watched.channel[0]);
    this.#active.add(watched);
    if (link?.isUp === false) this.#awaitLink(watched, link);
    if (this.#rank() === 0 && !isDown(link)) watched.forwarder.wake();
  }

  #lookSoon(): void {
    this.#nextLook.setBy(this.#home.store.clock.now() + lookMs);
  }

  async #look(signal: AbortSignal): Promise<void> {
    const rank = this.#rank();
    const isCurrent = await this.#surveyIfDue(rank, signal);
    const probed = [...this.#active].filter(({ channel }) => this.linkTo(channel[0]) === undefined);
    const idleMs = (rank + 1) * Math.max(probeMs, probed.length * probeMsPerChannel);
    for (const watched of this.#active) this.#visit(watched, rank, idleMs, isCurrent);

    const { held } = this.#found;
    if (this.#router.oldest?.unit !== held?.unit) this.#router.oldest = held && { unit: held.unit };
    const heldMs = this.#heldStall.lengthMs(held?.since, this.#home.store.clock.now());
    if (held !== undefined && heldMs >= rank * standbyMs) void this.#router.sweep();

    this.#statuses = undefined;
    if (this.#active.size > 0 || this.#hasFindings || this.backlogs.links.length > 0) this.#lookSoon();
  }

  /** Reads the channels again, but on average only one page a call. Resolves with whether `#found` is current. */
  async #surveyIfDue(rank: number, signal: AbortSignal): Promise<boolean> {
    const { store, coordination } = this.#home;
    const executed = coordination.status().replica?.executed;
    const at = store.clock.now();
    const last = this.#surveyed;
    if (last?.rank === rank) {
      if (executed !== undefined && executed === last.executed) return true;
      if (at < last.at + Math.floor(this.#found.states.length / pageSize) * lookMs) return false;
    }
    const found = await survey(store, { signal, consistency: 'local' });
    const { states, losses, held } = found;
    const hasMail = states.length > 0 || held !== undefined;
    const large =
      hasMail && (await store.client.query({ kind: 'channels.backlogs' }, { signal, consistency: 'local' }));
    signal.throwIfAborted();
    this.backlogs = large ? parseReply(backlogsState, accepted(large)) : { links: [] };
    this.#found = found;
    this.#surveyed = { at, executed, rank };
    this.#hasFindings = held !== undefined || losses.length > 0 || states.some((one) => one.backlog > 0 || one.refused);
    this.#watched = new Map(states.map(({ channel }) => [String(channel), this.#watch(channel)]));
    for (const { channel, version, backlog, since } of states) {
      const watched = this.#watch(channel);
      watched.waiting = backlog > 0 ? version : undefined;
      if (watched.backlog !== `${version} ${backlog} ${since}`) watched.forwarder.onBacklogChange();
      watched.backlog = `${version} ${backlog} ${since}`;
    }
    this.#active = new Set(this.#watched.values());
    this.#awaitingLink.clear();
    return true;
  }

  #visit(watched: Watched, rank: number, idleMs: number, isCurrent: boolean): void {
    const { channel, forwarder, stall, waiting } = watched;
    const link = this.linkTo(channel[0]);
    const now = this.#home.store.clock.now();
    const stalledMs = stall.lengthMs(isDown(link) ? undefined : waiting, now);
    const isSealed = link?.courierNews !== undefined && forwarder.isDoneWith(link);
    if (link?.isUp === false) this.#awaitLink(watched, link);
    // Another validator has made progress since this one failed.
    if (stalledMs === 0 && rank > 0) forwarder.why = undefined;
    if (isDown(link)) this.#rest(watched, link);
    else if (waiting !== undefined && isCurrent && !isSealed) {
      if (stalledMs >= rank * standbyMs) forwarder.wake();
    } else if (link === undefined) {
      if (now - forwarder.triedAt >= idleMs || (!isCurrent && forwarder.why !== undefined)) forwarder.wake();
    } else if (rank > 0) this.#rest(watched, link);
    else if (!forwarder.isRunning) {
      // Refused messages are retried only once the backlog is through.
      const retry = isSealed && waiting !== undefined ? undefined : forwarder.retry;
      if (!forwarder.isDoneWith(link) || (retry !== undefined && now >= retry.at)) forwarder.wake();
      else if (retry === undefined) this.#rest(watched, link);
    }
  }

  #rest(watched: Watched, link: LinkState): void {
    this.#active.delete(watched);
    this.#awaitLink(watched, link);
  }

  #awaitLink(watched: Watched, { peer }: LinkState): void {
    this.#awaitingLink.getOrInsertComputed(peer, () => new Set()).add(watched);
  }

  #watch(channel: ChannelKey): Watched {
    const make = (): Watched => ({ channel, forwarder: new Forwarder(this.#parts, channel), stall: new Stall() });
    return this.#watched.getOrInsertComputed(String(channel), make);
  }

  /** Returns how many validators before this one are present. */
  #rank(): number {
    const { validators, present } = this.#home.coordination.status();
    const before = validators.slice(0, validators.indexOf(this.#home.store.self));
    return before.filter((node) => present.includes(node)).length;
  }
}
