/**
 * Turns bytes that a person typed, piped or saved into text. That is UTF-8, with or without a byte order mark. Anything
 * else is refused, because a guessed encoding garbles silently.
 */
import { attempt } from '../catching.ts';
import { QuorateError } from '../errors.ts';

const utf8 = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });
const lineFeed = 0x0a;

/** Returns the exact text, with its byte order mark. Throws `INVALID_ARGUMENT`, with a message that begins with `subject`. */
export function decodeUtf8(bytes: Uint8Array, subject: string, advice = 'Save all of it as UTF-8.'): string {
  const text = attempt(() => utf8.decode(bytes), TypeError);
  // UTF-16 without a byte order mark is valid UTF-8, in which every second character is a NUL.
  if (text?.includes('\0') === false) return text;
  const sign = text === undefined ? '' : ': it has NUL characters, as UTF-16 and binary data do';
  throw new QuorateError('INVALID_ARGUMENT', `${subject} is not UTF-8 text${sign}. ${advice}`);
}

export const withoutMark = (text: string): string => text.replace(/^\ufeff+/, '');

/** Returns the text without a byte order mark, and with LF for CRLF. Throws `INVALID_ARGUMENT`, which names `source`. */
export const decodeText = (bytes: Uint8Array, source: string): string =>
  withoutMark(decodeUtf8(bytes, `The content of ${source}`)).replaceAll('\r\n', '\n');

/**
 * Yields the lines of a stream as they arrive, several at a time, and holds only those. They may end with LF, CRLF or
 * CR. Throws like `decodeText`, or `PAYLOAD_TOO_LARGE` for a line above `maxLineBytes`, after it has yielded all lines
 * before the bad one.
 *
 * `readline` would garble invalid bytes, hold a line of any length, and end one at a U+2028 in a string of JSON.
 */
export async function* decodeLines(
  chunks: AsyncIterable<Uint8Array>,
  source: string,
  maxLineBytes: number,
): AsyncGenerator<readonly string[], void> {
  let line = 1;
  function* linesIn(bytes: Buffer): Generator<readonly string[], void> {
    const lines: string[] = [];
    try {
      for (let start = 0; start < bytes.length;) {
        const end = bytes.indexOf(lineFeed, start) + 1 || bytes.length;
        const text = decodeUtf8(bytes.subarray(start, end), `Line ${line + lines.length} of ${source}`);
        // Files that were concatenated have a mark each.
        for (const one of text.replace(/\r?\r?\n$/, '').split('\r')) lines.push(withoutMark(one));
        start = end;
      }
    } finally {
      line += lines.length;
      if (lines.length > 0) yield lines;
    }
  }
  /** The bytes after the last line feed. */
  let [begun, begunBytes]: [Uint8Array[], number] = [[], 0];
  for await (const chunk of chunks) {
    const end = chunk.lastIndexOf(lineFeed) + 1;
    if (end > 0) {
      yield* linesIn(Buffer.concat([...begun, chunk.subarray(0, end)]));
      [begun, begunBytes] = [[], 0];
    }
    begun.push(chunk.subarray(end));
    begunBytes += chunk.length - end;
    if (begunBytes > maxLineBytes) {
      const message = `Line ${line} of ${source} has over ${maxLineBytes} bytes.`;
      throw new QuorateError('PAYLOAD_TOO_LARGE', message, { line, limit: maxLineBytes });
    }
  }
  yield* linesIn(Buffer.concat(begun));
}
