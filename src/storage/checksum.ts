/**
 * The checksum of a small text file: a last line of 32 spaces and tabs, which spell the bits of a CRC-32.
 *
 * It is in the file, so one atomic write stores both, and a copy of the file brings it along. It is blank, because
 * earlier releases read the same files as JSON, PEM, numbers and hexadecimal, all of which ignore blanks at the end.
 * A file that an earlier release or a user has written has no such line, and only its parser checks it.
 */
import { readFile } from 'node:fs/promises';
import { crc32 } from 'node:zlib';
import { QuorateError } from '../base/errors.ts';
import { ifThere, unusable } from './whole-file.ts';

const bits = 32;
const lineLength = bits + 2;

/** Returns the content of a file that holds `text`. */
export function checksummed(text: string): string {
  const digits = crc32(text).toString(2).padStart(bits, '0');
  return `${text}\n${digits.replaceAll('0', ' ').replaceAll('1', '\t')}\n`;
}

/** Reports whether the content ends in a checksum, or in what damage has left of one. */
export const hasChecksum = (content: string): boolean =>
  content.slice(-lineLength).replace(/[^ \t]/g, '').length >= bits - 4;

/** Returns the text in a file's content, or undefined if it is damaged. */
export function verified(content: string): string | undefined {
  // A lost block reads as zeros, or as nothing, and takes the checksum with it.
  if (!hasChecksum(content)) return content === '' || content.includes('\0') ? undefined : content;
  const text = content.slice(0, -lineLength);
  return checksummed(text) === content ? text : undefined;
}

/** Returns the text of a file, or undefined if it is missing. Throws `DATA_DIR_UNUSABLE`, with `advice` for damage. */
export async function readVerified(file: string, advice: string): Promise<string | undefined> {
  const content = await ifThere(readFile(file, 'utf8')).catch((error: unknown) => {
    throw unusable(file, error);
  });
  if (content === undefined) return undefined;
  const text = verified(content);
  if (text !== undefined) return text;
  const edited = hasChecksum(content)
    ? ' If you have edited it, delete its last line, which is a checksum in blanks.'
    : '';
  throw new QuorateError('DATA_DIR_UNUSABLE', `${file} is damaged. ${advice}${edited}`, { path: file });
}
