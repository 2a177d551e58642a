/** Continuous integration tries each similar case on half of all commits, and each seed that once failed on all. */
import { execFileSync } from 'node:child_process';
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it, vi } from 'vitest';
import { chooseHalf } from '../half.ts';
import { temporaryFolder } from '../releases/folders.ts';
import { half, seeds } from '../simulation/seeds.ts';
import { refusedBy } from './lint-plugins.ts';

/** Commits, and returns the hash. The dates are fixed, so the hashes are too. */
function commit(cwd: string): string {
  const date = '2020-01-01T00:00:00Z';
  const env = { PATH: process.env['PATH'], GIT_AUTHOR_DATE: date, GIT_COMMITTER_DATE: date };
  const identity = ['-c', 'user.name=test', '-c', 'user.email=test@invalid'];
  const git = (...args: string[]) => execFileSync('git', [...identity, ...args], { cwd, env, stdio: 'pipe' });
  git('init');
  git('commit', '--allow-empty', '--no-gpg-sign', '-m', 'Change');
  return String(git('rev-parse', 'HEAD'));
}

describe('the half of a run', () => {
  it('follows the commit, unless the variable names one', () => {
    using place = temporaryFolder();
    const chosen = Array.from({ length: 6 }, () => {
      const hash = commit(place.folder);
      const { index, reason } = chooseHalf(place.folder, '');
      expect(reason).toContain(hash.slice(0, 8));
      expect(['0', '1'].map((asked) => chooseHalf(place.folder, asked).index)).toEqual([0, 1]);
      return index;
    });
    expect(new Set(chosen)).toEqual(new Set([0, 1]));
    expect(() => chooseHalf(place.folder, '2')).toThrow('Set it to 0 or 1');
  });

  it('is the first in a copy inside another repository, and without git', () => {
    using place = temporaryFolder();
    const first = { index: 0, reason: 'git names no commit' };
    commit(place.folder);
    mkdirSync(join(place.folder, 'copy'));
    expect(chooseHalf(join(place.folder, 'copy'), '')).toEqual(first);
    vi.stubEnv('PATH', place.folder);
    const withoutGit = chooseHalf(place.folder, '');
    vi.unstubAllEnvs();
    expect(withoutGit).toEqual(first);
  });
});

it.each([
  [{ QUORATE_TIER: 'slow', QUORATE_HALF: '0' }, 'a|ac|b|ac|1,7,8'],
  [{ QUORATE_TIER: 'slow', QUORATE_HALF: '1' }, '|b|ac|bd|1,7,8'],
  [{ QUORATE_TIER: 'release', QUORATE_ALL_SEEDS: '1', QUORATE_HALF: '1' }, 'a|abc|abc|abcd|1,2,7,8'],
  [{ QUORATE_HALF: '1' }, 'a|abc|abc|abcd|1,2,7,8'],
])('the halves divide the cases, and share the seeds: %o', (env, expected) => {
  const program = `const { half, seeds } = require(process.argv[1]);
    const lists = [['a'], ['abc'], ['abc', 1], ['abcd']].map(([cases, turn]) => half([...cases], turn).join(''));
    [...lists, seeds(2, [7, 8])].join('|')`;
  const file = join(import.meta.dirname, '../simulation', 'seeds.ts');
  expect(execFileSync(process.execPath, ['-p', program, file], { env, encoding: 'utf8' }).trim()).toBe(expected);
});

it('seeds cannot be halved', () => {
  const known = [361, 507];
  const all = seeds(1, known);
  for (const cases of [known, all, all.map((seed) => ({ seed, format: 10 }))]) {
    expect(() => half<unknown>(cases)).toThrow('takes no seeds');
  }
});

const refused = [
  "describe.each(half(homes))('%s', () => { it.each(half(faults))('%s', run); });",
  "describe.each(half(homes, 1))('%s', () => { for (const fault of half(faults, 1)) it(fault, run); });",
  "for (const home of half(homes)) { it.each(half(faults))('%s', run); }",
  "it.each(half(half(homes)))('%s', run);",
  "describe.each(half(homes))('%s', () => { it.each(seeds(20, [361]))('%i', run); });",
  "it.each(half(homes))('%s', { timeout }, () => { for (const seed of seeds(20, known)) run(seed); });",
  "it.each(half(seeds(20, [361]).map((seed) => [seed, 'root']), 1))('%i', run);",
];
const accepted = [
  "describe.each(homes)('%s', () => { it.each(half(faults))('%s', run); it.each(half(cuts, 1))('%s', run); });",
  "describe.each(half(homes))('%s', () => { it.each(seeds(20))('%i', run); });",
  "describe.each(seeds(20, [361]))('%i', () => { it.each(half(homes))('%s', run); });",
];

it('the slow tier refuses a half or a known seed within a half, and nothing else', () => {
  expect(refusedBy('slow', 'matchers', 'test', [...refused, ...accepted])).toEqual(refused);
});
