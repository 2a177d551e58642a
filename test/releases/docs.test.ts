/** The programs of the last release's user docs do on today's package what its pages say, or the changelog says why not. */
import { expect, test } from 'vitest';
import { blocksIn, isProgram, testPrograms } from '../docs/programs.ts';
import { changelog, differences, differing } from './differences.ts';
import { lastRelease } from './releases.ts';
import { root, sourcesOf } from './sources.ts';

function releasedBlocks() {
  using sources = sourcesOf(lastRelease, 'README.md', 'docs');
  return blocksIn(sources.folder);
}

const [released, today] = [releasedBlocks(), blocksIn(root)];
const names = released.filter(isProgram).map(({ name }) => name);
/** Returns a program with its output. */
const textOf = (blocks: typeof today, wanted: string): string =>
  blocks.flatMap(({ name, body }) => (name === wanted ? body : [])).join('');

test('the pages have programs, and the changelog explains each that differs', () => {
  expect(names.length).toBeGreaterThan(20);
  expect(differences.filter(({ explanation }) => !changelog.includes(explanation))).toEqual([]);
});

testPrograms(released, {
  covered: names.filter((name) => textOf(released, name) === textOf(today, name)),
  differing,
  typeErrors: differences.flatMap(({ typeError }) => typeError ?? []),
});
