/**
 * Encodes a sketch, and decodes one from untrusted bytes.
 *
 * Format: `1 | zeros | negative bins | positive bins`. All numbers are varints.
 * Bins: `number of non-empty buckets | lowest bucket (zigzag) | for each bucket: distance from the previous, count`.
 * Sum, minimum and maximum are sent separately.
 */
import { Reader, Writer } from '../../../base/encoding/byte-fields.ts';
import { bucketRange, DDSketch, maxBins, type SketchBins } from './ddsketch.ts';

const version = 1;
/** Enough for full bins with counts in the billions; the entry's own limit is 32 KiB. */
export const maxSketchBytes = 16_384;
/** The maximum count per bucket. It exceeds any real count, and sums over a thousand nodes stay exact. */
const maxCount = 2 ** 40;

export function encodeSketch(sketch: DDSketch): Uint8Array {
  const writer = new Writer().uint(version).uint(sketch.zeros);
  writeBins(writer, sketch.negative);
  writeBins(writer, sketch.positive);
  return writer.finish();
}

function writeBins(writer: Writer, bins: SketchBins): void {
  const buckets = bins.sorted();
  writer.uint(buckets.length);
  let before = buckets[0]?.[0];
  if (before === undefined) return;
  writer.uint(before < 0 ? -2 * before - 1 : 2 * before);
  for (const [bucket, count] of buckets) {
    writer.uint(bucket - before).uint(Math.min(maxCount, count));
    before = bucket;
  }
}

/** Decodes a sketch, or returns undefined if it is malformed. The caller sets sum, minimum and maximum. */
export function decodeSketch(bytes: Uint8Array): DDSketch | undefined {
  if (bytes.length > maxSketchBytes) return undefined;
  const reader = new Reader(bytes);
  if (reader.uint() !== version) return undefined;
  const sketch = new DDSketch();
  sketch.zeros = reader.uint();
  if (sketch.zeros > maxCount) return undefined;
  if (!readBins(reader, sketch.negative) || !readBins(reader, sketch.positive)) return undefined;
  return reader.complete ? sketch : undefined;
}

function readBins(reader: Reader, bins: SketchBins): boolean {
  const length = reader.uint();
  if (length > maxBins) return false;
  if (length === 0) return true;
  const zigzag = reader.uint();
  let bucket = zigzag % 2 === 1 ? -(zigzag + 1) / 2 : zigzag / 2;
  const lowest = bucket;
  if (lowest < bucketRange.low) return false;
  for (let n = 0; n < length; n++) {
    const distance = reader.uint();
    const count = reader.uint();
    if (distance > 0 !== n > 0) return false;
    bucket += distance;
    if (bucket > bucketRange.high || bucket - lowest >= maxBins) return false;
    // This also catches truncated input, because the reader returns 0 past the end.
    if (count < 1 || count > maxCount) return false;
    bins.add(bucket, count);
  }
  return true;
}
