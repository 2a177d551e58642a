/** Reads the rows of a channel for a batch. */
import { encodeValue } from '../../../base/encoding/codec.ts';
import { type RowReader, referencesIn } from '../../../protocols/store/declare.ts';
import { batchBytes, batchSize, type Envelope, type QueryOf, type RowsPage } from './commands.ts';
import { markOf } from './history.ts';
import { refusalAhead } from './refused.ts';
import { heads, type Parcel, parcels, sent } from './rows.ts';

/**
 * Returns as many rows as fit into a batch, or undefined if there are none in this version of the channel. Only the
 * first message may bring large values beyond `maxLargeBytes`. The others may share them, as a round's questions do.
 */
export function readPage(rows: RowReader, query: Omit<QueryOf<'read'>, 'kind'>): RowsPage | undefined {
  const { channel, version, after, until, maxBytes = batchBytes, maxLargeBytes = 0 } = query;
  const head = rows.get(heads, channel);
  if (head?.version !== version) return undefined;
  const envelopes: Envelope[] = [];
  let page: RowsPage | undefined;
  const hashes = new Set<string>();
  let largeBytes = 0;
  let inlineBytes = 0;
  const later = rows.range(sent, channel, { after: [...channel, after] }).take(batchSize);
  for (const [[, , number], [id, date, digest, gapUntil, stamp]] of later) {
    const parcel = rows.get(parcels, [id]);
    // A repeated result does no harm.
    const stamped = stamp !== undefined && channel[1] === 'calls' && { stamp };
    const envelope = parcel && {
      ...envelopeOf(parcel, refusalAhead(rows, channel[0], id, parcel)),
      number,
      ...stamped,
    };
    const brought = referencesIn(envelope).filter(({ hash }) => !hashes.has(hash));
    for (const { hash, bytes } of brought) {
      hashes.add(hash);
      largeBytes += bytes;
    }
    inlineBytes += encodeValue(envelope).length;
    const fits = inlineBytes <= maxBytes && (brought.length === 0 || largeBytes <= maxLargeBytes);
    if (number > until || (page !== undefined && !fits)) break;
    if (envelope !== undefined) envelopes.push(envelope);
    page = { end: markOf(head, { number, date, digest }), envelopes, gapUntil, bytes: inlineBytes + largeBytes };
    if (gapUntil !== undefined) break;
  }
  return page;
}

export const envelopeOf = ({ receiver, subject, message }: Parcel, withheld: Envelope['withheld']): Envelope =>
  withheld === undefined ? { receiver, subject, message } : { receiver, message: null, withheld };
