/** Every program of the documents prints what they say, and every excerpt quotes its file. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { blocksIn, isExcerpt, isProgram, root, testPrograms } from './programs.ts';

const blocks = blocksIn(root);
const excerpts = blocks.filter(isExcerpt);

test('no program hides another of the same name, and each in Python has a name', () => {
  const names = blocks.filter(isProgram).map(({ name }) => name);
  expect(names).toEqual([...new Set(names)]);
  expect(blocks.filter(({ language, name }) => language === 'python' && name === '')).toEqual([]);
});

test.each(excerpts.map(({ document, name, body }) => [document, name, body]))('%s quotes %s', (_, name, body) => {
  const unindented = (text: string) => text.replaceAll(/^ +/gm, '');
  expect(unindented(readFileSync(join(root, name), 'utf8'))).toContain(unindented(body));
});

testPrograms(blocks);
