/**
 * The checksum of a small text file: a last line of 32 spaces and tabs, which spell the bits of a CRC-32.
 *
 * It is in the file, so one atomic write stores both, and a copy of the file brings it along. It is blank, so
 * that the file stays valid JSON, PEM, a number or hexadecimal for any other reader. A file without such a line, as a
 * user may write it, is checked only by its parser.
 */
import { readFile } from 'node:fs/promises';
import { crc32 } from 'node:zlib';
import { QuorateError } from '../base/errors.ts';
import { ifThere, unusable } from './whole-file.ts';

const bits = 32;

const lineOf = (text: string): string =>
  crc32(text).toString(2).padStart(bits, '0').replaceAll('0', ' ').replaceAll('1', '\t');

/** Returns the content of a file that holds `text`. */
export const checksummed = (text: string): string => `${text}\n${lineOf(text)}\n`;

/** Reports whether the content ends in a checksum, or in what damage has left of one. */
export const hasChecksum = (content: string): boolean =>
  content.slice(-bits - 4).replace(/[^ \t]/g, '').length >= bits - 4;

/** Returns the text in a file's content, or undefined if it is damaged. */
export function verified(content: string): string | undefined {
  // A lost block reads as zeros, or as nothing, and takes the checksum with it.
  if (!hasChecksum(content)) return content === '' || content.includes('\0') ? undefined : content;
  // Shells and editors change the ends of lines when a user copies a file.
  return intact(content) ?? intact(content.replaceAll('\r\n', '\n'));
}

function intact(content: string): string | undefined {
  const [, text, line] = /^(.*)\n([ \t]{32})\n*$/s.exec(content) ?? [];
  return text !== undefined && lineOf(text) === line ? text : undefined;
}

/** Returns the sentence that helps a user who has edited a file, if its content has a checksum. */
export const adviceOnEdits = (content: string): string =>
  hasChecksum(content) ? ' If you have edited it, delete its last line, which is a checksum in blanks.' : '';

/** Returns the text of a file, or undefined if it is missing. Throws `DATA_DIR_UNUSABLE`, with `advice` for damage. */
export async function readVerified(file: string, advice: string): Promise<string | undefined> {
  const content = await ifThere(readFile(file, 'utf8')).catch((error: unknown) => {
    throw unusable(file, error);
  });
  if (content === undefined) return undefined;
  const text = verified(content);
  if (text !== undefined) return text;
  const message = `${file} is damaged. ${advice}${adviceOnEdits(content)}`;
  throw new QuorateError('DATA_DIR_UNUSABLE', message, { path: file });
}
