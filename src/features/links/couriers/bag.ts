/**
 * The rules by which a courier keeps sealed batches and receipts, and tells another what it lacks. Pure.
 *
 * A *stream* is a channel as couriers see it. Of each, a courier keeps one series: the best receipt, and the batches
 * behind that, without a gap. All that the rules read is signed by the sender or the receiver. So a courier can drop
 * its own copy, and cannot make another drop one.
 */
import * as v from 'valibot';
import { sealedRun } from '../../messages/channels/commands.ts';
import { count, key, word } from '../wire/shapes.ts';

/** A site, or `hubName`. */
const party = word;

/** `id` tells the channels of two parties apart. */
export const streamKey = v.object({ from: party, to: party, id: word });
export type StreamKey = v.InferOutput<typeof streamKey>;

const ofSeries = { ...streamKey.entries, fromKey: key, toKey: key, series: count, terms: word };

/** What a courier can read of a batch or a receipt. One that `isStuck` ends its series. */
export const label = v.variant('kind', [
  v.object({ kind: v.literal('batch'), ...sealedRun.entries, ...ofSeries, messages: count }),
  v.object({ kind: v.literal('receipt'), ...ofSeries, through: count, isStuck: v.boolean() }),
]);
export type Label = v.InferOutput<typeof label>;

/** What a courier has of a stream. `through` is that of its receipt. It has the rows behind that, up to `end`. A series without messages only asks for the cursor. */
export const stream = v.object({
  ...ofSeries,
  end: count,
  through: v.optional(count),
  isStuck: v.boolean(),
  hasMessages: v.boolean(),
});
export type Stream = v.InferOutput<typeof stream>;

/**
 * A device with a new key may have gone back in time, so its series count anew. Only its present key is ever taken. A
 * sender that has gone back may use a number twice. One of the two then wins everywhere, and the sender goes on from it.
 */
function supersedes({ fromKey, series, terms }: Pick<Stream, 'fromKey' | 'series' | 'terms'>, held?: Stream): boolean {
  if (held === undefined || fromKey !== held.fromKey) return true;
  return series === held.series ? terms > held.terms : series > held.series;
}

export const isSameSeries = (given: Pick<Stream, 'fromKey' | 'series' | 'terms'>, held: Stream | undefined): boolean =>
  given.fromKey === held?.fromKey && given.series === held.series && given.terms === held.terms;

const hasBetterReceipt = (given: Pick<Stream, 'through' | 'isStuck'>, held: Stream): boolean =>
  !held.isStuck && (given.isStuck || (given.through ?? -1) > (held.through ?? -1));

/** Returns the stream with a batch or a receipt, or undefined if that is of no use to it. */
export function merged(held: Stream | undefined, given: Label): Stream | undefined {
  const { from, to, id, fromKey, toKey, series, terms } = given;
  const begun = { from, to, id, fromKey, toKey, series, terms };
  const same = isSameSeries(given, held) ? held : undefined;
  if (same === undefined && !supersedes(given, held)) return undefined;
  if (given.kind === 'receipt') {
    const { through, isStuck } = given;
    if (same !== undefined && !hasBetterReceipt(given, same)) return undefined;
    return {
      ...begun,
      end: Math.max(through, same?.end ?? 0),
      through,
      isStuck,
      hasMessages: same?.hasMessages ?? false,
    };
  }
  const { end } = given;
  const hasMessages = end > given.after;
  if (same === undefined) return given.isFirst ? { ...begun, end, isStuck: false, hasMessages } : undefined;
  return !same.isStuck && given.after <= same.end && end > same.end ? { ...same, end, hasMessages } : undefined;
}

/** The batches of a series that end behind `after`, or all. */
export const want = v.object({ receipt: v.boolean(), batches: v.optional(v.object({ after: v.optional(count) })) });
export type Want = v.InferOutput<typeof want>;

/** Whether a stream has batches that its receiver has not answered. */
export const isPending = ({ end, through = -1, isStuck }: Stream): boolean => !isStuck && end > through;

/** Returns what a courier lacks of an offered stream, if anything. */
export function wantOf(held: Stream | undefined, offered: Stream): Want | undefined {
  const same = isSameSeries(offered, held) ? held : undefined;
  if (same === undefined && !supersedes(offered, held)) return undefined;
  const receipt = offered.through !== undefined && (same === undefined || hasBetterReceipt(offered, same));
  const lacksBatches = isPending(offered) && (same === undefined || (!same.isStuck && offered.end > same.end));
  return receipt || lacksBatches ? { receipt, ...(lacksBatches && { batches: { after: same?.end } }) } : undefined;
}
