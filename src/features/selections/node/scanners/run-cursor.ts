/**
 * The cursor of a selection of runs: for each home, the range of numbers that is still to be read. A run keeps its
 * number, and later runs get higher ones. So a cursor stays valid whatever is started or deleted, and on any node. Pure.
 */

import * as v from 'valibot';
import { decodeValue, encodeValue } from '../../../../base/encoding/codec.ts';
import { QuorateError } from '../../../../base/errors.ts';
import { whole } from '../../../../protocols/store/declare.ts';

/** Neither bound belongs to the range. */
export type Range = readonly [above: number, below: number];

const schema = v.array(v.strictTuple([v.string(), v.strictTuple([whole(), whole()])]));

export const writeCursor = (ranges: ReadonlyMap<string, Range>): string =>
  Buffer.from(encodeValue([...ranges])).toString('base64url');

export function readCursor(cursor: string): Map<string, Range> {
  const decoded = decodeValue(Buffer.from(cursor, 'base64url'));
  if (decoded.ok && v.is(schema, decoded.value)) return new Map(decoded.value);
  const why = 'is not a cursor of runs. Pass the one from the previous page, unchanged';
  throw new QuorateError('INVALID_ARGUMENT', `after ${why}.`, { fields: { after: why } });
}
