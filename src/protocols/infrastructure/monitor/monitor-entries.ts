/**
 * The entries that monitors write to the store `entries`, and their validation.
 * - `monitor/<id>`: shows that the node has the monitor, and holds its measurements.
 * - `alert/<id>`: the latest alert state known to the owner.
 *
 * Parsing another node's entry yields a bounded value, or undefined.
 */
import * as v from 'valibot';
import type { NodeId } from '../../../base/identity/node-id.ts';
import type { Value } from '../../../base/value.ts';
import { type EntryKey, entryKeys } from '../../sharing/entry-keys.ts';
import type { Measured } from './aggregate.ts';
import { type AlertState, changesPerIncident } from './incident.ts';
import { decodeSketch, encodeSketch } from './sketch-bytes.ts';

export const monitorKey = (id: string): EntryKey => entryKeys.monitor(id);
export const alertKey = (id: string): EntryKey => entryKeys.alert(id);

/** How far another node's timestamp may be ahead of this node's clock, in milliseconds. */
export const maxAheadMs = 60_000;

const finite = v.pipe(v.number(), v.finite());
const level = v.picklist(['ok', 'warning', 'critical']);
const text = (longest: number) => v.pipe(v.string(), v.minLength(1), v.maxLength(longest));
const stamp = v.pipe(finite, v.minValue(0));

const monitorSchema = v.object({
  d: v.pipe(v.string(), v.regex(/^[0-9a-f]{16}$/)),
  b: stamp,
  s: v.optional(v.unknown()),
});

const measuredSchema = v.object({
  s: v.instance(Uint8Array),
  sum: finite,
  min: finite,
  max: finite,
  ms: stamp,
});

const alertSchema = v.object({
  i: text(256),
  l: level,
  p: level,
  c: v.pipe(v.number(), v.integer(), v.minValue(0), v.maxValue(changesPerIncident - 1)),
  v: v.optional(finite),
  t: v.optional(finite),
  at: stamp,
  // Not necessarily the author: a node that takes over an alert keeps the name of the node that raised it.
  r: text(128),
  told: v.boolean(),
});

export interface MonitorEntry {
  /** The result of `measureDigest`. Only entries with equal digests are merged. */
  readonly digest: string;
  /** The earliest known of the past times that nodes have drawn for the monitor. */
  readonly birth: number;
  /** Undefined if the window is empty. */
  readonly measured: Measured | undefined;
}

export function monitorValue({ digest, birth, measured }: MonitorEntry): Value {
  if (measured === undefined) return { d: digest, b: birth };
  const { sketch, coveredMs } = measured;
  const { sum, min, max } = sketch;
  return { d: digest, b: birth, s: encodeSketch(sketch), sum, min, max, ms: coveredMs };
}

/** Parses an entry. Rejects timestamps far ahead of this node's `wallNow`, which no honest one could supersede. */
export function parseMonitorEntry(value: Value, wallNow: number): MonitorEntry | undefined {
  const parsed = v.safeParse(monitorSchema, value);
  if (!parsed.success || parsed.output.b > wallNow + maxAheadMs) return undefined;
  const { d: digest, b: birth, s: bytes } = parsed.output;
  if (bytes === undefined) return { digest, birth, measured: undefined };
  const measured = parseMeasured(value);
  return measured === undefined ? undefined : { digest, birth, measured };
}

function parseMeasured(value: Value): Measured | undefined {
  const parsed = v.safeParse(measuredSchema, value);
  if (!parsed.success) return undefined;
  const { s: bytes, sum, min, max, ms: coveredMs } = parsed.output;
  const sketch = decodeSketch(bytes);
  if (sketch === undefined || sketch.count === 0 || min > max) return undefined;
  // The sum must lie between count × min and count × max, allowing for rounding.
  const give = 1e-6 * sketch.count * Math.max(Math.abs(min), Math.abs(max));
  if (sum < min * sketch.count - give || sum > max * sketch.count + give) return undefined;
  return { sketch: Object.assign(sketch, { sum, min, max }), coveredMs };
}

export function alertValue(state: AlertState): Value {
  const { incident, level, previous, change, value, threshold, at, raisedBy, told } = state;
  const crossed = threshold === undefined ? {} : { t: threshold };
  return { i: incident, l: level, p: previous, c: change, v: value, ...crossed, at, r: raisedBy, told };
}

export function parseAlertEntry(value: Value, wallNow: number): AlertState | undefined {
  const parsed = v.safeParse(alertSchema, value);
  if (!parsed.success || parsed.output.at > wallNow + maxAheadMs) return undefined;
  const { i: incident, l, p: previous, c: change, v: figure, t: threshold, at, r, told } = parsed.output;
  return { incident, level: l, previous, change, value: figure, threshold, at, raisedBy: r as NodeId, told };
}
