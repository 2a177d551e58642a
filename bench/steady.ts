/**
 * What a call costs when the store is old, the agent is busy, its state is large, or the caller is alone. Quorate runs
 * beside Restate, and beside another checkout of itself if one is named. bench/README.md has the method and the options.
 *
 *   npm run bench -- steady [--json] [--parts aged,lone --validators 1 --base FOLDER --stores FOLDER]
 */
import { existsSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { buildPackageIn } from '../scripts/build.ts';
import { benchArguments, report } from './harness.ts';
import { moveToLoopback } from './peers/loopback.ts';
import { Place } from './peers/place.ts';
import { missingForRestate } from './peers/restate-server.ts';
import { age, type History } from './steady/history.ts';
import { parts } from './steady/parts.ts';
import { Stage } from './steady/stage.ts';
import type { Setup } from './steady/system.ts';

const options = benchArguments({
  parts: '',
  validators: '',
  systems: '',
  base: '',
  stores: '',
  history: 300_000,
  threeHistory: 30_000,
  agents: 2_000,
  rounds: 3,
  seconds: 1,
  ageSeconds: 0,
});

function refuse(message: string): never {
  console.error(message);
  process.exit(2);
}

/** Reads an option that lists some of `all`, which is also its default. */
function chosen<const Word extends string>(name: 'parts' | 'validators' | 'systems', all: readonly Word[]): Word[] {
  if (options[name] === '') return [...all];
  const unknown = (word: string): never => refuse(`--${name} has "${word}". Choose from ${all.join()}.`);
  return options[name].split(',').map((word) => all.find((one) => one === word) ?? unknown(word));
}

const { base, stores, rounds, seconds, ageSeconds } = options;
const partNames = chosen('parts', Object.keys(parts) as (keyof typeof parts)[]);
const groupSizes = chosen('validators', ['1', '3']).map(Number);
const systems = new Set(chosen('systems', base === '' ? ['quorate', 'restate'] : ['quorate', 'base', 'restate']));
for (const name of ['history', 'threeHistory', 'agents', 'rounds'] as const) {
  if (!Number.isInteger(options[name]) || options[name] < 1) refuse(`--${name} must be a whole number above 0.`);
}
if (Math.min(options.history, options.threeHistory) < options.agents) {
  refuse('A history needs an action for each agent. Raise it, or lower --agents.');
}
if (seconds <= 0 || ageSeconds < 0) refuse('--seconds and --ageSeconds must be above 0.');
if (ageSeconds > 0 && stores === '') refuse('--ageSeconds only prepares stores. Say where to keep them with --stores.');
if (base !== '' && !existsSync(join(base, 'dist/index.js'))) refuse(`${base} is not built. Run npm run build there.`);
if (process.platform !== 'linux') refuse('This benchmark reads its costs from /proc. Run it on Linux.');

moveToLoopback();
const missing = missingForRestate();
if (missing !== undefined && systems.delete('restate')) {
  console.error(`Restate is left out: it needs ${missing} (see bench/README.md).`);
}

await using scratch = new Place();
if (systems.has('quorate')) await buildPackageIn(scratch.folder);
const figures: Record<string, number | null> = {
  restateAgedCallsPerSec: null,
  restateFanInPerSec: null,
  restatePatch1MBMs: null,
};

for (const validators of groupSizes) {
  const setups = [...systems].map(
    (system): Setup => ({ system, validators, checkout: system === 'base' ? resolve(base) : scratch.folder }),
  );
  const size = validators === 1 ? 'history' : 'threeHistory';
  const history: History = {
    stores: resolve(stores || scratch.folder),
    agents: { name: 'user', count: options.agents },
    actions: options[size],
  };
  if (partNames.includes('aged') || partNames.includes('expiry')) {
    for (const setup of setups) await age(setup, history, ageSeconds || Infinity);
    figures[size] = history.actions;
  }
  if (ageSeconds > 0) continue;
  for (const name of partNames) {
    console.error(`${Math.round(process.uptime())} s: ${name}, in a group of ${validators}`);
    await using place = new Place();
    const stage = new Stage({ setups, history, rounds, seconds }, place);
    await parts[name](stage);
    await stage.checkTotals();
    Object.assign(figures, stage.figures);
  }
}
if (ageSeconds === 0) report('steady: old stores, busy agents, large states and lone callers', figures, options.json);
