import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { entryKeys } from '../../../src/protocols/sharing/entry-keys.ts';

const src = join(import.meta.dirname, '../../../src');
const sources = globSync('**/*.ts', { cwd: src }).map((path) => ({
  path,
  text: readFileSync(join(src, path), 'utf8'),
}));
const filesWith = (pattern: RegExp) => sources.filter(({ text }) => pattern.test(text)).map(({ path }) => path);

it('no two rows can make the same key', () => {
  const starts = Object.values(entryKeys).map((row) => (typeof row === 'string' ? row : row.prefix));
  for (const start of starts) expect(starts.filter((other) => other.startsWith(start))).toEqual([start]);
});

it('each row belongs to one module, and only the table makes keys', () => {
  const table = join('protocols', 'sharing', 'entry-keys.ts');
  expect(filesWith(/\bas EntryKey\b/)).toEqual([table]);
  for (const row of Object.keys(entryKeys)) {
    const users = filesWith(new RegExp(`\\bentryKeys\\.${row}\\b`)).filter((path) => path !== table);
    expect(users, row).toHaveLength(1);
  }
});
