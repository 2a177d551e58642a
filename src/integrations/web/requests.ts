/** What `fetch` handlers share: checking a bearer token, and reading a body of bounded size. */
import { createHash, timingSafeEqual } from 'node:crypto';
import { messageOf, QuorateError } from '../../base/errors.ts';

/** Reports whether an `Authorization` header carries this bearer token. Compares in constant time. */
export function hasToken(authorization: string | null | undefined, token: string): boolean {
  const given = /^bearer +(.+)$/i.exec(authorization ?? '')?.[1];
  const digest = (text: string): Buffer => createHash('sha256').update(text).digest();
  return given !== undefined && timingSafeEqual(digest(given), digest(token));
}

/**
 * Reads the body as text: UTF-8, or UTF-16 if a byte order mark says so. Throws `PAYLOAD_TOO_LARGE` as soon as it is
 * known to exceed `maxBytes`, and `INVALID_ARGUMENT` if it is not text. `onBytes` may throw to refuse the next part.
 */
export async function readText(request: Request, maxBytes: number, onBytes?: (bytes: number) => void): Promise<string> {
  const tooLarge = (): QuorateError =>
    new QuorateError('PAYLOAD_TOO_LARGE', `The request body is too large: the limit is ${maxBytes} bytes.`, {
      limit: maxBytes,
    });
  if (Number(request.headers.get('content-length')) > maxBytes) throw tooLarge();
  const chunks: Uint8Array[] = [];
  let size = 0;
  // Cancelling would make many servers close the connection before the refusal is sent.
  for await (const chunk of request.body?.values({ preventCancel: true }) ?? []) {
    size += chunk.length;
    if (size > maxBytes) throw tooLarge();
    onBytes?.(chunk.length);
    chunks.push(chunk);
  }
  const bytes = Buffer.concat(chunks);
  try {
    return new TextDecoder(bytes[0] === 0xff && bytes[1] === 0xfe ? 'utf-16le' : 'utf-8', { fatal: true }).decode(
      bytes,
    );
  } catch (cause) {
    const message = `The request body is not text (${messageOf(cause)}). Send UTF-8, without compression.`;
    throw new QuorateError('INVALID_ARGUMENT', message, {}, { cause });
  }
}
