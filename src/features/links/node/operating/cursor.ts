/** The cursor of a selection that names sites. Its size does not grow with the fleet. Pure. */
import * as v from 'valibot';
import { invalid } from '../../../../base/checks/arguments.ts';
import { decodeValue, encodeValue } from '../../../../base/encoding/codec.ts';

const schema = v.object({
  /** The cursor in the hub's own homes, until those are read. */
  own: v.optional(v.string()),
  /** The last site by name that has been asked. */
  last: v.string(),
  /** The sites up to `last` that may have more, in the order of their next turns, each with its own cursor. */
  open: v.array(v.tuple([v.string(), v.optional(v.string())])),
});

export type Cursor = v.InferOutput<typeof schema>;
export type Place = Cursor['open'][number];

export const writeCursor = (cursor: Cursor): string =>
  encodeValue(cursor).toBase64({ alphabet: 'base64url', omitPadding: true });

export function readCursor(written: string): Cursor {
  const decoded = decodeValue(Buffer.from(written, 'base64url'));
  if (decoded.ok && v.is(schema, decoded.value)) return decoded.value;
  throw invalid('The selection cannot go on', { after: 'must be the cursor from its previous page, unchanged' });
}
