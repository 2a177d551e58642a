import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { sqliteResultOf, sqliteResults } from '../../src/base/runtimes.ts';
import { sqlite } from '../../src/storage/sqlite.ts';
import { cli, execArgv } from '../programs.ts';

it('the library and the command line say at once that SQLite is missing', () => {
  const run = (...args: string[]) =>
    spawnSync(process.execPath, ['--no-experimental-sqlite', ...execArgv, ...args], { encoding: 'utf8' });
  const said = /^Quorate needs node:sqlite, .* without --no-experimental-sqlite/;
  expect(run(cli, 'status')).toMatchObject({ status: 1, stderr: expect.stringMatching(said) });
  const program = `import('quorate').then((quorate) => quorate.createMesh())
    .catch(({ code, message }) => console.log(JSON.stringify({ code, message })))`;
  expect(JSON.parse(run('--eval', program).stdout)).toEqual({
    code: 'WRONG_VERSION',
    message: expect.stringMatching(said),
  });
});

it('knows an error of SQLite by its message alone, as Deno gives it', () => {
  const folder = mkdtempSync(join(tmpdir(), 'quorate-sqlite-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const { DatabaseSync } = sqlite();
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
