/** The pages for users can be read in an evening. Details belong in doc comments, from which the reference is made. */
import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';

const root = join(import.meta.dirname, '../..');
const read = (page: string) => readFileSync(join(root, page), 'utf8');
const patterns = [
  '{README,CHANGELOG,SECURITY}.md',
  'docs/*.md',
  'docs/{guide,operations}/*.md',
  '{python,examples/*,templates/*}/README.md',
];
const pages = globSync(patterns, { cwd: root }).map((page) => ({ page, words: read(page).trim().split(/\s+/).length }));

test('no page has more than 2,500 words, code included', () => {
  expect(pages.length).toBeGreaterThan(30);
  expect(pages.filter(({ words }) => words > 2_500)).toEqual([]);
});

test('the README has at most a dozen links', () => {
  expect(read('README.md').match(/\]\(/g)?.length).toBeLessThanOrEqual(12);
});
