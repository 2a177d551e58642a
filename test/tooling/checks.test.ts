import { execFileSync } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { type Check, checks, partOf, withNeeds } from '../../scripts/check/checks.ts';
import { hasPassed, runAll } from '../../scripts/check/run.ts';
import { fingerprint } from '../../scripts/touched.ts';
import { temporaryFolder } from '../releases/folders.ts';

const names = (some: readonly Check[]): string[] => some.map(({ name }) => name).sort();
const program = (name: string, source: string, ...needs: Check[]): Check => ({
  name: `sample-${name}`,
  command: [process.execPath, '-e', source],
  needs,
});

it('a release has each check of the other tiers, or its wider form', () => {
  const wider: Record<string, string> = {
    tests: 'tests-1',
    'slow-tests': 'tests-1',
    types: 'tool-types',
    bundle: 'build',
    package: 'package-all',
    python: 'python-all',
    'last-release': 'releases',
  };
  const others = names(withNeeds([...checks.quick, ...checks.slow]));
  const release = names(withNeeds(checks.release));
  expect(release).toEqual(expect.arrayContaining(others.map((name) => wider[name] ?? name)));
  expect(release.filter((name) => name in wider)).toEqual([]);
});

it.each([1, 3, 50])('%i parts have each check once', (count) => {
  const parts = Array.from({ length: count }, (_, i) => partOf(checks.release, i + 1, count));
  expect(names(parts.flat())).toEqual(names(checks.release));
});

it('a resumed run skips only what passed, with all that it needs, on the same sources', async () => {
  const [passes, fails] = [program('passes', '0'), program('fails', 'process.exit(1)')];
  const all = [fails, passes, program('needs', '0', fails)];
  const sources = randomUUID();
  expect((await runAll(all, sources)).size).toBe(3);
  expect(all.filter((check) => hasPassed(check, sources))).toEqual([passes]);
  expect(hasPassed(passes, 'other sources')).toBe(false);
});

it.runIf(process.platform === 'linux')('the processor time of a check includes its children', async () => {
  const spin = 'while (process.cpuUsage().user < 300_000) for (let i = 0; i < 1e6; i++);';
  const parent = program('parent', `child_process.execFileSync(process.execPath, ['-e', '${spin}'])`);
  expect((await runAll([parent])).get(parent.name)?.cpu).toBeGreaterThan(0.28);
});

it('a new file, an edit and a commit each make other sources', () => {
  using place = temporaryFolder();
  const identity = ['-c', 'user.name=test', '-c', 'user.email=test@invalid'];
  const git = (...args: string[]) => execFileSync('git', [...identity, ...args], { cwd: place.folder });
  const write = (text: string) => () => writeFileSync(join(place.folder, 'file'), text);
  const commit = (): void => {
    git('add', '.');
    git('commit', '--allow-empty', '--no-gpg-sign', '-m', 'Change');
  };
  git('init', '--quiet');
  const seen = [commit, write('a'), write('b'), commit, write('c')].map((change) => {
    change();
    return fingerprint(place.folder);
  });
  expect(new Set(seen).size).toBe(5);
  expect(fingerprint(place.folder)).toBe(seen.at(-1));
});
