import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import manifest from '../../package.json' with { type: 'json' };
import { boundsOf } from '../../scripts/ranges.ts';

const read = (path: string) => JSON.parse(readFileSync(new URL(`../../${path}`, import.meta.url), 'utf8'));
const compare = new Intl.Collator('en', { numeric: true }).compare;

test.each(Object.entries(manifest.peerDependencies))('the tested version of %s lies in %s', (name, range) => {
  const { version } = read(`node_modules/${name}/package.json`);
  const { lowest, below } = boundsOf(range);
  expect(compare(version, lowest)).toBeGreaterThanOrEqual(0);
  expect(compare(version, below)).toBeLessThan(0);
});

test('the lock file has the same ranges', () => {
  expect(read('package-lock.json').packages[''].peerDependencies).toEqual(manifest.peerDependencies);
});

test.each(['*', '>=1.0.0'])('%s is no range for a peer', (range) => {
  expect(() => boundsOf(range)).toThrow(/no two bounds/);
});
