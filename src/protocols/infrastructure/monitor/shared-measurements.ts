/**
 * The measurements of one monitor across its scope. Publishes this node's measurements periodically while they change,
 * and merges those of the other live nodes. Without measurements, it sends nothing and runs no timers.
 */

import { QuorateError } from '../../../base/errors.ts';
import type { NodeId } from '../../../base/identity/node-id.ts';
import { Alarm } from '../../../base/runtime/alarm.ts';
import type { Value } from '../../../base/value.ts';
import { SharedFold } from '../../sharing/shared-fold.ts';
import type { InfrastructureTools } from '../tools.ts';
import { Aggregate, type Measured } from './aggregate.ts';
import { type MonitorEntry, monitorKey, monitorValue, parseMonitorEntry } from './monitor-entries.ts';
import { type MonitorConfig, measureDigest } from './monitor-options.ts';
import { SlidingSketch } from './sliding-sketch.ts';

/** Measurements within this many milliseconds are published together. */
const gatherMs = 20;
/** The minimum interval between a node's publications. */
const shortestPauseMs = 250;
/** The interval per participating node. If the window allows, all nodes together publish at most ten times a second. */
const pausePerNodeMs = 100;

/** Returns the interval between a node's publications: a twentieth of the window, up to a quarter with many nodes. */
export function publishPauseMs(windowMs: number, nodes: number): number {
  return Math.max(shortestPauseMs, windowMs / 20, Math.min(windowMs / 4, nodes * pausePerNodeMs));
}

interface ReceivedEntry extends MonitorEntry {
  readonly at: number;
}

/** The measurements that are currently in the window. */
export interface CurrentMeasurements {
  readonly aggregate: Aggregate;
  readonly nodes: readonly NodeId[];
  /** When the first measurement expires, or Infinity if there is none. */
  readonly until: number;
}

interface Others {
  /** The nodes with matching options. */
  readonly alike: ReadonlyMap<NodeId, ReceivedEntry>;
  /** A node with conflicting options, if any. */
  readonly odd: NodeId | undefined;
}

export class SharedMeasurements {
  readonly #tools: InfrastructureTools;
  readonly #options: MonitorConfig;
  readonly #digest: string;
  readonly #own: SlidingSketch;
  readonly #others: SharedFold<ReceivedEntry, Others>;
  readonly #onChange: (members: boolean) => void;
  #birth: number;
  /** Fires when a publication is due or measurements expire. */
  readonly #alarm: Alarm;
  /** Whether there are unpublished changes. If so, the alarm is set. */
  #dirty = false;
  #publishedAt = Number.NEGATIVE_INFINITY;
  #cached: CurrentMeasurements | undefined;
  #toldOfConflict = false;

  /**
   * `onChange` is called for new measurements; its argument is true if `members` may have changed.
   * Throws what `SharedEntries.set` throws.
   */
  constructor(tools: InfrastructureTools, options: MonitorConfig, onChange: (members: boolean) => void) {
    this.#tools = tools;
    this.#options = options;
    this.#digest = measureDigest(options);
    this.#own = new SlidingSketch(options.windowMs, tools.clock.now());
    // The present would repeat at each boot of a device, and agents would drop its first alert as a duplicate.
    this.#birth = tools.rng.below(tools.clock.wallNow());
    this.#alarm = new Alarm(tools.clock, () => this.#onAlarm());
    this.#onChange = onChange;
    this.#others = new SharedFold(tools, {
      key: monitorKey(options.id),
      scope: options.scope,
      parse: (value, node) => this.#parse(value, node),
      fold: (said) => {
        const isAlike = ([, { digest }]: [NodeId, ReceivedEntry]): boolean => digest === this.#digest;
        return { alike: new Map([...said].filter(isAlike)), odd: [...said].find((one) => !isAlike(one))?.[0] };
      },
      onChange: () => this.#onOthers(),
    });
    this.#learnBirth();
    try {
      this.#others.write(this.#value(undefined));
    } catch (error) {
      this.#others.stop();
      throw error;
    }
  }

  /** Names the first incident. Each node draws a past time, and the earliest counts. */
  get birth(): number {
    return this.#birth;
  }

  record(value: number): void {
    this.#own.add(value, this.#tools.clock.now());
    this.#cached = undefined;
    this.#markDirty();
    this.#onChange(false);
  }

  /** A message that names a live node with conflicting options, or undefined if there is none. */
  get conflict(): string | undefined {
    const { odd } = this.#others.value;
    return odd && this.#conflict(odd).message;
  }

  /** Returns the live nodes in scope with matching options, including this one. */
  members(): NodeId[] {
    return [this.#tools.entries.self, ...this.#others.value.alike.keys()];
  }

  /** Stops publishing. `forget` also withdraws this node's entry. */
  stop(forget: boolean): void {
    this.#others.stop();
    this.#alarm.cancel();
    if (forget) this.#others.withdraw();
  }

  /** Returns a consistent snapshot. A second call may differ, because measurements expire. */
  current(): CurrentMeasurements {
    const now = this.#tools.clock.now();
    if (this.#cached !== undefined && now < this.#cached.until) return this.#cached;
    this.#own.expire(now);
    const measured: Measured[] = [];
    const nodes: NodeId[] = [];
    let until = Number.POSITIVE_INFINITY;
    const take = (node: NodeId, one: Measured, expiresAt: number): void => {
      nodes.push(node);
      measured.push(one);
      until = Math.min(until, expiresAt);
    };
    if (!this.#own.isEmpty) {
      const own = { sketch: this.#own.merged(), coveredMs: this.#own.coveredMs(now) };
      take(this.#tools.entries.self, own, this.#own.nextExpiry() as number);
    }
    for (const [node, { measured: theirs, at }] of this.#others.value.alike) {
      // All of an entry's measurements predate its arrival. An honest node replaces it within one window.
      const expiresAt = at + this.#options.windowMs;
      if (theirs !== undefined && expiresAt > now) take(node, theirs, expiresAt);
    }
    this.#cached = { aggregate: new Aggregate(measured, this.#tools.liars), nodes, until };
    return this.#cached;
  }

  #onOthers(): void {
    this.#cached = undefined;
    // Publish the earliest birth, because incident ids derive from it.
    if (this.#learnBirth()) this.#markDirty();
    this.#onChange(true);
  }

  /** Adopts the earliest birth of all nodes. Returns true if it changed. */
  #learnBirth(): boolean {
    const before = this.#birth;
    for (const { birth } of this.#others.value.alike.values()) this.#birth = Math.min(this.#birth, birth);
    return this.#birth < before;
  }

  #parse(value: Value, node: NodeId): ReceivedEntry | undefined {
    const entry = parseMonitorEntry(value, this.#tools.clock.wallNow());
    if (entry === undefined) return undefined;
    if (entry.digest !== this.#digest && !this.#toldOfConflict) {
      this.#toldOfConflict = true;
      this.#tools.onError(this.#conflict(node), `monitor '${this.#options.id}'`);
    }
    return { ...entry, at: this.#tools.clock.now() };
  }

  #conflict(node: NodeId): QuorateError {
    return new QuorateError(
      'CONFLICT',
      `Monitor '${this.#options.id}' measures something else on ${this.#tools.entries.nameOf(node)}: metric, agent, window or scope differ. Their measurements are not merged; use the same options on all nodes, or another id.`,
      { id: this.#options.id, node },
    );
  }

  #markDirty(): void {
    if (this.#dirty) return;
    this.#dirty = true;
    this.#arm(this.#tools.clock.now());
  }

  #arm(now: number): void {
    if (this.#options.scope === 'node') return;
    const dueAt = this.#dirty ? Math.max(now + gatherMs, this.#publishedAt + this.#pauseMs) : Number.POSITIVE_INFINITY;
    const at = Math.min(dueAt, this.#own.nextExpiry() ?? Number.POSITIVE_INFINITY);
    // Wait at least 1 ms: because of rounding, a measurement may not have expired at its expiry time.
    this.#alarm.set(Math.max(now + 1, at));
  }

  #onAlarm(): void {
    const now = this.#tools.clock.now();
    if (this.#own.expire(now)) this.#dirty = true;
    if (this.#dirty && now >= this.#publishedAt + this.#pauseMs) this.#publish(now);
    this.#arm(now);
  }

  #publish(now: number): void {
    this.#dirty = false;
    this.#publishedAt = now;
    const own = { sketch: this.#own.merged(), coveredMs: this.#own.coveredMs(now) };
    // A failed write is repaired by the next publication. Local measurements still count on this node.
    this.#others.tryWrite(this.#value(this.#own.isEmpty ? undefined : own));
  }

  get #pauseMs(): number {
    return publishPauseMs(this.#options.windowMs, this.#others.value.alike.size + 1);
  }

  #value(measured: Measured | undefined): Value {
    return monitorValue({ digest: this.#digest, birth: this.#birth, measured });
  }
}
