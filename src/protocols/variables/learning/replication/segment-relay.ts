/**
 * Passes on the segments that the validators lack, through the feeds, which need no quorum. A node publishes each
 * segment that it knows, unless another live node does. So a trial outlasts the node that has reported it.
 */

import { Alarm } from '../../../../base/runtime/alarm.ts';
import type { Value } from '../../../../base/value.ts';
import { type EntryKey, entryKeys } from '../../../sharing/entry-keys.ts';
import type { SharedFoldTools } from '../../../sharing/shared-fold.ts';

const segmentKey = entryKeys.trialSegment;
/** The least time between two rounds of writes to the feed. */
const publishMs = 250;

/** Returns the variable whose segment a feed has under this key. */
export const variableOfSegment = (key: string): string | undefined =>
  key.startsWith(segmentKey.prefix) ? key.slice(segmentKey.prefix.length, key.lastIndexOf('/')) : undefined;

export interface RelayedSegments {
  readonly variable: string;
  /** Of two segments with one key, that with the higher `end` includes the other. */
  list(): readonly { readonly key: string; readonly end: number; readonly bytes: Uint8Array }[];
  /** Returns undefined if it refuses the segment. */
  take(bytes: Value): { readonly end: number } | undefined;
}

export class SegmentRelay {
  readonly #tools: SharedFoldTools;
  readonly #segments: RelayedSegments;
  /** The end of each entry that was taken, so that it is parsed once. */
  readonly #ends = new WeakMap<Uint8Array, number>();
  readonly #published = new Map<EntryKey, Uint8Array>();
  readonly #publishing: Alarm;
  #publishFrom = 0;
  #hasReportedFailure = false;

  constructor(tools: SharedFoldTools, segments: RelayedSegments) {
    this.#tools = tools;
    this.#segments = segments;
    this.#publishing = new Alarm(tools.clock, () => this.publish());
  }

  /** Takes the segments of the live feeds and of `former`, the entries that were on disk at the start. */
  read(former: readonly Value[] = []): void {
    for (const segment of former) this.#segments.take(segment);
    for (const key of this.#tools.entries.keys())
      if (variableOfSegment(key) === this.#segments.variable) this.onKey(key);
    this.publishSoon();
  }

  /** Takes the other nodes' entries under a key that has changed. */
  onKey(key: string): void {
    const { entries, clock } = this.#tools;
    for (const [node, bytes] of entries.of(key)) {
      if (node === entries.self || this.#ends.has(bytes as Uint8Array)) continue;
      const taken = this.#segments.take(bytes);
      if (taken === undefined) entries.countMalformed();
      else this.#ends.set(bytes as Uint8Array, taken.end);
    }
    // A segment is usually withdrawn because it was saved, and the new base is on its way to this node.
    this.#publishing.setBy(clock.now() + publishMs);
  }

  publishSoon(): void {
    this.#publishing.setBy(this.#publishFrom);
  }

  stop(): void {
    this.publish();
    this.#publishFrom = Number.POSITIVE_INFINITY;
  }

  publish(): void {
    const due = new Map<EntryKey, Uint8Array>();
    for (const segment of this.#segments.list()) {
      const key = segmentKey(`${this.#segments.variable}/${segment.key}`);
      if (!this.#isLeftToOthers(key, segment.end)) due.set(key, segment.bytes);
    }
    for (const key of this.#published.keys()) {
      if (due.has(key)) continue;
      this.#published.delete(key);
      this.#tools.entries.delete(key);
    }
    for (const [key, bytes] of due) if (this.#published.get(key) !== bytes) this.#write(key, bytes);
    // This node's own writes have set the alarm.
    this.#publishing.cancel();
  }

  /** Of two nodes that publish the same segment, the one with the lower id goes on. */
  #isLeftToOthers(key: EntryKey, end: number): boolean {
    const { entries } = this.#tools;
    return [...entries.of(key)].some(([node, bytes]) => {
      const theirs = node === entries.self ? undefined : this.#ends.get(bytes as Uint8Array);
      return theirs !== undefined && theirs >= end && (node < entries.self || !this.#published.has(key));
    });
  }

  #write(key: EntryKey, bytes: Uint8Array): void {
    const { entries, clock, onError } = this.#tools;
    this.#publishFrom = clock.now() + publishMs;
    try {
      entries.set(key, bytes);
      this.#published.set(key, bytes);
    } catch (error) {
      // The feed is full. The segment stays in memory, and is part of the next save.
      if (!this.#hasReportedFailure) onError(error, `sharing the trials of variable '${this.#segments.variable}'`);
      this.#hasReportedFailure = true;
    }
  }
}
