/**
 * Files in which earlier releases tolerate no further line. Their checksum is in a copy beside them, which also has the
 * file's time: whoever writes the file changes that time, and damage does not.
 */
import { readFile, rm, stat } from 'node:fs/promises';
import { checksummed, hasChecksum, verified } from '../storage/checksum.ts';
import { ifThere, replaceWhole } from '../storage/whole-file.ts';

const copyOf = (file: string): string => `${file}.copy`;
const timeOf = async (file: string): Promise<string> => `${Math.round((await stat(file)).mtimeMs)}\n`;

export async function replaceWithCopy(file: string, text: string): Promise<void> {
  await rm(copyOf(file), { force: true });
  await replaceWhole(file, text);
  await replaceWhole(copyOf(file), checksummed((await timeOf(file)) + text));
}

/** Reads what `replaceWithCopy` has written. The copy counts, unless it is damaged or the file was written since. */
export async function readWithCopy(file: string): Promise<string> {
  const content = (await ifThere(readFile(copyOf(file), 'utf8'))) ?? '';
  const copy = hasChecksum(content) ? verified(content) : undefined;
  const time = await timeOf(file);
  return copy?.startsWith(time) === true ? copy.slice(time.length) : readFile(file, 'utf8');
}
