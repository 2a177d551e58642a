/** Reads standard input and the files that commands are given. `-` means standard input. */
import { createReadStream } from 'node:fs';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { addAbortSignal, pipeline, Readable } from 'node:stream';
import { createGunzip } from 'node:zlib';
import { decodeLines, decodeText } from '../base/encoding/text.ts';
import { messageOf, QuorateError } from '../base/errors.ts';
import type { Shell } from '../control/shell/terminal.ts';
import { paint } from '../control/text.ts';

/** JSON may be several times as long as the largest value. */
const maxValueBytes = 256 * 1024 * 1024;

/** Windows has no `/dev/stdin`, and Linux cannot open it if it is a socket. */
export const isStandardInput = (file: unknown): boolean => file === '-' || file === '/dev/stdin';

export const sourceOf = (file: string): string => (isStandardInput(file) ? 'standard input' : `'${file}'`);

/** Yields the bytes as they come. Throws `INVALID_ARGUMENT`, or the reason of an interrupt. */
async function* chunksOf(file: string, { terminal, interrupted }: Shell): AsyncGenerator<Buffer, void> {
  if (isStandardInput(file) && process.stdin.isTTY) {
    const note = 'Reading standard input. End it with Ctrl-D on a new line (on Windows: Ctrl-Z, Enter).';
    terminal.err(`${paint.dim(note)}\n`);
  }
  try {
    yield* addAbortSignal(interrupted, isStandardInput(file) ? process.stdin : createReadStream(file));
  } catch (cause) {
    interrupted.throwIfAborted();
    const message = `The content of ${sourceOf(file)} cannot be read: ${messageOf(cause)}.`;
    throw new QuorateError('INVALID_ARGUMENT', message, { file }, { cause });
  }
}

/** Reads to the end. Throws `PAYLOAD_TOO_LARGE` as soon as there is more than any value can take. */
export async function readBytes(file: string, shell: Shell): Promise<Buffer> {
  const chunks: Buffer[] = [];
  let bytes = 0;
  for await (const chunk of chunksOf(file, shell)) {
    bytes += chunk.length;
    if (bytes > maxValueBytes) {
      const message = `There are over 256 MiB in ${sourceOf(file)}, and a value can have at most 64 MiB.`;
      throw new QuorateError('PAYLOAD_TOO_LARGE', message, { file, maxBytes: maxValueBytes });
    }
    chunks.push(chunk);
  }
  return Buffer.concat(chunks);
}

export async function readText(file: string, shell: Shell): Promise<string> {
  return decodeText(await readBytes(file, shell), sourceOf(file));
}

export function readLines(file: string, shell: Shell): AsyncIterable<readonly string[]> {
  return decodeLines(unpacked(chunksOf(file, shell), sourceOf(file)), sourceOf(file), maxValueBytes);
}

/** Decompresses bytes that begin as gzip does, and passes others on. */
async function* unpacked(chunks: AsyncGenerator<Buffer, void>, source: string): AsyncGenerator<Buffer, void> {
  let start = Buffer.alloc(0);
  while (start.length < 2) {
    const next = await chunks.next();
    if (next.done) break;
    start = Buffer.concat([start, next.value]);
  }
  async function* all(): AsyncGenerator<Buffer, void> {
    try {
      yield start;
      yield* chunks;
    } finally {
      await chunks.return();
    }
  }
  if (start.toString('hex', 0, 2) !== '1f8b') return yield* all();
  try {
    // An error destroys the last stream, and so reaches its reader without the callback.
    yield* pipeline(Readable.from(all()), createGunzip(), () => undefined);
  } catch (cause) {
    if (!String(Object(cause).code).startsWith('Z_')) throw cause;
    const message = `The gzip data of ${source} is damaged or cut off: ${messageOf(cause)}.`;
    throw new QuorateError('INVALID_ARGUMENT', message, {}, { cause });
  }
}

/** Runs what needs a real file. Standard input is copied into a private temporary one. */
export async function asFile<T>(file: string, shell: Shell, use: (path: string) => Promise<T>): Promise<T> {
  if (!isStandardInput(file)) return use(file);
  const folder = await mkdtemp(join(tmpdir(), 'quorate-'));
  try {
    const path = join(folder, 'standard-input');
    await writeFile(path, chunksOf(file, shell), { mode: 0o600 });
    return await use(path);
  } finally {
    await rm(folder, { recursive: true, force: true });
  }
}

/** Throws `INVALID_ARGUMENT` if more than one of the files is standard input. */
export function checkOneReader(files: readonly unknown[]): void {
  if (files.filter(isStandardInput).length < 2) return;
  throw new QuorateError('INVALID_ARGUMENT', "Standard input can be read only once, and '-' is given twice.");
}

/** Throws `INVALID_ARGUMENT` for an argument with U+FFFD, which Node.js puts in place of bytes that are not UTF-8. */
export function checkArguments(line: readonly string[]): void {
  const at = line.findIndex((word) => word.includes('\ufffd'));
  if (at < 0) return;
  const message = `Argument ${at + 1} is not UTF-8 text, or has the character U+FFFD. Use UTF-8 in the terminal or script. If that character is meant, pipe the value in with '-'.`;
  throw new QuorateError('INVALID_ARGUMENT', message);
}
