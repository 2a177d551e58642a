/** Reads and writes files. They are replaced atomically, so a crash never leaves one half written. */
import { chmodSync, existsSync, readFileSync, realpathSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { messageOf, QuorateError } from '../../base/errors.ts';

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
  const next = `${target}.${process.pid}.new`;
  try {
    // Create the file anew, because a write would follow a link, and a checkout may contain any link.
    rmSync(next, { force: true });
    writeFileSync(next, text, { mode: 0o600, flush: true, flag: 'wx' });
    chmodSync(next, mode);
    renameSync(next, target);
  } catch (cause) {
    rmSync(next, { force: true });
    const message = `${target} cannot be written, and stays as it was: ${messageOf(cause)}`;
    throw new QuorateError('DATA_DIR_UNUSABLE', message, { file: target }, { cause });
  }
}
