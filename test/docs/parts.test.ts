/** Each folder of the sources and each test belongs to exactly one part. `test/parts.ts` assigns a new one. */
import { existsSync, globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { isAt, parts } from '../parts.ts';
import { testFiles } from '../tiers.ts';

const root = join(import.meta.dirname, '../..');
const all = Object.values(parts);

test('the parts have each folder of src once', () => {
  const found = globSync(['*/', 'protocols/*'], { cwd: join(root, 'src') }).map((path) => path.replaceAll('\\', '/'));
  expect(all.flatMap(({ folders }) => folders).sort()).toEqual(found.filter((path) => path !== 'protocols').sort());
});

test('the parts have each test file once, and name no place without tests', () => {
  const files = testFiles();
  const places = all.flatMap(({ folders, otherTests }) => [...folders, ...otherTests]);
  expect(files.filter((file) => places.filter((place) => isAt(file, place)).length !== 1)).toEqual([]);
  expect(places.filter((place) => !files.some((file) => isAt(file, place)))).toEqual([]);
});

test.each(Object.entries(parts))('ARCHITECTURE.md gives the folders of %s, and files to read', (name, { folders }) => {
  const lines = readFileSync(join(root, 'ARCHITECTURE.md'), 'utf8').split('\n');
  const row = lines.find((line) => line.startsWith(`| \`${name}\` |`)) ?? '';
  const [, , , named = [], toRead = []] = row.split('|').map((cell) => cell.split('`').filter((_, i) => i % 2 === 1));
  expect(named.filter((folder) => folder !== 'protocols')).toEqual(folders.map((path) => path.split('/').at(-1)));
  expect(toRead).not.toEqual([]);
  expect(toRead.filter((file) => !existsSync(join(root, 'src', file)))).toEqual([]);
});
