/** What the naming of files asks of a machine. Tests pass the disks of other systems. */

import { type Dirent, existsSync, readdirSync, readFileSync, readlinkSync, realpathSync } from 'node:fs';
import { homedir } from 'node:os';
import { attempt, isSystemError } from '../../base/catching.ts';
import { type System, systemOf } from '../../base/system.ts';

/** Each question about a path is answered with undefined if the path is missing, unreadable or of another kind. */
export interface Disk {
  readonly system: System;
  home(): string;
  has(path: string): boolean;
  /** Returns the path without links, spelt as the disk spells it. */
  real(path: string): string | undefined;
  linkAt(path: string): string | undefined;
  read(file: string): string | undefined;
  list(folder: string): readonly Pick<Dirent, 'name' | 'isDirectory'>[] | undefined;
}

/** A file that cannot be examined, or a path with a zero byte, still needs a name. */
const orNothing =
  <T>(ask: (path: string) => T) =>
  (path: string): T | undefined =>
    attempt(() => ask(path), isSystemError, 'ERR_INVALID_ARG_VALUE', 'ERR_FS_FILE_TOO_LARGE', 'ERR_STRING_TOO_LONG');

export const ownDisk: Disk = {
  system: systemOf(),
  home: homedir,
  has: existsSync,
  real: orNothing((path) => realpathSync.native(path)),
  linkAt: orNothing((path) => readlinkSync(path)),
  read: orNothing((file) => readFileSync(file, 'utf8')),
  list: orNothing((folder) => readdirSync(folder, { withFileTypes: true })),
};
