/**
 * The cursor of a scan over homes: for each home that has more, the *place* from which it is read on. A place does not
 * depend on an item that may be deleted, nor on a node.
 */

import * as v from 'valibot';
import { decodeValue, encodeValue } from '../../../../base/encoding/codec.ts';
import { QuorateError } from '../../../../base/errors.ts';
import { type Home, type Homes, servedBy } from '../../../../work/homes/homes.ts';
import { distinct } from '../../../../work/homes/listing.ts';

/** Returns the homes that have a store. That of a zone keeps queues and log entries even while no kind lives there. */
export const groupsOf = (homes: Homes): readonly Home[] =>
  homes.isAlone ? [homes.root] : distinct([...homes.all(), ...servedBy(homes)]);

export const writeCursor = (places: ReadonlyMap<string, unknown>): string =>
  encodeValue([...places]).toBase64({ alphabet: 'base64url', omitPadding: true });

export function readCursor<Place>(cursor: string, place: v.GenericSchema<unknown, Place>): Map<string, Place> {
  const decoded = decodeValue(Buffer.from(cursor, 'base64url'));
  const parsed = v.safeParse(v.array(v.strictTuple([v.string(), place])), decoded.ok && decoded.value);
  if (parsed.success) return new Map(parsed.output as [string, Place][]);
  const why = 'is not a cursor of this selection. Pass the one from the previous page, unchanged';
  throw new QuorateError('INVALID_ARGUMENT', `after ${why}.`, { fields: { after: why } });
}
