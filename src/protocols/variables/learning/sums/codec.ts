/** The bytes of segments, bases and pages, as docs/protocol/sums.md gives them. Any member may have written them. */

import { isUtf8 } from 'node:buffer';
import { attempt } from '../../../../base/catching.ts';
import { type Field, list, Reader, record, uint, Writer } from '../../../../base/encoding/byte-fields.ts';
import { laneCount } from '../evidence.ts';
import { compact, maxReporters, maxRows } from './compact.ts';
import {
  hasReceipt,
  isPoint,
  isRated,
  type Keyed,
  keyOfPoint,
  maxScore,
  maxSeriesBytes,
  type Rated,
  type Trial,
  type TrialEvent,
} from './events.ts';
import { lengthOf, maxRanges, type Range } from './ranges.ts';
import { eventsOf, outcomesOf, type Reporter, type Row, type Tally, weightOf } from './tally.ts';

/** A range of one writer's events. A summary lists only a few of them, and has the sums of the rest. */
export interface Segment extends Range {
  readonly events: readonly TrialEvent[];
  readonly tally: Tally;
}

export interface Base {
  /** Trials up to this stamp are deleted. */
  readonly since: number;
  readonly ranges: readonly Range[];
  readonly tally: Tally;
}

export interface Page {
  readonly number: number;
  readonly receipts: readonly Rated[];
}

interface Codec<T> {
  readonly maxBytes: number;
  encode(value: T): Uint8Array;
  /** Returns undefined for malformed input. */
  decode(bytes: unknown): T | undefined;
}

const version = 1;
/** Leaves room in a feed entry and in a plain map value, which take 32 KiB. */
const maxPartBytes = 30 * 1024;
const maxEvents = 512;
/** An event with every number at its longest, without the text of its point and context. */
const maxEventBytes = 50;
const maxHeaderBytes = 32;
/** Honest sums stay far below this, and the sum of all rows that a node can hold stays finite. */
const maxSum = 1e250;

export const hasLaterVersion = (bytes: unknown): boolean =>
  bytes instanceof Uint8Array && new Reader(bytes).uint() > version;

export const isSummary = (segment: Segment): boolean => segment.events.length < lengthOf(segment);

/** Tells how many events fit into a segment or a page, without encoding them. */
export class Capacity {
  readonly #points = new Set<string>();
  readonly #contexts = new Set<string>();
  #events: number;
  #bytes: number;

  constructor(share = 1) {
    this.#events = share * maxEvents;
    this.#bytes = share * maxPartBytes - maxHeaderBytes;
  }

  /** Reserves room for an event. Once it has returned false, it always does. */
  admits({ point, context }: TrialEvent): boolean {
    this.#events--;
    this.#bytes -= maxEventBytes;
    if (!this.#points.has(point)) this.#bytes -= Buffer.byteLength(point);
    if (!this.#contexts.has(context)) this.#bytes -= Buffer.byteLength(context);
    this.#points.add(point);
    this.#contexts.add(context);
    return this.#events >= 0 && this.#bytes >= 0;
  }
}

function checked<T>(field: Field<T>, isValid: (value: T) => boolean): Field<T> {
  return {
    write: field.write,
    read(reader) {
      const value = field.read(reader);
      reader.failed ||= !isValid(value);
      return value;
    },
  };
}

/** Writes a value in full the first time, and as its index after that. The field serves one byte string only. */
function interned<T>(field: Field<T>): Field<T> {
  const indexes = new Map<T, number>();
  const values: T[] = [];
  return {
    write(writer, value) {
      const isNew = !indexes.has(value);
      writer.uint(indexes.getOrInsertComputed(value, () => indexes.size));
      if (isNew) field.write(writer, value);
    },
    read(reader) {
      const index = reader.uint();
      reader.failed ||= index > values.length;
      if (index === values.length) values.push(field.read(reader));
      return values[index] as T;
    },
  };
}

/** Saturates, so that adding a hostile row to honest ones never makes a base that nobody can read. */
function bounded(field: Field<number>, most: number): Field<number> {
  return {
    write: (writer, value) => field.write(writer, Math.max(-most, Math.min(most, value))),
    read: checked(field, (value) => Math.abs(value) <= most).read,
  };
}

const float = Buffer.alloc(8);

/** Most scores are 0 or 1, so whole numbers have a short form. */
const real: Field<number> = {
  write(writer, value) {
    if (value === value >>> 0) {
      writer.uint(value + 1);
      return;
    }
    float.writeDoubleBE(value);
    writer.uint(0).fixed(float);
  },
  read(reader) {
    const short = reader.uint();
    if (short > 0) return short - 1;
    float.set(reader.fixed(8));
    return float.readDoubleBE() + 0;
  },
};

const label: Field<string> = {
  write: (writer, value) => writer.bytes(Buffer.from(value)),
  read(reader) {
    const bytes = reader.bytes(maxSeriesBytes);
    reader.failed ||= !isUtf8(bytes);
    return Buffer.from(bytes).toString();
  },
};

const pointKey = checked(label, (key) => {
  const point: unknown = attempt(() => JSON.parse(key), SyntaxError);
  return isPoint(point) && keyOfPoint(point) === key;
});

const kinds = { issued: 0, failed: 1, scored: 2 };
const kindField = bounded(uint, kinds.scored);
const scoreField = bounded(real, maxScore);

function eventField(): Field<TrialEvent> {
  const trial = record<Keyed<Trial>>({ point: interned(pointKey), context: interned(label), at: uint });
  return {
    write(writer, event) {
      trial.write(writer, event);
      if (!isRated(event)) {
        writer.uint(kinds.issued);
        return;
      }
      if (event.score === 'failed') writer.uint(kinds.failed);
      else scoreField.write(writer.uint(kinds.scored), event.score);
      writer.uint(event.id).uint(event.by).uint(event.ratedAt);
    },
    read(reader) {
      const { point, context, at } = trial.read(reader);
      const kind = kindField.read(reader);
      if (kind === kinds.issued) return { point, context, at };
      const score = kind === kinds.failed ? 'failed' : scoreField.read(reader);
      return { point, context, at, id: reader.uint(), by: reader.uint(), score, ratedAt: reader.uint() };
    },
  };
}

const isSound = (row: Row): boolean =>
  row.from <= row.until &&
  weightOf(row) > 0 &&
  (row.lanes !== 0 || outcomesOf(row) === 0) &&
  (row.rated > 0 ? row.squares >= 0 : row.sum === 0 && row.squares === 0);

function tallyField(): Field<Tally> {
  const stamp = interned(uint);
  const count = bounded(uint, Number.MAX_SAFE_INTEGER);
  const row = record<Row>({
    point: interned(pointKey),
    context: interned(label),
    lanes: bounded(uint, 2 ** laneCount - 1),
    from: stamp,
    until: stamp,
    issued: count,
    failed: count,
    rated: count,
    sum: bounded(real, maxSum),
    squares: bounded(real, maxSum),
  });
  return record<Tally>({
    rows: list(maxRows, checked(row, isSound)),
    reporters: list(maxReporters, record<Reporter>({ by: uint, at: uint })),
  });
}

function codecOf<T>(maxBytes: number, newField: () => Field<T>): Codec<T> {
  return {
    maxBytes,
    encode(value) {
      const writer = new Writer().uint(version);
      newField().write(writer, value);
      return writer.finish().slice();
    },
    decode(bytes) {
      if (!(bytes instanceof Uint8Array) || bytes.length > maxBytes) return undefined;
      const reader = new Reader(bytes);
      if (reader.uint() !== version) return undefined;
      const value = newField().read(reader);
      return reader.complete ? value : undefined;
    },
  };
}

const rangeFields = { writer: uint, start: uint, end: uint };
const rangeField = checked(record<Range>(rangeFields), (range) => lengthOf(range) > 0);

function fitsItsRange(segment: Segment): boolean {
  const summed = segment.tally.rows.reduce((total, row) => total + eventsOf(row), 0);
  return lengthOf(segment) >= Math.max(1, segment.events.length + summed);
}

export const segmentCodec: Codec<Segment> = codecOf(maxPartBytes, () =>
  checked(
    record<Segment>({ ...rangeFields, events: list(maxEvents, eventField()), tally: tallyField() }),
    fitsItsRange,
  ),
);

/** Only a base with hundreds of choices or writers outgrows a plain map value, and is stored as a large one. */
export const baseCodec: Codec<Base> = codecOf(3 * maxPartBytes, () =>
  record<Base>({ since: uint, ranges: list(maxRanges, rangeField), tally: tallyField() }),
);

export const pageCodec: Codec<Page> = codecOf(maxPartBytes, () =>
  record<Page>({ number: uint, receipts: list(maxEvents, checked(eventField(), hasReceipt) as Field<Rated>) }),
);

/** Compacts the tally of a base or a summary further, until its bytes fit. */
export function fitted<T extends Base | Segment>(codec: Codec<T>, whole: T): { value: T; bytes: Uint8Array } {
  let value = whole;
  for (let scale = 0.8; ; scale *= 0.8) {
    const bytes = codec.encode(value);
    if (bytes.length <= codec.maxBytes) return { value, bytes };
    value = { ...value, tally: compact(value.tally, scale) };
  }
}
