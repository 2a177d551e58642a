/**
 * Runs the checks of the project. All run even if one fails, so that one run reports every problem. It ends with a
 * summary, and exits with 1 if a check failed. CONTRIBUTING.md describes the tiers and the options.
 */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { chooseHalf, describeHalf } from '../test/half.ts';
import { isPart, parts, testsAt } from '../test/parts.ts';
import { testFiles } from '../test/tiers.ts';
import { type Check, checks, partOf, slowTests, types, withNeeds } from './check/checks.ts';
import { costliestFiles } from './check/records.ts';
import { describeOutcome, hasPassed, runAll } from './check/run.ts';
import { changedFiles, fingerprint, testsOf } from './touched.ts';

const root = join(import.meta.dirname, '..');
const flag = { type: 'boolean' } as const;
const { values, positionals } = parseArgs({
  options: { fast: flag, slow: flag, release: flag, resume: flag, list: flag, part: { type: 'string' } },
  allowPositionals: true,
});
const tier = values.release ? 'release' : values.slow ? 'slow' : 'quick';

function refuse(why: string): never {
  console.error(why);
  process.exit(2);
}

/** Returns the check of the unit tests of a part, or with `--slow` of all its tests. */
function checkOfPart(name: keyof typeof parts): Check {
  if (tier === 'release') refuse(`The release tier is not divided by parts. Run: npm run test:slow -- ${name}`);
  const { folders, otherTests } = parts[name];
  if (tier === 'quick') return { ...testsIn(testsAt(folders)), name };
  return { ...slowTests, ...testsIn(testsAt([...folders, ...otherTests])), name };
}

function named(name: string): Check {
  if (isPart(name)) return checkOfPart(name);
  const all = withNeeds(Object.values(checks).flat());
  const known = [...Object.keys(parts), ...all.map((check) => check.name)].join(', ');
  return (
    all.find((check) => check.name === name) ?? refuse(`There is no part or check called ${name}. There are: ${known}.`)
  );
}

/** Returns the check that runs the tests in these files and folders, of any tier. */
function testsIn(paths: readonly string[]): Check {
  const missing = paths.filter((path) => !existsSync(join(root, path)));
  if (missing.length > 0) refuse(`There is no file or folder ${missing.join(', ')}.`);
  return { name: 'chosen-tests', command: ['vitest', 'run', ...new Set(paths)], tier: 'fast' };
}

async function checksOfChange(): Promise<Check[]> {
  const changed = changedFiles(root);
  const tests = [...(await testsOf(root, changed)), ...positionals];
  const lint: Check = {
    name: 'lint',
    command: ['biome', 'check', '--error-on-warnings', '--no-errors-on-unmatched', ...changed],
  };
  return [types, ...(changed.length > 0 ? [lint] : []), ...(tests.length > 0 ? [testsIn(tests)] : [])];
}

async function choose(): Promise<readonly Check[]> {
  if (values.fast) return checksOfChange();
  const all = positionals.length > 0 ? positionals.map(named) : checks[tier];
  const [n = 0, count = 0] =
    /^(\d+)\/(\d+)$/
      .exec(values.part ?? '1/1')
      ?.slice(1)
      .map(Number) ?? [];
  if (n < 1 || n > count) refuse(`There is no part '${values.part}'. For the second of three, write --part 2/3.`);
  return partOf(all, n, count);
}

const isHalved = ({ name, tier }: Check): boolean => name === 'python' || (tier !== undefined && tier !== 'release');

function printCostliestFiles(names: readonly string[]): void {
  const files = costliestFiles(names, tier === 'quick' ? 5 : 25);
  if (files.length === 0) return;
  const width = Math.max(...files.map(([file]) => file.length));
  console.log('\nThe costliest test files (node_modules/.cache/checks has all):');
  for (const [file, outcome] of files) console.log(`  ${describeOutcome(file.padEnd(width), outcome)}`);
}

if (values.resume && !values.release) refuse('Only the release tier resumes: npm run test:release -- --resume');
const sources = values.release ? fingerprint(root) : undefined;
const { done = [], due = [] } = Object.groupBy(await choose(), (check) =>
  values.resume && sources !== undefined && hasPassed(check, sources) ? 'done' : 'due',
);

if (values.list) {
  for (const { name, command } of withNeeds(due)) console.log(`${name.padEnd(12)} ${command.join(' ')}`);
  if (tier !== 'release' && positionals.length === 0) console.log(testFiles(tier).join('\n'));
} else {
  const half = chooseHalf();
  // A commit during the run must not change the half of the checks that start later.
  process.env['QUORATE_HALF'] = String(half.index);
  const halfLine = due.some(isHalved) ? `${describeHalf(half)}\n` : '';
  console.log(`Node ${process.version}\n${halfLine}`);
  if (done.length > 0) console.log(`Passed before on these sources: ${done.map(({ name }) => name).join(', ')}\n`);
  const outcomes = await runAll(due, sources);
  printCostliestFiles([...outcomes.keys()]);
  console.log(`\n${halfLine}In ${process.uptime().toFixed(0)} s:`);
  for (const [name, outcome] of outcomes) {
    console.log(`  ${describeOutcome(name, outcome)}`);
    for (const failure of outcome.failures) console.log(`      ${failure}`);
  }
  const failed = [...outcomes.values()].filter(({ passed }) => !passed).length;
  console.log(`\nchecks: ${outcomes.size - failed} passed, ${failed} failed`);
  process.exitCode = failed === 0 ? 0 : 1;
}
