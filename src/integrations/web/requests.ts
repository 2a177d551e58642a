/** What `fetch` handlers share: checking a bearer token, and reading a body of bounded size. */

import { isAscii } from 'node:buffer';
import { createHash, timingSafeEqual } from 'node:crypto';
import { ignoring } from '../../base/catching.ts';
import { decodeUtf8, withoutMark } from '../../base/encoding/text.ts';
import { isQuorateError, QuorateError } from '../../base/errors.ts';
import { measureJson } from '../../control/json-size.ts';
import type { Mesh, Principal } from '../../index.ts';
import type { HeapShare } from './heap-share.ts';

const bearerIn = (authorization: string | null | undefined): string | undefined =>
  /^bearer +(.+)$/i.exec(authorization ?? '')?.[1];

/** Reports whether an `Authorization` header carries this bearer token. Compares in constant time. */
export function hasToken(authorization: string | null | undefined, token: string): boolean {
  const given = bearerIn(authorization);
  const digest = (text: string): Buffer => createHash('sha256').update(text).digest();
  return given !== undefined && timingSafeEqual(digest(given), digest(token));
}

const isUnknownToken = (error: unknown): boolean =>
  isQuorateError(error, 'NOT_PERMITTED') && error.data['reason'] === 'token';

/** Resolves with the client of a request, or with undefined if it has the server's own token. Rejects like `access.verify`. */
export async function authenticate(
  { access }: Pick<Mesh, 'access'>,
  authorization: string | null | undefined,
  ownToken: string | undefined,
): Promise<Principal | undefined> {
  if (ownToken !== undefined && hasToken(authorization, ownToken)) return undefined;
  const token = bearerIn(authorization);
  if (token?.includes('.')) return access.verify(token);
  // This is a mistaken token of the server, unless the application's own `verify` knows it.
  const client = token && (await access.verify(token).catch(ignoring(isUnknownToken)));
  if (client) return client;
  throw new QuorateError('NOT_PERMITTED', 'Send the token of this API: Authorization: Bearer …', { reason: 'token' });
}

export interface BodyLimits {
  readonly maxBytes: number;
  /** Is charged with the memory. The caller releases it when the request has ended. */
  readonly share: HeapShare;
  /** May throw to refuse the next part. */
  onBytes?(bytes: number): void;
}

/**
 * Reads the body as text. Throws `PAYLOAD_TOO_LARGE` as soon as it is known to be too large, `RATE_LIMITED` if other
 * requests hold the memory, and `INVALID_ARGUMENT` if it is not UTF-8.
 */
export async function readText(
  request: Pick<Request, 'headers' | 'body'>,
  { maxBytes, share, onBytes }: BodyLimits,
): Promise<string> {
  const tooLarge = (): QuorateError =>
    new QuorateError('PAYLOAD_TOO_LARGE', `The request body is too large: the limit is ${maxBytes} bytes.`, {
      limit: maxBytes,
    });
  const announced = Number(request.headers.get('content-length')) || 0;
  if (announced > maxBytes) throw tooLarge();
  // Each character is held twice: in the text, and in a string that is parsed from it.
  share.check(2 * announced);
  const chunks: Uint8Array[] = [];
  let size = 0;
  // Cancelling would make many servers close the connection before the refusal is sent.
  for await (const chunk of request.body?.values({ preventCancel: true }) ?? []) {
    size += chunk.length;
    if (size > maxBytes) throw tooLarge();
    onBytes?.(chunk.length);
    share.take(2 * chunk.length);
    chunks.push(chunk);
  }
  const bytes = Buffer.concat(chunks);
  // One wide character makes V8 use two bytes for all.
  if (!isAscii(bytes)) share.take(2 * size);
  return withoutMark(decodeUtf8(bytes, 'The request body', 'Send UTF-8, without compression.'));
}

/** Reads a body that the caller will parse as JSON, and charges its values too. Also throws like `measureJson`. */
export async function readJsonText(request: Pick<Request, 'headers' | 'body'>, limits: BodyLimits): Promise<string> {
  const text = await readText(request, limits);
  limits.share.take(measureJson(text).memoryBytes);
  return text;
}

/** Returns the response to an error of `readJsonText`. Rethrows any other. */
export function refusalOfBody(error: unknown): Response {
  if (!isQuorateError(error)) throw error;
  const status = error.code === 'PAYLOAD_TOO_LARGE' ? 413 : error.code === 'RATE_LIMITED' ? 429 : 400;
  return new Response(`${error.message}\n`, { status });
}
