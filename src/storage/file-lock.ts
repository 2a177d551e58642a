/**
 * A file lock that is released when its owner ends, even if the process is killed or the worker thread is terminated.
 *
 * The lock is an open transaction on an empty SQLite database, because SQLite uses the locks of the operating system.
 * POSIX drops such a lock when any code in the process closes the file, so the holder renews it. `ownership.ts` protects
 * a directory until then.
 */
import { DatabaseSync } from 'node:sqlite';
import { attempt } from '../base/catching.ts';
import { sqliteResultOf, sqliteResults } from '../base/runtimes.ts';

export interface FileLock {
  release(): void;
}

export const renewalMs = 250;

/** Locks the file, creating it if necessary. Returns undefined if it is already locked. */
export function lockFile(file: string): FileLock | undefined {
  const database = new DatabaseSync(file);
  try {
    // No journal: there is nothing to write.
    database.exec('PRAGMA journal_mode = MEMORY; BEGIN EXCLUSIVE');
    return hold(database);
  } catch (error) {
    database.close();
    if (sqliteResultOf(error) === sqliteResults.busy) return undefined;
    throw error;
  }
}

/** Keeps the queries from being garbage-collected, which would end them and free their locks. */
const held = new Set<object>();

function hold(database: DatabaseSync): FileLock {
  // An unfinished query keeps a shared lock between transactions, which is enough to refuse others an exclusive one.
  const statement = database.prepare('SELECT count(*) FROM sqlite_schema');
  const query = { statement, rows: statement.iterate() };
  query.rows.next();
  database.exec('ROLLBACK');
  held.add(query);
  // SQLite asks the system only when the lock changes. That fails while another process looks, or if the file is gone.
  const renew = (): void => database.exec('BEGIN EXCLUSIVE; ROLLBACK');
  const timer = setInterval(() => attempt(renew, (error) => sqliteResultOf(error) !== undefined), renewalMs).unref();
  return {
    release() {
      clearInterval(timer);
      held.delete(query);
      query.rows.return?.();
      database.close();
    },
  };
}
