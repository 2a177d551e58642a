import type * as Sqlite from 'node:sqlite';
import { sqliteResultOf, sqliteResults } from '../base/runtimes.ts';
import { oldestNode } from '../base/version.ts';

/** Loads SQLite and suppresses the "experimental" warning of older Node.js versions, which users cannot act on. */
export function sqlite(): typeof Sqlite {
  const { emitWarning } = process;
  process.emitWarning = () => undefined;
  let found: typeof Sqlite | undefined;
  try {
    found = process.getBuiltinModule('node:sqlite');
  } finally {
    process.emitWarning = emitWarning;
  }
  if (found !== undefined) return found;
  throw new Error(
    `this Node.js, ${process.version}, has no SQLite to lock it with. Use Node.js ${oldestNode} or newer`,
  );
}

export const isDamageInSqlite = (error: unknown): boolean =>
  [sqliteResults.error, sqliteResults.corrupt, sqliteResults.notADatabase].some(
    (result) => result === sqliteResultOf(error),
  );
