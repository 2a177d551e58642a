import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';

const folder = join(import.meta.dirname, '../../examples/recipes');

it.each(globSync('*.ts', { cwd: folder }))('%s has fewer than 50 lines, with its blank lines and comments', (name) => {
  expect(readFileSync(join(folder, name), 'utf8').trimEnd().split('\n').length).toBeLessThan(50);
});
