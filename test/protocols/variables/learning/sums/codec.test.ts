/** The bytes of segments, bases and pages. */
import fc from 'fast-check';
import { expect, it } from 'vitest';
import {
  baseCodec,
  pageCodec,
  type Segment,
  segmentCodec,
} from '../../../../../src/protocols/variables/learning/sums/codec.ts';
import { eventOfRating, maxScore } from '../../../../../src/protocols/variables/learning/sums/events.ts';
import { Ledger } from '../../../../../src/protocols/variables/learning/sums/ledger.ts';
import { emptyTally, type Row, tallyOf } from '../../../../../src/protocols/variables/learning/sums/tally.ts';
import { bytesOf, give, rating, Store, totalOf } from './world.ts';

const event = eventOfRating(rating(5));
const row = tallyOf([event]).rows[0] as Row;
const segment: Segment = { writer: 1, start: 0, end: 9, events: [event], tally: emptyTally };
const withRow = (fields: Partial<Row>): Segment => ({
  ...segment,
  tally: { rows: [{ ...row, ...fields }], reporters: [] },
});

it('passes on whatever a ledger accepts', () => {
  const text = fc.oneof(fc.string({ unit: 'binary' }), fc.constantFrom('__proto__', 'toJSON', '\ud800', '\ufeff', '7'));
  const number = fc.double({ min: -maxScore, max: maxScore, noNaN: true });
  const whole = fc.maxSafeNat();
  const point = fc.dictionary(text, fc.oneof(text, number, fc.boolean()), { maxKeys: 3 });
  const ratings = fc.array(
    fc.record({ point, context: text, at: whole, id: whole, by: whole, score: number, ratedAt: whole }),
  );
  fc.assert(
    fc.property(ratings, (all) => {
      const ledger = new Ledger(1);
      for (const one of all) ledger.rate(one);
      const cells = ledger.cells();
      expect(give(new Ledger(2), bytesOf(ledger)).cells()).toEqual(cells);
      new Store().save(ledger);
      expect(totalOf(ledger.cells()).rated).toBe(totalOf(cells).rated);
      expect(ledger.needsSave).toBe(false);
    }),
  );
});

it.each([
  { score: Number.NaN },
  { score: 1e101 },
  { point: { x: Number.NaN } },
  { at: 0.5 },
  { id: -1 },
  { context: 'é'.repeat(2_048) },
])('refuses to record rating %#, which other nodes could not read', (fields) => {
  expect(() => new Ledger(1).rate(rating(1, fields))).toThrow(RangeError);
});

it.each<[string, Segment]>([
  ['an empty range', { ...segment, end: 0, events: [] }],
  ['more trials than its range', withRow({ rated: 9 })],
  ['a score that is not a number', { ...segment, events: [{ ...event, score: Number.NaN }] }],
  ['a nested point', withRow({ point: '{"a":{}}' })],
  ['a second spelling of a point', withRow({ point: '{"b":1,"a":1}' })],
  ['a period that runs backwards', withRow({ from: 6 })],
  ['negative squares', withRow({ squares: -1 })],
  ['a sum without ratings', withRow({ rated: 0, issued: 1 })],
])('refuses a segment with %s', (_, malformed) => {
  expect(segmentCodec.decode(segmentCodec.encode(withRow({})))).toEqual(withRow({}));
  expect(segmentCodec.decode(segmentCodec.encode(malformed))).toBeUndefined();
});

it('can still save after any damaged or extreme input', () => {
  const most = Number.MAX_SAFE_INTEGER;
  const { tally } = withRow({ rated: most, sum: 1e250, squares: 1e250 });
  const samples = [
    segmentCodec.encode(withRow({ sum: 0.5 })),
    baseCodec.encode({ since: 1, ranges: [segment, { writer: 2, start: 1, end: 4 }], tally }),
    pageCodec.encode({ number: 0, receipts: [event] }),
  ];
  const changes = fc.array(fc.tuple(fc.nat(), fc.nat(255)), { maxLength: 3 });
  const damaged = fc.tuple(fc.constantFrom(...samples), changes).map(([sample, all]) => {
    const bytes = sample.slice();
    for (const [at, byte] of all) bytes[at % bytes.length] = byte;
    return bytes;
  });
  fc.assert(
    fc.property(fc.oneof({ arbitrary: damaged, weight: 8 }, fc.uint8Array(), fc.anything()), (input) => {
      const ledger = new Ledger(2);
      ledger.take(input);
      ledger.takeBase(input);
      ledger.takePage(0, input);
      ledger.rate(rating(5, { ratedAt: 6 }));
      new Store().save(ledger);
      expect(ledger.needsSave).toBe(false);
      expect(Object.values(totalOf(ledger.cells())).every(Number.isFinite)).toBe(true);
    }),
    { numRuns: 1_500 },
  );
});
