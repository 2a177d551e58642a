/** `npm run soak -- properties [--rounds 10] [FILE…]` runs the property tests with a new seed in each round. */
import { spawnSync } from 'node:child_process';
import { randomInt } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { testFiles } from '../test/tiers.ts';

const { values, positionals } = parseArgs({
  options: { rounds: { type: 'string', default: '10' } },
  allowPositionals: true,
});
if (!/^[1-9]\d*$/.test(values.rounds)) {
  console.error(`--rounds must be a positive integer, not '${values.rounds}'.`);
  process.exit(2);
}
const root = join(import.meta.dirname, '..');
const hasProperties = (file: string): boolean => readFileSync(join(root, file), 'utf8').includes("from 'fast-check'");
const files = positionals.length > 0 ? positionals : testFiles().filter(hasProperties);

for (let round = 1; round <= Number(values.rounds); round++) {
  const seed = randomInt(2 ** 31);
  console.log(`Round ${round}. To repeat it: QUORATE_ALL_SEEDS=1 QUORATE_PROPERTY_SEED=${seed} npx vitest run FILE`);
  const { status } = spawnSync(process.execPath, ['node_modules/vitest/vitest.mjs', 'run', ...files], {
    cwd: root,
    env: { ...process.env, QUORATE_ALL_SEEDS: '1', QUORATE_PROPERTY_SEED: String(seed) },
    stdio: 'inherit',
  });
  if (status !== 0) process.exit(1);
}
