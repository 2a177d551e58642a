/**
 * Turns bytes that a person typed, piped or saved into text. UTF-8 and UTF-16, with or without a byte order mark, and
 * with LF or CRLF, all give the same text. Anything else is refused, because a guessed encoding garbles silently.
 */
import { QuorateError } from '../errors.ts';

type Encoding = 'utf-8' | 'utf-16le' | 'utf-16be';

/** The encoding is told from this many bytes at the start. */
const sampleBytes = 4_096;

/** Returns the text, without a byte order mark and with LF. Throws `INVALID_ARGUMENT` with `source` and the position. */
export function decodeText(bytes: Uint8Array, source: string): string {
  const { text, problem } = decode(bufferOf(bytes), encodingOf(bufferOf(bytes), source));
  if (problem !== undefined) throw notText(source, problem, positionIn(text, text.length));
  return text;
}

/**
 * Yields the lines of a stream as they arrive, several at a time, and holds only those. Throws like `decodeText`, or
 * `PAYLOAD_TOO_LARGE` for a line above `maxLineBytes`, after it has yielded all lines before the bad one.
 */
export async function* decodeLines(
  chunks: AsyncIterable<Uint8Array>,
  source: string,
  maxLineBytes: number,
): AsyncGenerator<readonly string[], void> {
  let encoding: Encoding | undefined;
  let line = 1;
  /** The bytes after the last line end: those that have been searched, and those that have not. */
  let [begun, begunBytes, fresh]: [Buffer[], number, Buffer] = [[], 0, Buffer.alloc(0)];
  function* linesIn(bytes: Buffer, of: Encoding): Generator<readonly string[], void> {
    const { text, problem } = decode(bytes, of);
    // Files that were concatenated have a mark each.
    const lines = text.split('\n').map(withoutMark);
    const last = lines.pop() as string;
    if (problem === undefined && last !== '') lines.push(last);
    line += lines.length;
    if (lines.length > 0) yield lines;
    if (problem !== undefined) throw notText(source, problem, { line, column: last.length + 1 });
  }
  for await (const chunk of chunks) {
    fresh = Buffer.concat([fresh, chunk]);
    if (encoding === undefined && fresh.length < (fresh.includes(0x0a) ? 4 : sampleBytes)) continue;
    encoding ??= encodingOf(fresh, source);
    const end = afterLastLine(fresh, encoding);
    if (end > 0) {
      yield* linesIn(Buffer.concat([...begun, fresh.subarray(0, end)]), encoding);
      begun = [];
      begunBytes = 0;
    }
    const whole = encoding === 'utf-8' ? fresh.length : fresh.length - (fresh.length % 2);
    begun.push(fresh.subarray(end, whole));
    begunBytes += whole - end;
    fresh = fresh.subarray(whole);
    if (begunBytes > maxLineBytes) {
      const message = `Line ${line} of ${source} has over ${maxLineBytes} bytes.`;
      throw new QuorateError('PAYLOAD_TOO_LARGE', message, { line, limit: maxLineBytes });
    }
  }
  yield* linesIn(Buffer.concat([...begun, fresh]), encoding ?? encodingOf(fresh, source));
}

export interface Position {
  readonly line: number;
  readonly column: number;
}

/** Returns the line and column of an offset, both counted from 1. */
export function positionIn(text: string, offset: number): Position {
  let [line, start] = [1, 0];
  for (let at = text.indexOf('\n'); at >= 0 && at < offset; at = text.indexOf('\n', at + 1)) {
    line += 1;
    start = at + 1;
  }
  return { line, column: offset - start + 1 };
}

export const withoutMark = (text: string): string => text.replace(/^\ufeff+/, '');

const bufferOf = (bytes: Uint8Array): Buffer => Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);

function encodingOf(bytes: Buffer, source: string): Encoding {
  const start = bytes.toString('hex', 0, 8);
  if (/^(fffe0000|0000feff|(..000000){2}|(000000..){2})/.test(start)) {
    throw notText(source, 'it is UTF-32 or binary data', { line: 1, column: 1 });
  }
  if (start.startsWith('efbbbf')) return 'utf-8';
  if (start.startsWith('fffe')) return 'utf-16le';
  if (start.startsWith('feff')) return 'utf-16be';
  const sample = bytes.subarray(0, sampleBytes);
  return (['utf-16le', 'utf-16be'] as const).find((order) => isUtf16(sample, order)) ?? 'utf-8';
}

/**
 * Recognises UTF-16 without a mark. Each character below U+0900 has a byte below 9, which is rare in UTF-8. A few such
 * bytes are no proof: `find -print0` writes them. Other scripts are told by their line ends, or by how JSON starts.
 */
function isUtf16(sample: Buffer, order: Encoding): boolean {
  const text = codeUnits(sample, order);
  if (text.includes('\0')) return false;
  const low = text.replace(/[\u0900-\uffff]/g, '').length;
  if (low > text.length / 2 || /^[ -~]{2}|\r\n/.test(text)) return true;
  return /^"|\n/.test(text) && sample.toString().slice(0, -1).includes('\ufffd');
}

function codeUnits(bytes: Buffer, order: Encoding): string {
  const whole = bytes.subarray(0, bytes.length - (bytes.length % 2));
  return (order === 'utf-16be' ? Buffer.from(whole).swap16() : whole).toString('utf16le');
}

function afterLastLine(bytes: Buffer, encoding: Encoding): number {
  if (encoding === 'utf-8') return bytes.lastIndexOf(0x0a) + 1;
  return 2 * (codeUnits(bytes, encoding).lastIndexOf('\n') + 1);
}

/** The text up to the first fault, and what the fault is. */
interface Decoded {
  readonly text: string;
  readonly problem?: string;
}

function decode(bytes: Buffer, encoding: Encoding): Decoded {
  const decoded = encoding === 'utf-8' ? fromUtf8(bytes) : fromUtf16(bytes, encoding);
  return { ...decoded, text: withoutMark(decoded.text).replaceAll('\r\n', '\n') };
}

function fromUtf8(bytes: Buffer): Decoded {
  const text = bytes.toString();
  // The decoder puts U+FFFD in place of invalid bytes, but a valid text may have that character too.
  for (let [from, offset, at] = [0, 0, text.indexOf('\ufffd')]; at >= 0; at = text.indexOf('\ufffd', at + 1)) {
    offset += Buffer.byteLength(text.slice(from, at));
    from = at;
    if (bytes.toString('hex', offset, offset + 3) === 'efbfbd') continue;
    const byte = bytes.toString('hex', offset, offset + 1).toUpperCase();
    const problem = `the byte 0x${byte} is not valid UTF-8. It may be Latin-1 or Windows-1252, binary data, or cut off`;
    return { text: text.slice(0, at), problem };
  }
  return { text };
}

function fromUtf16(bytes: Buffer, order: Encoding): Decoded {
  const text = codeUnits(bytes, order);
  if (text.isWellFormed() && bytes.length % 2 === 0) return { text };
  const at = text.search(/\p{Surrogate}/u);
  const problem = 'it is UTF-16 with half a character. It may be cut off, or continue in another encoding';
  return { text: at < 0 ? text : text.slice(0, at), problem };
}

function notText(source: string, problem: string, { line, column }: Position): QuorateError {
  const message = `The text of ${source} cannot be read at line ${line}, column ${column}: ${problem}. Convert it to UTF-8.`;
  return new QuorateError('INVALID_ARGUMENT', message, { line, column });
}
