/** Each guarantee has a main test, and continuous integration runs it. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { tierOf } from '../tiers.ts';
import { mainTests } from './main-tests.ts';

const read = (file: string): string => readFileSync(join(import.meta.dirname, '../..', file), 'utf8');
const page = read('docs/guide/guarantees.md');

/** Returns the paragraphs and rows after the introduction. The contract checks its table of differences itself. */
function guarantees(): string[] {
  return page
    .slice(page.indexOf('\n## '))
    .trim()
    .split('\n\n')
    .filter((block) => !block.startsWith('#') && !block.startsWith('| Promise | Except'))
    .flatMap((block) => block.split('\n').slice(block.startsWith('|') ? 2 : 0));
}

/** Returns the declarations of the suites and tests in a file, each up to its function. */
const declarationsIn = (file: string): string[] => read(file).match(/^ *(describe|it|test)[.(].*?(=> \{$|;$)/gms) ?? [];

test('main-tests.ts quotes each paragraph and row of the page', () => {
  const quotes = Object.keys(mainTests);
  expect(guarantees().filter((text) => !quotes.some((quote) => text.includes(quote)))).toEqual([]);
  expect(quotes.filter((quote) => !guarantees().some((text) => text.includes(quote)))).toEqual([]);
});

test.each(Object.entries(mainTests))('continuous integration tests "%s"', (_, [name, title]) => {
  const file = `test/${name}.test.ts`;
  const declarations = declarationsIn(file);
  const main = declarations.find((text) => text.includes(title));
  const suites = declarations.filter((text) => text.trimStart().startsWith('describe'));
  expect(main, `the test '${title}' in ${file}`).toBeDefined();
  expect(tierOf(file)).not.toBe('release');
  for (const text of [main, ...suites]) expect(text).not.toMatch(/\btags\b|\blarge,|\.(skip|runIf|todo|fails)/);
});
