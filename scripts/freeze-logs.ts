/**
 * `node scripts/freeze-logs.ts` runs simulations of the last release on its own sources, and keeps what the validators
 * have executed for `stored-rows.test.ts`. Random commands seldom reach the deep states that these do.
 */
import { execFileSync } from 'node:child_process';
import { appendFileSync, copyFileSync, globSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { deserialize, serialize } from 'node:v8';
import { brotliCompressSync, constants } from 'node:zlib';
import { lastRelease } from '../test/releases/releases.ts';
import { root, sourcesOf } from '../test/releases/sources.ts';

const simulations = [
  'simulation/messages/{debts,keyed-steps,retries,topics}',
  'simulation/agents/{awards,chains,cleanups,gone,retention,rollbacks,taking-part}',
  'simulation/crews/couriers',
  'simulation/rounds/{asking,storage}',
  'features/bulk/verbs',
];
const store = 'test/protocols/store';

using sources = sourcesOf(lastRelease);
const cwd = sources.folder;
for (const file of ['played-log.ts', 'log-recorder.ts']) copyFileSync(join(root, store, file), join(cwd, store, file));
appendFileSync(join(cwd, 'test/setup.ts'), `(await import('../${store}/log-recorder.ts')).recordLogs();\n`);
mkdirSync(join(cwd, 'played'));

const files = simulations.flatMap((names) => globSync(`test/${names}{,.slow}.test.ts`, { cwd }));
const vitest = ['node_modules/vitest/vitest.mjs', 'run', '--maxWorkers=1', '--tagsFilter=!large', ...files];
execFileSync(process.execPath, vitest, { cwd, env: { ...process.env, QUORATE_TIER: 'fast' }, stdio: 'inherit' });

const logs = globSync(join(cwd, 'played/*')).map((file) => deserialize(readFileSync(file)));
logs.sort((a, b) => a.name.localeCompare(b.name));
const params = { [constants.BROTLI_PARAM_QUALITY]: 9, [constants.BROTLI_PARAM_LGWIN]: 24 };
const file = join(root, store, `stored-log/played-${lastRelease}.br`);
writeFileSync(file, brotliCompressSync(serialize(logs), { params }), { flag: 'wx' });
console.log(`Wrote ${logs.length} logs to ${file}`);
