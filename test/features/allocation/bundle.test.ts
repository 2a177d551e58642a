import { execFileSync } from 'node:child_process';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { build } from 'esbuild';
import { expect, test } from 'vitest';
import { builtSolver } from '../../../scripts/build.ts';

/** The greedy plan gives the first lot to the first bidder, and has nobody for the second. */
const contents = `import { roomOf } from './assignment.ts';
import { plan } from './plan.ts';
import { solverFor } from '../solver/solver.ts';
const quotes = [{ lot: 0, bidder: 0, price: 1 }, { lot: 0, bidder: 1, price: 2 }, { lot: 1, bidder: 0, price: 3 }];
const market = { goal: 'lowestCost', supply: [1, 1], rooms: [roomOf(1, 9), roomOf(1, 9)], quotes };
plan(market, { solve: solverFor({}), solveMs: 60000 }).then(({ wins, unproven }) => console.log(wins.length + ' ' + unproven));`;

test('the solver runs in a minified bundle without packages, or says why it cannot', async () => {
  const { outputFiles } = await build({
    stdin: { contents, resolveDir: join(import.meta.dirname, '../../../src/features/allocation/planning') },
    plugins: [builtSolver],
    bundle: true,
    minify: true,
    keepNames: true,
    platform: 'node',
    write: false,
  });
  const run = (...flags: string[]): string =>
    execFileSync(process.execPath, flags, { input: outputFiles[0]!.text, cwd: tmpdir(), encoding: 'utf8' });
  expect(run()).toBe('2 undefined\n');
  expect(run('--permission')).toMatch(/^1 the solver failed \(.*restricted/);
});
