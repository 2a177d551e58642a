import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { testsOf } from '../../scripts/touched.ts';
import { find, longest, smoke, testFiles } from '../tiers.ts';

const root = join(import.meta.dirname, '../..');

describe('the tiers', () => {
  it('hold every test file between them', () => {
    expect([...new Set([...testFiles('quick'), ...testFiles('slow')])].sort()).toEqual(testFiles());
    expect(testFiles()).toContain('test/tooling/tiers.test.ts');
  });

  it('have real processes and simulations in the slow one, but for smoke tests', () => {
    expect(testFiles('quick')).toEqual(expect.arrayContaining(smoke));
    expect(testFiles('quick')).not.toContain('test/process/site.test.ts');
    expect(testFiles('quick')).not.toContain('test/simulation/operations/operations.test.ts');
    expect(testFiles('slow')).toContain('test/simulation/tasks.test.ts');
    expect(testFiles('slow')).not.toContain('test/base/runtime/backoff.test.ts');
  });

  it('run the large tests of a file once', () => {
    expect(testFiles('large')).toEqual(
      expect.arrayContaining(['test/storage/chunk-file.test.ts', 'test/contract/workflows.test.ts']),
    );
    expect(new Set(testFiles('large')).intersection(new Set(testFiles('slow')))).toEqual(new Set());
  });

  it('name only files that exist as the longest', () => {
    expect(longest.filter((pattern) => find([pattern]).length === 0)).toEqual([]);
  });

  it.each([
    [{ QUORATE_TIER: 'quick' }, [1, 3, 77], [1]],
    [{ QUORATE_TIER: 'slow' }, [1, 2, 3, 4, 77], [1]],
    [{}, [1, 2, 3, 4, 77], [1]],
    [{ QUORATE_SEEDS: '2', QUORATE_FIRST_SEED: '9' }, [9, 10], [9, 10]],
  ])('divide the seeds: %o', (env, ofFour, ofOne) => {
    const file = join(root, 'test/simulation', 'seeds.ts');
    const program = `const { seeds } = require(process.argv[1]); JSON.stringify([seeds(4, [3, 77]), seeds(1)])`;
    const printed = execFileSync(process.execPath, ['-p', program, file], { env, encoding: 'utf8' });
    expect(JSON.parse(printed)).toEqual([ofFour, ofOne]);
  });

  it.each([
    [{ QUORATE_TIER: 'slow' }, '1,2,77'],
    [{ QUORATE_TIER: 'slow', QUORATE_ALL_SEEDS: '1' }, '1,2,3,4,77'],
    [{}, '1,2,3,4,77'],
  ])('try fewer of the costly seeds, and all known ones: %o', (env, expected) => {
    const file = join(root, 'test/simulation', 'seeds.ts');
    const program = 'const { costly, seeds } = require(process.argv[1]); seeds(costly(4), [77]).join()';
    expect(execFileSync(process.execPath, ['-p', program, file], { env, encoding: 'utf8' }).trim()).toBe(expected);
  });
});

describe('the tests of a change', () => {
  it('are the quick ones that import it, however indirectly', async () => {
    const tests = await testsOf(root, ['src/node/mesh.ts']);
    expect(tests).toEqual(expect.arrayContaining(['test/node/mesh-start.test.ts', 'test/simulation/tasks.test.ts']));
    expect(tests).not.toContain('test/base/runtime/backoff.test.ts');
    expect(tests).not.toContain('test/mesh/hybrid.test.ts');
  });

  it('include a changed test of any tier', async () => {
    expect(await testsOf(root, ['test/process/site.test.ts', 'LICENSE'])).toEqual(['test/process/site.test.ts']);
  });
});
