/**
 * Decides what a channel does while only couriers lead to its receiver. Pure.
 *
 * Intuition. The sender *seals* its rows into batches, which couriers carry for any time, and may drop, repeat and
 * reorder. The batches of one *series* follow each other without a gap. The receiver answers with a *receipt*, which has
 * its cursor. Whatever breaks the run of a series, such as a refusal or a restore, makes the sender begin the next at the
 * cursor that it knows. It keeps every row until a cursor has passed it, so a lost courier only costs time.
 *
 * Invariants:
 * - Each sealed row has its mark, so the receiver can cut off what has come by another path.
 * - A receipt moves the sender back only if the channel has not changed since its batch was sealed. So a late one never
 *   looks like a restore.
 * - A restored sender numbers nothing that was queued until it has seen a cursor, as on a connection.
 */
import { hash } from 'node:crypto';
import type { RowReader } from '../../../protocols/store/declare.ts';
import { type ChannelKey, type Mark, maxSealedBytes, type QueryOf, type SealingStep } from './commands.ts';
import { lastPlace, placeAt } from './head.ts';
import { isSameMark, isSameRow, markOf } from './history.ts';
import { nextSealable } from './numbering.ts';
import { readPage } from './pages.ts';
import { leavingAt } from './readings.ts';
import { type Head, heads, type Place } from './rows.ts';

type Known = QueryOf<'sealing'>;

/** Returns what must stay the same during a series. */
function termsOf({ origin, epochs, seenRefusals, setBackAt }: Head, keys: string): string {
  const terms = [keys, origin, epochs.at(-1)?.id, seenRefusals || 0, setBackAt];
  return hash('sha256', JSON.stringify(terms), 'base64url').slice(0, 22);
}

/** Returns undefined if there is nothing to do. */
export function nextStep(rows: RowReader, known: Known): SealingStep | undefined {
  const { channel, keys, sealed, isConnected } = known;
  const head = rows.get(heads, channel);
  if (head === undefined || head.isArriving) return undefined;
  const { version, acknowledged, epochs } = head;
  const terms = termsOf(head, keys);
  const last = lastPlace(rows, channel, head).number;
  const begin = (): SealingStep | undefined => sealAfter(rows, known, head, terms, undefined);
  // An empty series frees the couriers of what the connection has delivered.
  if (isConnected) return sealed?.hasMessages && Math.min(sealed.end, last) <= acknowledged ? begin() : undefined;

  const isSameTerms = sealed?.terms === terms;
  const canNumber = nextSealable(rows, channel).next().done !== true;
  const mustAsk = canNumber && epochs.at(-1)?.queued !== undefined && epochs.at(-1)?.after === last;
  const verb = isSameTerms ? verbOnReceipt(rows, known, head, mustAsk) : undefined;
  if (verb !== undefined) return { verb, version };
  if (head.left !== undefined) return { verb: 'number', version };

  const isBroken =
    sealed !== undefined &&
    (!isSameTerms || sealed.isStuck || (sealed.through ?? 0) > acknowledged || sealed.end > last);
  const isRunning = sealed !== undefined && !isBroken && sealed.end > acknowledged;
  if (isRunning && sealed.end < last) return sealAfter(rows, known, head, terms, sealed.end);
  if (!isRunning && (isBroken || last > acknowledged)) return begin();
  if (!mustAsk) return canNumber ? { verb: 'number', version } : undefined;
  const isAsking = sealed !== undefined && (isRunning || sealed.through === undefined);
  return isAsking ? undefined : begin();
}

function verbOnReceipt(
  rows: RowReader,
  { channel, receipt }: Known,
  head: Head,
  mustAsk: boolean,
): 'acknowledge' | 'replace' | 'abandon' | undefined {
  if (receipt === undefined) return undefined;
  const { origin, formerOrigin, cursor } = receipt;
  const isFresh = receipt.version === head.version;
  if (origin === undefined) return isFresh ? 'abandon' : undefined;
  if (![undefined, origin, formerOrigin].includes(head.origin)) return isFresh ? 'replace' : undefined;
  if (cursor === undefined) return undefined;
  if (isFresh) return mustAsk || origin !== head.origin || !isSameMark(cursor, head.cursor) ? 'acknowledge' : undefined;
  const own = cursor.number > head.acknowledged ? placeAt(rows, channel, head, cursor.number) : undefined;
  return own !== undefined && isSameRow(markOf(head, own), cursor) ? 'acknowledge' : undefined;
}

const markAt = (rows: RowReader, channel: ChannelKey, head: Head, number: number): Mark =>
  markOf(head, placeAt(rows, channel, head, number) as Place);

/** Without `sealedUntil`, the batch begins a series. One without rows only asks for the cursor. */
function sealAfter(
  rows: RowReader,
  { channel, sealed, maxBytes, isConnected }: Known,
  head: Head,
  terms: string,
  sealedUntil: number | undefined,
): SealingStep | undefined {
  const { version, origin, cursor, acknowledged } = head;
  const isFirst = sealedUntil === undefined;
  const after = sealedUntil ?? acknowledged;
  const page = isConnected
    ? undefined
    : readPage(rows, { channel, version, after, until: Number.MAX_SAFE_INTEGER, maxBytes });
  // A connection has numbered this message, and only a connection can take it.
  if (page !== undefined && page.bytes > maxSealedBytes + 2 * maxBytes) return undefined;
  const { end = cursor, envelopes = [], gapUntil } = page ?? {};
  // Versions leap at a restore, so a restored sender's series beats those that it has forgotten.
  const series = isFirst ? Math.max(version, (sealed?.series ?? 0) + 1) : (sealed?.series as number);
  const count = page === undefined ? 0 : end.number - after;
  const batch = { after: isFirst ? cursor : markAt(rows, channel, head, after), end, envelopes, gapUntil };
  return {
    verb: 'seal',
    version,
    origin,
    run: {
      series: series,
      terms,
      isFirst,
      after,
      end: after + count,
    },
    // Nobody knows how long the batch will travel, so a reading that a connection has numbered arrives as expired.
    batch: leavingAt(Number.MAX_SAFE_INTEGER, batch),
    marks: Array.from({ length: count }, (_, at) => markAt(rows, channel, head, after + 1 + at)),
  };
}

/**
 * At the receiver: tells what a sealed batch brings to a cursor. It is `passed` if the cursor is at its end or beyond.
 * It is `stuck` if the cursor is elsewhere, or names refusals that the sender must learn of first.
 */
export function fitOf(
  cursor: Mark,
  { after, end }: { readonly after: Mark; readonly end: Pick<Mark, 'number'> },
  marks: readonly Mark[],
): 'whole' | 'rest' | 'passed' | 'stuck' {
  if (isSameMark(cursor, after)) return marks.length === 0 ? 'passed' : 'whole';
  const at = marks.findIndex((mark) => isSameMark(mark, cursor));
  if (at >= 0) return at === marks.length - 1 ? 'passed' : 'rest';
  return cursor.number > end.number ? 'passed' : 'stuck';
}
