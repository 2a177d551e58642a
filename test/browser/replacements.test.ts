import { existsSync, globSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';

const source = join(import.meta.dirname, '../../src');

test('each file for browsers lies at the path of the one that it replaces', () => {
  const files = globSync('**/*.ts', { cwd: join(source, 'browser') }).map((file) => file.replaceAll('\\', '/'));
  const alone = files.filter((file) => !file.startsWith('builtins/') && !existsSync(join(source, file)));
  // Only other replacements import these.
  expect(alone.sort()).toEqual(['indexed-db.ts', 'node/neighbours/persistence.ts']);
});
