/**
 * The lanes of one limiter: one for requests without a key, and one for each key in use. They share one timer and one
 * membership subscription.
 *
 * Keys have two bounds. Beyond `maxKeys`, the least recently used key is evicted. Beyond `maxSharedKeys`, a key is not
 * published and gets an equal part of the rate. The node then sets `crowded`, and the other nodes reserve that part.
 */

import type { NodeId } from '../../../base/identity/node-id.ts';
import type { Timer } from '../../../base/runtime/clock.ts';
import { isInScope } from '../../sharing/shared-fold.ts';
import type { LimitersTools } from '../tools.ts';
import { slotMs } from './demand-meter.ts';
import type { Lane, LaneParts } from './lane.ts';
import type { LimitEntry } from './limit-entries.ts';
import type { LimiterConfig } from './limiter-options.ts';
import { QuotaLane } from './quota-lane.ts';
import { SharedLane } from './shared-lane.ts';
import { SharedShare } from './shared-share.ts';

/** The maximum number of keys per limiter that a node publishes. */
const maxSharedKeys = 500;
const noName = '';

export class Lanes {
  readonly #tools: LimitersTools;
  readonly #config: LimiterConfig;
  readonly #make: ((parts: LaneParts) => Lane) | undefined;
  /** The lanes with a key, least recently used first. */
  readonly #keyed = new Map<string, Lane>();
  readonly #awake = new Set<Lane>();
  /** The keys that are not published. */
  readonly #unpublished = new Set<string>();
  readonly #unsubscribe: () => void;
  readonly #pause = { until: Number.NEGATIVE_INFINITY };
  #crowded = 0;
  #tick: Timer | undefined;
  readonly whole: Lane;
  /** The share for requests without a key. Undefined if the limit is not shared. */
  #wholeShare: SharedShare | undefined;

  /** `make` overrides how lanes are created, for lanes that count a total instead of a rate. */
  constructor(tools: LimitersTools, config: LimiterConfig, make?: (parts: LaneParts) => Lane) {
    this.#tools = tools;
    this.#config = config;
    this.#make = make;
    this.whole = this.#open(noName);
    this.#unsubscribe = tools.entries.onNodes(() => this.#surroundingsChanged());
  }

  of(key: string): Lane {
    if (key === noName) return this.whole;
    let lane = this.#keyed.get(key);
    if (lane !== undefined) this.#keyed.delete(key);
    else {
      if (this.#keyed.size >= this.#config.maxKeys) this.#forgetOne();
      lane = this.#open(key);
    }
    this.#keyed.set(key, lane);
    return lane;
  }

  get keys(): number {
    return this.#keyed.size;
  }

  get waiting(): number {
    return [...this.#keyed.values()].reduce((sum, { waiting }) => sum + waiting, this.whole.waiting);
  }

  /** This node's rate per second for requests without a key. For a strict limit, the tokens available now. */
  get share(): number {
    if (this.whole instanceof QuotaLane) return this.whole.atHand(this.#tools.clock.now());
    return this.#wholeShare?.share ?? this.#config.rate;
  }

  shares(): Record<NodeId, number> {
    const own = { [this.#tools.entries.self]: this.share } as Record<NodeId, number>;
    return this.#config.strict ? {} : (this.#wholeShare?.shares() ?? own);
  }

  /** Blocks all requests until this time on the monotonic clock. */
  pause(until: number): void {
    this.#pause.until = Math.max(this.#pause.until, until);
  }

  /** Ends the pause. */
  resume(): void {
    this.#pause.until = Number.NEGATIVE_INFINITY;
  }

  get pausedMs(): number {
    return Math.max(0, this.#pause.until - this.#tools.clock.now());
  }

  stop(error: unknown): void {
    this.#unsubscribe();
    this.#tick?.cancel();
    for (const lane of this.#keyed.values()) lane.stop(error);
    this.whole.stop(error);
    this.#keyed.clear();
    this.#awake.clear();
  }

  #open(key: string): Lane {
    const onAwake = (lane: Lane): void => this.#wake(lane);
    const parts = { tools: this.#tools, config: this.#config, key, pause: this.#pause, onAwake };
    if (this.#make !== undefined) return this.#make(parts);
    if (this.#config.strict) return new QuotaLane(parts);
    const lane = new SharedLane(parts);
    this.#giveShare(key, lane);
    return lane;
  }

  #giveShare(key: string, lane: SharedLane): void {
    if (this.#config.scope === 'node') lane.setShare(this.#config.rate);
    else if (key === noName || this.#keyed.size - this.#unpublished.size < maxSharedKeys) {
      lane.share = this.#sharedShare(key, (share) => lane.setShare(share));
      if (key === noName) this.#wholeShare = lane.share;
    } else {
      this.#unpublished.add(key);
      this.#wholeShare?.setCrowded(true);
      lane.setShare(this.#equalShare);
    }
  }

  get #equalShare(): number {
    return this.#config.rate / this.#liveNodes().length;
  }

  #sharedShare(key: string, onShare: (share: number) => void): SharedShare {
    return new SharedShare({
      tools: this.#tools,
      config: this.#config,
      key,
      onHeard: () => {
        if (key === noName) this.#crowdingChanged();
      },
      reservedFor: (heard) => (key === noName ? 0 : this.#reservedForCrowded(heard)),
      onShare,
    });
  }

  /** Returns the rate to reserve for crowded nodes, which may use an equal part of any key without publishing it. */
  #reservedForCrowded(heard: ReadonlyMap<NodeId, LimitEntry>): number {
    const others = this.#wholeShare?.heard() ?? new Map<NodeId, LimitEntry>();
    let untold = 0;
    for (const [node, { crowded }] of others) if (crowded && !heard.has(node)) untold += 1;
    return untold === 0 ? 0 : untold * this.#equalShare;
  }

  #liveNodes(): readonly NodeId[] {
    const { entries } = this.#tools;
    return entries.nodes().filter((node) => isInScope(entries, this.#config.scope, node));
  }

  #surroundingsChanged(): void {
    this.whole.surroundingsChanged();
    this.#keyedChanged();
  }

  #keyedChanged(): void {
    for (const [key, lane] of this.#keyed) {
      if (lane instanceof SharedLane && this.#unpublished.has(key)) lane.setShare(this.#equalShare);
      else lane.surroundingsChanged();
    }
  }

  #crowdingChanged(): void {
    let crowded = 0;
    for (const entry of this.#wholeShare?.heard().values() ?? []) if (entry.crowded) crowded += 1;
    if (crowded === this.#crowded) return;
    this.#crowded = crowded;
    this.#keyedChanged();
  }

  #wake(lane: Lane): void {
    this.#awake.add(lane);
    this.#tick ??= this.#tools.clock.after(slotMs, () => this.#onTick());
  }

  #onTick(): void {
    this.#tick = undefined;
    const now = this.#tools.clock.now();
    for (const lane of this.#awake) if (!lane.tick(now)) this.#awake.delete(lane);
    // Close lanes that are back in their initial state, which also withdraws their entries.
    for (const [key, lane] of this.#keyed) {
      if (this.#awake.has(lane)) break;
      if (lane.isFresh(now)) this.#close(key, lane);
    }
    if (this.#awake.size > 0) this.#tick = this.#tools.clock.after(slotMs, () => this.#onTick());
  }

  #forgetOne(): void {
    for (const [key, lane] of this.#keyed) {
      if (lane.isNeeded) continue;
      this.#close(key, lane);
      return;
    }
  }

  #close(key: string, lane: Lane): void {
    lane.stop(undefined);
    this.#keyed.delete(key);
    this.#awake.delete(lane);
    if (this.#unpublished.delete(key) && this.#unpublished.size === 0) this.#wholeShare?.setCrowded(false);
  }
}
