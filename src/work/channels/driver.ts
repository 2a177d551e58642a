/**
 * Runs the channels of one group on one of its validators, which are there whenever a quorum is. The first validator that
 * is present acts at once. Each further one steps in after a longer time without progress, because the first may be
 * unable to reach a receiver. Two that act together do no harm.
 *
 * The driver looks at its own copy of the state, so a group without channels sends nothing for it.
 */
import * as v from 'valibot';
import { reportUnless } from '../../base/catching.ts';
import { getOrInsert } from '../../base/collections/maps.ts';
import { stopped } from '../../base/errors.ts';
import type { ChannelStatus } from '../../base/reporting/channel-status.ts';
import { Alarm } from '../../base/runtime/alarm.ts';
import { Semaphore } from '../../base/runtime/semaphore.ts';
import type { Value } from '../../base/value.ts';
import { type Following, isExpected, parseReply } from '../../protocols/store/store.ts';
import type { Home } from '../homes/homes.ts';
import type { Carrier } from './carrier.ts';
import { type ChannelKey, type ChannelState, channelKey, channelsTopic } from './commands.ts';
import { Forwarder, type ForwarderParts } from './forwarder.ts';
import { Router } from './router.ts';
import { type Reasons, statusesOf, survey } from './survey.ts';

/** The intervals of the looks, while the group has channels and while it has none. Milliseconds. */
const lookMs = 2_000;
const unusedLookMs = 20_000;
/** How long a validator leaves a backlog to each one before it. Milliseconds. */
const standbyMs = 10_000;
/** How often an idle channel asks whether its receiver was restored. A hub with many asks less often. Milliseconds. */
const probeMs = 15_000;
const probeMsPerChannel = 200;
const largeAtOnce = 4;

const eventSchema = v.union([v.string(), channelKey]);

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
  readonly forwarder: Forwarder;
  readonly stall: Stall;
}

export class ChannelDriver implements Reasons {
  /** The channels as the last look has found them. */
  statuses: readonly ChannelStatus[] = [];
  readonly #home: Home;
  readonly #parts: ForwarderParts;
  readonly #stopping = new AbortController();
  readonly #router: Router;
  readonly #heldStall = new Stall();
  /** By the text of the channel's key. */
  #watched = new Map<string, Watched>();
  readonly #nextLook: Alarm;
  readonly #following: Following;
  /** The replica's progress at the last look, if that found no channel. */
  #unusedAt: number | undefined;

  constructor(home: Home, carrier: Carrier) {
    const { store } = home;
    this.#home = home;
    this.#parts = { store, carrier, large: new Semaphore(largeAtOnce), signal: this.#stopping.signal };
    this.#router = new Router(this.#parts);
    this.#nextLook = new Alarm(store.clock, () => this.#following.read());
    this.#following = store.client.follow({
      topics: [channelsTopic],
      everyMs: unusedLookMs,
      read: (signal) => this.#look(signal),
      onEvent: (event) => this.#onEvent(event),
      // This validator's copy may still lack what the missed events were about.
      onGap: () => this.#lookSoon(),
      onError: reportUnless(store.onError, 'looking at the channels to other homes', isExpected),
    });
  }

  stop(): void {
    this.#following.stop();
    this.#nextLook.cancel();
    this.#stopping.abort(stopped());
  }

  whyWaiting(channel: ChannelKey): string | undefined {
    return this.#watched.get(String(channel))?.forwarder.why;
  }

  whyHeld(): string | undefined {
    return this.#router.oldest?.why;
  }

  #onEvent(event: Value): void {
    this.#lookSoon();
    if (this.#rank() > 0) return;
    const news = parseReply(eventSchema, event);
    if (typeof news === 'string') this.#router.onHeld(news);
    else this.#watch(news).forwarder.wake();
  }

  #lookSoon(): void {
    this.#nextLook.setBy(this.#home.store.clock.now() + lookMs);
  }

  async #look(signal: AbortSignal): Promise<void> {
    const { store, coordination } = this.#home;
    const executed = coordination.status().replica?.executed;
    if (executed !== undefined && executed === this.#unusedAt) return;
    const found = await survey(store, { signal, consistency: 'local' });
    signal.throwIfAborted();
    const { states, held } = found;
    const rank = this.#rank();
    this.#watched = new Map(states.map(({ channel }) => [String(channel), this.#watch(channel)]));
    for (const state of states) this.#wakeIfDue(state, rank, Math.max(probeMs, states.length * probeMsPerChannel));

    if (this.#router.oldest?.unit !== held?.unit) this.#router.oldest = held && { unit: held.unit };
    const heldMs = this.#heldStall.lengthMs(held?.since, store.clock.now());
    if (held !== undefined && heldMs >= rank * standbyMs) void this.#router.sweep();

    this.statuses = statusesOf(store, found, this);
    this.#unusedAt = this.statuses.length === 0 ? executed : undefined;
    if (this.statuses.length > 0) this.#lookSoon();
  }

  #wakeIfDue({ channel, version, backlog }: ChannelState, rank: number, idleMs: number): void {
    const { forwarder, stall } = this.#watch(channel);
    const now = this.#home.store.clock.now();
    const stalledMs = stall.lengthMs(backlog > 0 ? version : undefined, now);
    // Another validator has made progress since this one failed.
    if (stalledMs === 0 && rank > 0) forwarder.why = undefined;
    if (backlog > 0 ? stalledMs >= rank * standbyMs : now - forwarder.triedAt >= (rank + 1) * idleMs) forwarder.wake();
  }

  #watch(channel: ChannelKey): Watched {
    const make = (): Watched => ({ forwarder: new Forwarder(this.#parts, channel), stall: new Stall() });
    return getOrInsert(this.#watched, String(channel), make);
  }

  /** Returns how many validators before this one are present. */
  #rank(): number {
    const { validators, present } = this.#home.coordination.status();
    const before = validators.slice(0, validators.indexOf(this.#home.store.self));
    return before.filter((node) => present.includes(node)).length;
  }
}
