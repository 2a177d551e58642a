/** Reads and writes files. They are replaced atomically, so a crash never leaves one half written. */
import { existsSync, readFileSync, realpathSync } from 'node:fs';
import { messageOf, QuorateError } from '../../base/errors.ts';
import { replaceSync } from '../../storage/file-system.ts';

/** An entry that a settings file should contain. */
export interface Entry {
  readonly file: string;
  /** The entry's path in the file. A final '' appends to a list. */
  readonly at: readonly string[];
  readonly value: unknown;
}

/** Reads one of this program's own JSON files. Returns undefined if it is missing. Throws `DATA_DIR_UNUSABLE`. */
export function readOwn<T>(file: string): T | undefined {
  if (!existsSync(file)) return undefined;
  try {
    return JSON.parse(readFileSync(file, 'utf8')) as T;
  } catch (cause) {
    const message = `${file} cannot be read: ${messageOf(cause)}. Delete it, and remove the 'quorate' entries from the settings of your coding agents. Then try again.`;
    throw new QuorateError('DATA_DIR_UNUSABLE', message, { file }, { cause });
  }
}

/**
 * Replaces a file atomically, and preserves a symbolic link to it. Throws `DATA_DIR_UNUSABLE` if the write fails, for
 * example on a full disk.
 */
export function replace(file: string, text: string | Uint8Array, mode: number): void {
  const target = existsSync(file) ? realpathSync(file) : file;
  try {
    replaceSync(target, text, { temporary: `${target}.${process.pid}.new`, mode });
  } catch (cause) {
    const message = `${target} cannot be written, and stays as it was: ${messageOf(cause)}`;
    throw new QuorateError('DATA_DIR_UNUSABLE', message, { file: target }, { cause });
  }
}
