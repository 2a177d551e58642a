import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { expect, it, onTestFinished } from 'vitest';
import { sqliteResultOf, sqliteResults } from '../../src/base/runtimes.ts';

it('knows an error of SQLite by its message alone, as Deno gives it', () => {
  const folder = mkdtempSync(join(tmpdir(), 'quorate-sqlite-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  using holder = new DatabaseSync(join(folder, 'held'));
  holder.exec('BEGIN EXCLUSIVE');
  writeFileSync(join(folder, 'text'), 'x'.repeat(4_096));
  const faults = [
    [sqliteResults.busy, 'held', 'BEGIN EXCLUSIVE'],
    [sqliteResults.notADatabase, 'text', 'CREATE TABLE a (b)'],
    [sqliteResults.cannotOpen, 'missing/file', ''],
    [sqliteResults.error, 'empty', 'SELECT * FROM a'],
    [sqliteResults.readOnly, 'empty', 'PRAGMA query_only = ON; CREATE TABLE a (b)'],
    [sqliteResults.full, 'empty', 'PRAGMA max_page_count = 2; CREATE TABLE a AS SELECT zeroblob(100000)'],
  ] as const;
  expect.assertions(2 * faults.length + 1);
  for (const [result, file, statement] of faults) {
    try {
      using database = new DatabaseSync(join(folder, file));
      database.exec(statement);
    } catch (error) {
      const { code, message } = error as NodeJS.ErrnoException;
      expect(sqliteResultOf(error)).toBe(result);
      expect(sqliteResultOf({ code, message })).toBe(result);
    }
  }
  expect(sqliteResultOf(new Error('database is locked'))).toBeUndefined();
});
