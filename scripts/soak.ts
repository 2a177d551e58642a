/**
 * `npm run soak -- --seeds 10000 [--first 1] [FILE…]`: runs the simulation suites with that many seeds
 * instead of the few of `npm test`. The suites read QUORATE_SEEDS and QUORATE_FIRST_SEED; a failure
 * names its seed, and `--first THAT --seeds 1` repeats it.
 *
 * Other soak tests:
 * - `properties --rounds 10 [FILE…]` runs the property tests with new seeds (soak-properties.ts).
 * - `pbft --seeds 20000` or `pbft --minutes 60` simulates the agreement protocol without a test runner (soak-pbft.ts).
 * - `operations --seeds 2000` simulates whole hosts that an operator restarts, wipes and restores (soak-operations.ts).
 * - `linearizability --minutes 5` kills, stops and partitions real processes (soak-linearizability.ts).
 * - `network --minutes 10` does the same on hosts with their own addresses, and with more kinds of network fault.
 * - `terminals --rounds 50` runs `quorate up` in several terminals, kills all, and repeats (soak-terminals.ts).
 * - `darkness --rounds 10` repeatedly kills all processes of a mesh at once (soak-darkness.ts).
 * - `redeploy` upgrades, restarts and wipes three installed hosts under load (soak-redeploy.ts).
 * - `endurance --minutes 60` looks for leaks under load and faults (soak-endurance.ts).
 * - `names --minutes 60` looks for what stays of names whose data is gone (soak-names.ts).
 */
import { spawn, spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { parseArgs } from 'node:util';

const root = join(import.meta.dirname, '..');
// Test meshes connect only to the addresses that they are given.
process.env['QUORATE_STATE_DIR'] = '';
const own = process.argv[2];
const scripts: Readonly<Record<string, readonly string[]>> = {
  properties: ['soak-properties.ts'],
  pbft: ['soak-pbft.ts'],
  operations: ['soak-operations.ts'],
  linearizability: ['soak-linearizability.ts'],
  network: ['soak-linearizability.ts', '--hosts'],
  terminals: ['soak-terminals.ts'],
  endurance: ['soak-endurance.ts'],
  names: ['soak-names.ts'],
  redeploy: ['soak-redeploy.ts'],
  darkness: ['soak-darkness.ts'],
};
const [script, ...fixed] = scripts[own ?? ''] ?? [];
if (script !== undefined) {
  const args = ['--expose-gc', join(import.meta.dirname, script), ...fixed, ...process.argv.slice(3)];
  const soak = spawnSync(process.execPath, args, { stdio: 'inherit' });
  process.exit(soak.status ?? 1);
}
const { values, positionals } = parseArgs({
  options: { seeds: { type: 'string', default: '1000' }, first: { type: 'string', default: '1' } },
  allowPositionals: true,
});
for (const option of ['seeds', 'first'] as const) {
  if (!/^[1-9]\d{0,8}$/.test(values[option])) {
    console.error(`--${option} must be a positive integer, not '${values[option]}'.`);
    process.exit(2);
  }
}
const suites = positionals.length > 0 ? positionals : ['test/simulation'];
const missing = suites.filter((suite) => !existsSync(join(root, suite)));
if (missing.length > 0) {
  console.error(`Not found: ${missing.join(', ')}.`);
  process.exit(2);
}
const vitest = join(root, 'node_modules/vitest/vitest.mjs');
const child = spawn(process.execPath, [vitest, 'run', '--testTimeout=86400000', ...suites], {
  cwd: root,
  env: { ...process.env, QUORATE_SEEDS: values.seeds, QUORATE_FIRST_SEED: values.first },
  stdio: 'inherit',
});
child.once('close', (code, signal) => process.exit(signal === null ? (code ?? 1) : 1));
