/** The reference: a table of tasks in plain SQLite on the same disk, in one process, with each commit synced. */
import { randomBytes } from 'node:crypto';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { quantile } from '../harness.ts';
import { inputBytes } from './backlog.ts';

export function sqliteFigures(folder: string, backlog: number): Record<string, number | null> {
  using database = new DatabaseSync(join(folder, 'reference.db'));
  database.exec(`
    PRAGMA journal_mode = WAL;
    PRAGMA synchronous = FULL;
    CREATE TABLE tasks (id INTEGER PRIMARY KEY, state TEXT, input BLOB, result INTEGER);
    CREATE INDEX by_state ON tasks (state, id);
    CREATE TABLE states (id INTEGER PRIMARY KEY, state BLOB);
    WITH RECURSIVE numbers (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM numbers WHERE n < ${backlog})
      INSERT INTO tasks (state, input) SELECT 'ready', randomblob(${inputBytes}) FROM numbers;
    PRAGMA wal_checkpoint(TRUNCATE);`);
  const take = database.prepare(`UPDATE tasks SET state = 'running'
    WHERE id = (SELECT min(id) FROM tasks WHERE state = 'ready') RETURNING id, input`);
  const finish = database.prepare(`UPDATE tasks SET state = 'done', result = ${inputBytes} WHERE id = ?`);
  const began = performance.now();
  let done = 0;
  for (; done < backlog && performance.now() - began < 3_000; done++) finish.run(take.get()?.['id'] as number);
  const sqliteTasksPerSec = (done * 1_000) / (performance.now() - began);

  const save = database.prepare('INSERT OR REPLACE INTO states VALUES (1, ?)');
  const times = Array.from({ length: 9 }, () => {
    const state = randomBytes(1e6);
    const from = performance.now();
    save.run(state);
    return performance.now() - from;
  });
  return { sqliteTasksPerSec, sqliteSave1MBMs: quantile(times, 0.5) };
}
