/**
 * The lanes of one limiter: one for requests without a key, and one for each key in use. They share one timer and one
 * membership subscription.
 *
 * The lanes with a key are a cache. What a key has used is kept by the validators, or by `KeyShares`.
 */

import type { NodeId } from '../../../base/identity/node-id.ts';
import type { Fill } from '../../../base/reporting/caps.ts';
import type { Timer } from '../../../base/runtime/clock.ts';
import type { LimitersTools } from '../tools.ts';
import { slotMs } from './demand-meter.ts';
import { KeyLane } from './keys/key-lane.ts';
import { KeyShares } from './keys/key-shares.ts';
import type { Lane, LaneParts } from './lane.ts';
import type { LimiterConfig } from './limiter-options.ts';
import { QuotaLane } from './quota-lane.ts';
import { SharedLane } from './shared-lane.ts';
import { SharedShare } from './shared-share.ts';

/** The most lanes with a key, unless `maxKeys` is set. */
const usualMaxLanes = 10_000;
/** One eviction looks at no more lanes than this. */
const maxEvicted = 100;
const noName = '';

export class Lanes {
  readonly #tools: LimitersTools;
  readonly #config: LimiterConfig;
  readonly #make: ((parts: LaneParts) => Lane) | undefined;
  /** The lanes with a key, least recently used first. */
  readonly #keyed = new Map<string, Lane>();
  readonly #awake = new Set<Lane>();
  readonly #unsubscribe: () => void;
  readonly #pause = { until: Number.NEGATIVE_INFINITY };
  /** Created for the first key of a rate that is not strict. */
  #keyShares: KeyShares | undefined;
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
    this.#unsubscribe = tools.entries.onNodes(() => this.whole.surroundingsChanged());
  }

  of(key: string): Lane {
    if (key === noName) return this.whole;
    let lane = this.#keyed.get(key);
    if (lane !== undefined) this.#keyed.delete(key);
    else {
      this.#makeRoom();
      lane = this.#open(key);
    }
    this.#keyed.set(key, lane);
    return lane;
  }

  get keys(): number {
    return this.fill?.used ?? this.#keyed.size;
  }

  get fill(): Fill | undefined {
    return this.#keyShares?.fill;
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
    this.#keyShares?.stop();
    this.whole.stop(error);
    this.#keyed.clear();
    this.#awake.clear();
  }

  #open(key: string): Lane {
    const onAwake = (lane: Lane): void => this.#wake(lane);
    const parts = { tools: this.#tools, config: this.#config, key, pause: this.#pause, onAwake };
    if (this.#make !== undefined) return this.#make(parts);
    if (this.#config.strict) return new QuotaLane(parts);
    if (key === noName) return this.#openWhole(parts);
    this.#keyShares ??= new KeyShares(this.#tools, this.#config);
    return new KeyLane(parts, this.#keyShares);
  }

  #openWhole(parts: LaneParts): Lane {
    const { tools, config } = parts;
    const lane = new SharedLane(parts);
    if (config.scope === 'node') lane.setShare(config.rate);
    else lane.share = new SharedShare({ tools, config, onShare: (share) => lane.setShare(share) });
    this.#wholeShare = lane.share;
    return lane;
  }

  #wake(lane: Lane): void {
    this.#awake.add(lane);
    this.#tick ??= this.#tools.clock.after(slotMs, () => this.#onTick());
  }

  #onTick(): void {
    this.#tick = undefined;
    const now = this.#tools.clock.now();
    for (const lane of this.#awake) if (!lane.tick(now)) this.#awake.delete(lane);
    for (const [key, lane] of this.#keyed) {
      if (lane.isFresh(now)) this.#close(key, lane);
      else if (!lane.isNeeded) break;
    }
    if (this.#awake.size > 0) this.#tick = this.#tools.clock.after(slotMs, () => this.#onTick());
  }

  /** Evicts a hundredth of the lanes at once, because finding the first of a map is slow after many deletions. */
  #makeRoom(): void {
    const { maxKeys = usualMaxLanes } = this.#config;
    if (this.#keyed.size < maxKeys) return;
    for (const [key, lane] of this.#keyed.entries().take(maxEvicted).toArray()) {
      if (this.#keyed.size <= 0.99 * maxKeys) return;
      if (lane.isNeeded)
        this.of(key); // Moves it out of the way of the next eviction.
      else this.#close(key, lane);
    }
  }

  #close(key: string, lane: Lane): void {
    lane.stop(undefined);
    this.#keyed.delete(key);
    this.#awake.delete(lane);
  }
}
