import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import manifest from '../../package.json' with { type: 'json' };
import { optionalPackages } from '../../src/cli/optional-packages.ts';
import { type Framework, frameworks, isSupported } from '../../src/integrations/frameworks/versions.ts';

const read = (path: string) => JSON.parse(readFileSync(new URL(`../../${path}`, import.meta.url), 'utf8'));
const names = Object.keys(frameworks) as Framework[];

test.each(names)('the tested version of %s is supported', (name) => {
  expect(isSupported(name, read(`node_modules/${name}/package.json`).version)).toBe(true);
});

test.each(Object.entries(optionalPackages))('commands ask for the tested major version of %s', (name, major) => {
  expect(Number.parseInt(read(`node_modules/${name}/package.json`).version, 10)).toBe(major);
});

test('a peer is optional in any version, or has the range of the same dependency', () => {
  const optional = [...names, ...Object.keys(optionalPackages)].sort();
  expect(Object.keys(manifest.peerDependenciesMeta)).toEqual(optional);
  const ranges = { ...manifest.dependencies, ...Object.fromEntries(optional.map((name) => [name, '*'])) };
  expect(ranges).toMatchObject(manifest.peerDependencies);
});

test('the lock file has the same ranges', () => {
  expect(read('package-lock.json').packages[''].peerDependencies).toEqual(manifest.peerDependencies);
});

test('versions are compared by their numbers', () => {
  const versions = ['6.9.9', '7.1.0', '7.1.1', '7.10.0-canary.1', '8.0.0-beta.1', '8.0.0', '71.0.0'];
  expect(versions.filter((version) => isSupported('ai', version))).toEqual(['7.1.1', '7.10.0-canary.1']);
});
