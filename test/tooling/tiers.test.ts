import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { testsOf } from '../../scripts/touched.ts';
import { cheapest, find, pinned, testFiles } from '../tiers.ts';

const root = join(import.meta.dirname, '../..');

describe('the tiers', () => {
  const [quick, slow] = [testFiles('quick'), testFiles('slow')];

  it('have every file in a release, and none twice in continuous integration', () => {
    expect(testFiles('release')).toEqual(find(['test/**/*.test.ts']).sort());
    expect(new Set([...quick, ...slow]).size).toBe(quick.length + slow.length);
  });

  it('pin only files that exist', () => {
    expect([...pinned.quick, ...pinned.slow].filter((pattern) => find([pattern]).length === 0)).toEqual([]);
  });

  it('have a quick test of every area of the source', () => {
    const mirrors = find(['src/*', 'src/protocols/*']).map((area) => `${area.replace('src', 'test')}/`);
    const tested = testFiles().filter((file) => !file.endsWith('.slow.test.ts'));
    const areasOf = (files: string[]) => mirrors.filter((area) => files.some((file) => file.startsWith(area)));
    expect(areasOf(quick)).toEqual(areasOf(tested));
    expect(areasOf(quick)).toContain('test/protocols/pbft/');
  });

  it('spend a budget on the cheapest files, counting waits and new files', () => {
    const times = { busy: { cpu: 5, wall: 5 }, waits: { cpu: 0, wall: 40 }, cheap: { cpu: 1, wall: 1 } };
    const within = (seconds: number) => cheapest(['busy', 'waits', 'new', 'cheap'], { seconds, assumed: 2 }, times);
    expect(within(7)).toEqual(['cheap', 'new']);
    expect(within(8)).toEqual(['cheap', 'new', 'busy']);
    expect(within(18)).toEqual(['cheap', 'new', 'busy', 'waits']);
  });

  it('give property tests the same cases in every run', () => {
    expect(fc.sample(fc.uuid(), 3)).toEqual(fc.sample(fc.uuid(), 3));
  });

  it.each([
    [{ QUORATE_TIER: 'quick' }, [1, 3, 77], [1]],
    [{ QUORATE_TIER: 'slow' }, [1, 3, 77], [1]],
    [{ QUORATE_TIER: 'release', QUORATE_ALL_SEEDS: '1' }, [1, 2, 3, 4, 77], [1]],
    [{}, [1, 2, 3, 4, 77], [1]],
    [{ QUORATE_SEEDS: '2', QUORATE_FIRST_SEED: '9' }, [9, 10], [9, 10]],
  ])('divide the seeds: %o', (env, ofFour, ofOne) => {
    const file = join(root, 'test/simulation', 'seeds.ts');
    const program = `const { seeds } = require(process.argv[1]); JSON.stringify([seeds(4, [3, 77]), seeds(1)])`;
    const printed = execFileSync(process.execPath, ['-p', program, file], { env, encoding: 'utf8' });
    expect(JSON.parse(printed)).toEqual([ofFour, ofOne]);
  });

  it.each([
    [{ QUORATE_TIER: 'slow' }, '1,77'],
    [{ QUORATE_TIER: 'slow', QUORATE_ALL_SEEDS: '1' }, '1,2,3,4,77'],
    [{}, '1,2,77'],
  ])('try fewer of the costly seeds, and all known ones: %o', (env, expected) => {
    const file = join(root, 'test/simulation', 'seeds.ts');
    const program = 'const { costly, seeds } = require(process.argv[1]); seeds(costly(4), [77]).join()';
    expect(execFileSync(process.execPath, ['-p', program, file], { env, encoding: 'utf8' }).trim()).toBe(expected);
  });
});

describe('the tests of a change', () => {
  it('are the quick ones that import it, however indirectly', async () => {
    const tests = await testsOf(root, ['src/node/mesh.ts']);
    expect(tests).toEqual(
      expect.arrayContaining(['test/contract/agents.test.ts', 'test/simulation/agents/mistakes.test.ts']),
    );
    expect(tests).not.toContain('test/base/runtime/backoff.test.ts');
    expect(tests).not.toContain('test/mesh/hybrid.test.ts');
  });

  it('include a changed test of any tier', async () => {
    expect(await testsOf(root, ['test/process/neighbours.test.ts', 'LICENSE'])).toEqual([
      'test/process/neighbours.test.ts',
    ]);
  });
});
