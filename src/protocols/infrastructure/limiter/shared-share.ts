/**
 * Drives `ShareCore` for the requests without a key: reads the other nodes' entries and publishes this node's entry.
 *
 * It publishes immediately after an idle period, then at most ten times per second. While demand and shares are
 * stable, it publishes nothing and runs no timers.
 */

import type { NodeId } from '../../../base/identity/node-id.ts';
import { Alarm } from '../../../base/runtime/alarm.ts';
import { Allowance } from '../../../p2p/limits/allowance.ts';
import { isInScope, SharedFold } from '../../sharing/shared-fold.ts';
import type { LimitersTools } from '../tools.ts';
import { encodeLimitEntry, limitKey, parseLimitEntry, type RateClaim } from './limit-entries.ts';
import type { LimiterConfig } from './limiter-options.ts';
import { ShareCore, type ShareView, worthPublishing, worthRaising } from './share-core.ts';
import { idleShare } from './shares.ts';

/** The publishing rate and burst for one share. */
const entriesPerSecond = 10;
const entriesAtOnce = 4;
/** Remote changes within this interval are processed together. */
const lookEveryMs = 5;

export interface ShareParts {
  readonly tools: LimitersTools;
  readonly config: LimiterConfig;
  /** Called with the rate that this node may admit from now on. */
  onShare(share: number): void;
}

export class SharedShare {
  readonly #parts: ShareParts;
  readonly #core: ShareCore;
  readonly #budget: Allowance;
  /** Fires when the verdict may change without new input, or when publishing is allowed again. */
  readonly #alarm: Alarm;
  readonly #others: SharedFold<RateClaim, ReadonlyMap<NodeId, RateClaim>>;
  #published: RateClaim = { share: 0, demand: 0 };
  #demand = 0;
  #live = 1;
  #stopped = false;

  constructor(parts: ShareParts) {
    this.#parts = parts;
    const { entries, clock } = parts.tools;
    const { id, rate, distribution, scope } = parts.config;
    this.#core = new ShareCore({ self: entries.self, rate, distribution });
    this.#alarm = new Alarm(clock, () => this.#look());
    this.#budget = new Allowance(clock, entriesPerSecond, entriesAtOnce);
    this.#others = new SharedFold(parts.tools, {
      key: limitKey(id, ''),
      scope,
      parse: parseLimitEntry,
      fold: (said) => said,
      onChange: () => this.#look(),
      everyMs: lookEveryMs,
    });
    this.#core.begin(this.#view(0));
    this.#publish();
  }

  get share(): number {
    return this.#core.share;
  }

  /** Returns the published shares, this node's first. */
  shares(): Record<NodeId, number> {
    const { self } = this.#parts.tools.entries;
    const others = [...this.#others.value].map(([node, { share }]) => [node, share] as const);
    return Object.fromEntries([[self, this.#published.share], ...others]) as Record<NodeId, number>;
  }

  setDemand(demand: number): void {
    // Every node gets the idle share anyway, so a smaller demand is not worth publishing.
    const idle = (idleShare * this.#parts.config.rate) / Math.max(1, this.#live);
    const rounded = demand <= idle ? 0 : Number(demand.toPrecision(3));
    if (rounded === this.#demand) return;
    this.#demand = rounded;
    this.#look();
  }

  /** Schedules a re-evaluation after a change of nodes, zones or capacities. */
  lookSoon(): void {
    this.#others.touch();
  }

  stop(): void {
    if (this.#stopped) return;
    this.#stopped = true;
    this.#others.stop();
    this.#alarm.cancel();
    this.#others.withdraw();
  }

  #look(): void {
    if (this.#stopped) return;
    const now = this.#parts.tools.clock.now();
    const before = this.#core.share;
    const { allowed, lookAgainMs } = this.#core.look(this.#view(this.#published.demand));
    const { share } = this.#core;
    if (share !== before) this.#parts.onShare(share);
    this.#alarm.set(lookAgainMs === undefined ? Number.POSITIVE_INFINITY : now + Math.max(1, lookAgainMs));
    const lowered = this.#published.share > share * (1 + worthPublishing);
    const news = this.#demand !== this.#published.demand;
    if (lowered || news || allowed > share * (1 + worthRaising)) this.#publishSoon(now);
  }

  #publishSoon(now: number): void {
    const waitMs = this.#budget.waitFor(1);
    if (waitMs === 0) this.#publish();
    else this.#alarm.setBy(now + Math.max(1, waitMs)); // A shorter delay could be rounded to 0.
  }

  #publish(): void {
    this.#budget.allows();
    const { allowed } = this.#core.look(this.#view(this.#demand));
    const said = { share: Number(allowed.toPrecision(6)), demand: this.#demand };
    if (this.#others.tryWrite(encodeLimitEntry(said))) {
      this.#published = said;
      // Raise only after publishing: a node never uses more than it has claimed.
      this.#core.raise(said.share);
    }
    this.#parts.onShare(this.#core.share);
  }

  #view(demand: number): ShareView {
    const { tools, config } = this.#parts;
    const { entries, clock } = tools;
    const { scope, distribution, capacityName } = config;
    const heard = this.#others.value;
    this.#live = this.#others.nodes().length + 1;
    return {
      now: clock.now(),
      entries: heard,
      live: this.#live,
      reserved: 0,
      demand,
      livenessOf: (node) => (isInScope(entries, scope, node) ? entries.livenessOf(node) : 'gone'),
      capacityOf: (node) => (distribution === 'weightedByCapacity' ? tools.capacityOf(node, capacityName) : undefined),
    };
  }
}
