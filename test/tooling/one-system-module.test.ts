import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';

it('only one file asks which operating system this is', () => {
  const root = join(import.meta.dirname, '../..');
  const asking = globSync('src/**/*.ts', { cwd: root }).filter((file) =>
    /process\.platform|\bplatform\b.* from 'node:(os|process)'/.test(readFileSync(join(root, file), 'utf8')),
  );
  expect(asking).toEqual([join('src', 'base', 'system.ts')]);
});
