/** The ticket of a trial. It describes the trial fully, so that issuing stores only a count, and any node can rate it. */

import * as v from 'valibot';
import { text, wholeFrom } from '../../../base/checks/arguments.ts';
import { decodeValue, encodeValue } from '../../../base/encoding/codec.ts';
import { variableName } from '../definition.ts';
import type { Point } from './evidence.ts';
import { maxSeriesBytes } from './sums/events.ts';

export interface Ticket {
  readonly variable: string;
  /** Whether its score must be from 0 to 1. */
  readonly isBounded: boolean;
  readonly point: Point;
  readonly context: string;
  /** The stamp of its issue. */
  readonly at: number;
  /** The hash of its reporter. */
  readonly by: number;
  /** A random number from 1 to `maxNonce`, by which a repeated rating is recognised. */
  readonly nonce: number;
}

export const maxNonce = 2 ** 48 - 1;
/**
 * The context of a trial. More is refused with `INVALID_ARGUMENT`.
 * @limit Settings
 */
export const maxContextBytes = 128;
export const contextText = text(maxContextBytes);
const maxTicketLength = 8_192;
const format = 1;

const fields = v.strictTuple([
  v.literal(format),
  variableName,
  v.boolean(),
  v.array(v.strictTuple([v.string(), v.union([v.string(), v.boolean(), v.pipe(v.number(), v.finite())])])),
  v.union([v.literal(''), contextText]),
  wholeFrom(1, Number.MAX_SAFE_INTEGER),
  wholeFrom(0, 2 ** 32 - 1),
  wholeFrom(1, maxNonce),
]);

export function writeTicket({ variable, isBounded, point, context, at, by, nonce }: Ticket): string {
  const bytes = encodeValue([format, variable, isBounded, Object.entries(point), context, at, by, nonce]);
  return bytes.toBase64({ alphabet: 'base64url', omitPadding: true });
}

/** Parses untrusted input, and returns undefined if it is malformed. A seal may follow a dot, and is not checked. */
export function readTicket(id: unknown): Ticket | undefined {
  if (typeof id !== 'string' || id.length > maxTicketLength) return undefined;
  const [body = ''] = id.split('.', 1);
  const decoded = decodeValue(Buffer.from(body, 'base64url'));
  if (!decoded.ok || !v.is(fields, decoded.value)) return undefined;
  const [, variable, isBounded, settings, context, at, by, nonce] = decoded.value;
  if (settings.some(([name]) => name === '__proto__')) return undefined;
  if (Buffer.byteLength(JSON.stringify([context, settings])) > maxSeriesBytes) return undefined;
  const ticket = { variable, isBounded, point: Object.fromEntries(settings), context, at, by, nonce };
  // The decoder of base64 skips stray characters.
  return writeTicket(ticket) === body ? ticket : undefined;
}
