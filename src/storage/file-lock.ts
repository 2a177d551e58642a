/**
 * A file lock that is released when its owner ends, even if the process is killed or the worker thread is terminated.
 *
 * The lock is an open exclusive transaction on an empty SQLite database, because SQLite uses the locks of the operating
 * system. A process id would not show whether the owner is alive: ids are reused, and differ between containers.
 * Nothing else in this process may open the file, because closing it would release the lock (POSIX).
 */
import type * as Sqlite from 'node:sqlite';
import { sqliteResultOf, sqliteResults } from '../base/runtimes.ts';
import { sqlite } from './sqlite.ts';

export interface FileLock {
  release(): void;
}

/** Keeps the databases from being garbage-collected, which would close them and free their locks. */
const held = new Set<Sqlite.DatabaseSync>();

/** Locks the file, creating it if necessary. Returns undefined if it is already locked. */
export function lockFile(file: string): FileLock | undefined {
  let database: Sqlite.DatabaseSync | undefined;
  try {
    const { DatabaseSync } = sqlite();
    database = new DatabaseSync(file);
    // No journal: there is nothing to write.
    database.exec('PRAGMA journal_mode = MEMORY; BEGIN EXCLUSIVE');
  } catch (error) {
    database?.close();
    if (sqliteResultOf(error) === sqliteResults.busy) return undefined;
    throw error;
  }
  const locked = database;
  held.add(locked);
  return {
    release() {
      held.delete(locked);
      locked.close();
    },
  };
}
