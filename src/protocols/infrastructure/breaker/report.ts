/**
 * The report that a node publishes about one agent under `breaker/<id>/<agent>`, and its codec. Reports of other nodes
 * are untrusted; a parsed report is only a few numbers. Times are wall-clock milliseconds, so nodes can compare them.
 */
import * as v from 'valibot';
import type { Value } from '../../../base/value.ts';

export interface Report {
  /** The number of closings that the node has seen. The other fields refer to this generation. */
  readonly generation: number;
  /** The node's vote: capped failures and successes (tally.ts). `sequence` increases whenever the vote changes. */
  readonly failures: number;
  readonly successes: number;
  readonly sequence: number;
  /** Set if the node considers the breaker open in the whole scope: the round (failed probes so far) and its start. */
  readonly open: { readonly round: number; readonly at: number } | undefined;
  /** Set if the node has calls to make, and is therefore a candidate for probes. */
  readonly wants: { readonly round: number; readonly at: number } | undefined;
  /** Set while the node is probing: the slot, and the latest end of the probe. */
  readonly probe: { readonly round: number; readonly slot: number; readonly until: number } | undefined;
  /** Set if the node's probe failed. `since` is when it became a candidate, which shows that it owned the slot. */
  readonly failed:
    | { readonly round: number; readonly slot: number; readonly since: number; readonly at: number }
    | undefined;
  /** Set if the node closed that generation, by a probe in the given slot or by a reset (slot `byHand`). */
  readonly closed:
    | { readonly generation: number; readonly round: number; readonly slot: number; readonly since: number }
    | undefined;
  /** The end of a manual trip on the node: 0 if there is none, Infinity if it is indefinite. */
  readonly trippedUntil: number;
}

export const silentReport: Report = {
  generation: 0,
  failures: 0,
  successes: 0,
  sequence: 0,
  open: undefined,
  wants: undefined,
  probe: undefined,
  failed: undefined,
  closed: undefined,
  trippedUntil: 0,
};

/** The slot number that marks a manual reset instead of a probe. */
export const byHand = -1;

/** Encodes a report as lists of numbers under one-letter keys. Unset fields are omitted. */
export function encodeReport(report: Report): { readonly [key: string]: Value } {
  const { generation, failures, successes, sequence, open, wants, probe, failed, closed, trippedUntil } = report;
  return {
    g: generation,
    v: [failures, successes, sequence],
    ...(open && { o: [open.round, open.at] }),
    ...(wants && { w: [wants.round, wants.at] }),
    ...(probe && { p: [probe.round, probe.slot, probe.until] }),
    ...(failed && { f: [failed.round, failed.slot, failed.since, failed.at] }),
    ...(closed && { c: [closed.generation, closed.round, closed.slot, closed.since] }),
    ...(trippedUntil > 0 && { t: trippedUntil === Infinity ? [] : [trippedUntil] }),
  };
}

const count = v.pipe(v.number(), v.safeInteger(), v.minValue(0));
const amount = v.pipe(v.number(), v.minValue(0), v.maxValue(1e9));
/** A timestamp within the range of `Date`. */
const time = v.pipe(v.number(), v.minValue(0), v.maxValue(8.64e15));

const schema = v.object({
  g: count,
  v: v.strictTuple([amount, amount, count]),
  o: v.optional(v.strictTuple([count, time])),
  w: v.optional(v.strictTuple([count, time])),
  p: v.optional(v.strictTuple([count, count, time])),
  f: v.optional(v.strictTuple([count, count, time, time])),
  c: v.optional(v.strictTuple([count, count, v.union([v.literal(byHand), count]), time])),
  t: v.optional(v.union([v.strictTuple([]), v.strictTuple([time])])),
});

/** Parses another node's report. Returns undefined if it is malformed. */
export function parseReport(value: Value): Report | undefined {
  const parsed = v.safeParse(schema, value);
  if (!parsed.success) return undefined;
  const { g: generation, v: vote, o, w, p, f, c, t } = parsed.output;
  const [failures, successes, sequence] = vote;
  return {
    generation,
    failures,
    successes,
    sequence,
    open: o && { round: o[0], at: o[1] },
    wants: w && { round: w[0], at: w[1] },
    probe: p && { round: p[0], slot: p[1], until: p[2] },
    failed: f && { round: f[0], slot: f[1], since: f[2], at: f[3] },
    closed: c && { generation: c[0], round: c[1], slot: c[2], since: c[3] },
    trippedUntil: t === undefined ? 0 : (t[0] ?? Infinity),
  };
}
