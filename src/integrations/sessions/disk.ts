/** What the naming of files asks of a machine. Tests pass the disks of other systems. */
import { type Dirent, existsSync, readdirSync, readFileSync, readlinkSync, realpathSync } from 'node:fs';
import { homedir } from 'node:os';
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

const orNothing =
  <T>(ask: (path: string) => T) =>
  (path: string): T | undefined => {
    try {
      return ask(path);
    } catch {
      return undefined; // A file that cannot be examined still needs a name.
    }
  };

export const ownDisk: Disk = {
  system: systemOf(),
  home: homedir,
  has: existsSync,
  real: orNothing((path) => realpathSync.native(path)),
  linkAt: orNothing((path) => readlinkSync(path)),
  read: orNothing((file) => readFileSync(file, 'utf8')),
  list: orNothing((folder) => readdirSync(folder, { withFileTypes: true })),
};
