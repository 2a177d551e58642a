/**
 * Runs the checks of the project. All run even if one fails, so that one run reports every problem. It ends with a
 * summary, and exits with 1 if a check failed.
 *
 * - `npm test` runs the quick tier, `npm run test:slow` the slow tier, and `npm run test:all` both (`test/tiers.ts`).
 *   `npm test -- types imports` runs only the named checks, of any tier.
 * - `npm run test:fast` checks only what a change touches, and `npm run test:fast -- test/cli` also the tests there.
 */
import { existsSync, readFileSync, rmSync } from 'node:fs';
import { delimiter, join, relative } from 'node:path';
import { performance } from 'node:perf_hooks';
import { spawn } from 'cross-spawn'; // On Windows, the tools are .cmd files, which the spawn of Node.js refuses.
import type { JsonTestResults } from 'vitest/node';
import type { Tier } from '../test/tiers.ts';
import { changedFiles, testsOf } from './touched.ts';

interface Check {
  readonly name: string;
  readonly what: string;
  readonly command: readonly [string, ...string[]];
  /** Whether its output is printed as it comes. Otherwise it is printed only if the check fails. */
  readonly isLive?: boolean;
  /** Whether it runs `dist` (see `test/programs.ts`). Then the check `build` runs before it. */
  readonly usesBuild?: boolean;
  /** Earlier checks of its stage that must have ended before it starts. */
  readonly after?: readonly string[];
  /** The tests and seeds that vitest is limited to. */
  readonly tier?: Tier;
}

const root = join(import.meta.dirname, '..');
const importedFolders = ['src', 'test', 'bench', 'examples', 'templates', 'scripts'];
/** Only a check that hangs takes so long, also on a slow and busy machine. */
const limitMinutes = 60;

/** Stages run one after the other. The checks of a stage run side by side, unless they name others in `after`. */
type Stages = readonly (readonly Check[])[];

const build: Check = { name: 'build', what: 'the package, in dist', command: ['node', 'scripts/build.ts'] };

const quick: readonly Check[] = [
  build,
  { name: 'types', what: 'tsc, strict, of the source', command: ['tsc', '-p', 'tsconfig.source.json'] },
  { name: 'page-types', what: 'the same for what runs in a browser', command: ['tsc', '-p', 'tsconfig.browser.json'] },
  { name: 'lint', what: 'biome', command: ['biome', 'check', '--error-on-warnings', '.'] },
  {
    name: 'imports',
    what: 'directions and cycles',
    command: ['depcruise', '--config', '.dependency-cruiser.mjs', ...importedFolders],
  },
  { name: 'dead-code', what: 'knip: files, exports, dependencies', command: ['knip'] },
  {
    name: 'reference',
    what: 'docs/reference matches the source',
    command: ['node', 'scripts/reference.ts', '--check'],
  },
  { name: 'python', what: 'ruff, mypy and pytest', command: ['node', 'scripts/check-python.ts'], usesBuild: true },
  {
    name: 'tests',
    what: 'vitest: units, contracts in one process, smoke tests',
    command: ['vitest', 'run'],
    tier: 'quick',
    isLive: true,
    usesBuild: true,
  },
];

/** `package` takes minutes and uses one core at most, so the others run beside it in turn. */
const slow: readonly Check[] = [
  {
    name: 'package',
    what: 'the package from a tarball and from git, as users get it',
    command: ['node', 'scripts/check-package.ts'],
    usesBuild: true,
  },
  {
    name: 'python-slow',
    what: 'pytest: killed processes, frameworks, and the package from a wheel and from git',
    command: ['node', 'scripts/check-python.ts', '--slow'],
    usesBuild: true,
    after: ['package'],
  },
  { name: 'examples', what: 'each runs to its end', command: ['node', 'scripts/run-examples.ts'], usesBuild: true },
  {
    name: 'dependencies',
    what: 'knip: users install only what src imports',
    command: ['knip', '--production', '--workspace', '.', '--include', 'dependencies'],
  },
  { name: 'tool-types', what: 'tsc of scripts, benchmarks and tests', command: ['tsc'] },
  { name: 'docs', what: 'the site, and its links', command: ['npm', 'run', 'docs'], after: ['tool-types'] },
  {
    name: 'releases',
    what: 'the released commits, built once for the tests that run them',
    command: ['node', 'scripts/build-releases.ts'],
    after: ['docs'],
  },
  {
    name: 'large',
    what: 'vitest: tests that take seconds, and contracts on real connections',
    command: ['vitest', 'run'],
    tier: 'large',
    usesBuild: true,
    after: ['examples', 'docs'],
  },
  {
    name: 'slow-tests',
    what: 'vitest: real processes, connections and attackers, and the simulations',
    command: ['vitest', 'run'],
    tier: 'slow',
    isLive: true,
    usesBuild: true,
    after: ['examples', 'releases', 'large'],
  },
];

/** Returns the checks with these names, and the build if they need it. */
function named(names: readonly string[]): Stages {
  const all = [quick, slow];
  const known = all.flat().map(({ name }) => name);
  const unknown = names.filter((name) => !known.includes(name));
  if (unknown.length > 0) refuse(`There is no check called ${unknown.join(', ')}. There are: ${known.join(', ')}.`);
  const needsBuild = all.flat().some(({ name, usesBuild }) => usesBuild && names.includes(name));
  return all.map((stage) => stage.filter((check) => names.includes(check.name) || (needsBuild && check === build)));
}

/** Returns the checks for a change. The compiler runs incrementally, so its second run takes seconds. */
async function fast(alsoTests: readonly string[]): Promise<Stages> {
  const missing = alsoTests.filter((path) => !existsSync(join(root, path)));
  if (missing.length > 0) refuse(`There is no file or folder ${missing.join(', ')}.`);
  const changed = changedFiles(root);
  const tests = [...new Set([...(await testsOf(root, changed)), ...alsoTests])];
  const remembered = ['--incremental', '--tsBuildInfoFile', 'node_modules/.cache/types.tsbuildinfo'];
  const types: Check = {
    name: 'types',
    what: 'tsc, strict, of the source',
    command: ['tsc', '-p', 'tsconfig.source.json', ...remembered],
  };
  const lint: Check = {
    name: 'lint',
    what: 'biome',
    command: ['biome', 'check', '--error-on-warnings', '--no-errors-on-unmatched', ...changed],
  };
  const run: Check = {
    name: 'tests',
    what: `vitest, ${tests.length} files or folders`,
    command: ['vitest', 'run', ...tests],
    tier: 'fast',
    isLive: true,
  };
  return [[types, ...(changed.length > 0 ? [lint] : []), ...(tests.length > 0 ? [run] : [])]];
}

function refuse(why: string): never {
  console.error(why);
  process.exit(2);
}

function chosen([first, ...others]: readonly string[]): Stages | Promise<Stages> {
  if (first === undefined) return [quick];
  if (first === '--fast') return fast(others);
  if (first !== '--all' && first !== '--slow') return named([first, ...others]);
  if (others.length > 0) return named(others);
  return first === '--all' ? [quick, slow] : [[build, ...slow]];
}

interface Outcome {
  readonly check: Check;
  readonly passed: boolean;
  readonly seconds: number;
  readonly failedTests: readonly string[];
}

/** Returns a line for each failed test in a report of vitest. There is no report if vitest crashed. */
function failedTestsIn(report: string): string[] {
  if (!existsSync(report)) return [];
  const { testResults } = JSON.parse(readFileSync(report, 'utf8')) as JsonTestResults;
  return testResults.flatMap(({ name, status, message, assertionResults }) => {
    const failures = assertionResults
      .filter((test) => test.status === 'failed')
      .map(({ fullName, failureMessages }) => `${fullName}: ${failureMessages?.[0]}`);
    if (status === 'failed' && failures.length === 0) failures.push(message);
    return failures.map((failure) => `${relative(root, name)} > ${failure.split('\n', 1)[0]}`);
  });
}

async function run(check: Check): Promise<Outcome> {
  const [program, ...args] = check.command;
  const report = join(root, `node_modules/.cache/vitest-${process.pid}-${check.name}.json`);
  if (program === 'vitest') args.push('--reporter=default', '--reporter=json', `--outputFile.json=${report}`);
  if (check.tier === 'large') args.push('--tagsFilter=large');
  if (check.tier === 'quick' || check.tier === 'fast') args.push('--tagsFilter=!large');
  const started = performance.now();
  const child = spawn(program, args, {
    cwd: root,
    env: {
      ...process.env,
      QUORATE_STATE_DIR: '',
      QUORATE_TEST_BUILD: check.usesBuild ? '1' : '',
      QUORATE_TIER: check.tier ?? '',
      NODE_COMPILE_CACHE: join(root, 'node_modules/.cache/node'),
      PATH: `${join(root, 'node_modules/.bin')}${delimiter}${process.env['PATH'] ?? ''}`,
    },
    stdio: check.isLive ? ['ignore', 'inherit', 'inherit'] : ['ignore', 'pipe', 'pipe'],
  });
  const output: Buffer[] = [];
  child.stdout?.on('data', (chunk: Buffer) => output.push(chunk));
  child.stderr?.on('data', (chunk: Buffer) => output.push(chunk));
  let hasTimedOut = false;
  const limit = setTimeout(() => {
    hasTimedOut = true;
    child.kill('SIGKILL');
  }, limitMinutes * 60_000);
  const code = await new Promise<number | null>((resolve, reject) => {
    child.once('error', reject);
    child.once('close', resolve);
  });
  clearTimeout(limit);
  const passed = code === 0;
  const seconds = (performance.now() - started) / 1000;
  if (!passed) process.stdout.write(Buffer.concat(output));
  if (hasTimedOut) console.log(`Time ran out: '${check.name}' was ended after ${limitMinutes} minutes.`);
  console.log(
    `${passed ? 'ok  ' : 'FAIL'}  ${check.name.padEnd(10)} ${seconds.toFixed(1).padStart(6)} s  ${check.what}`,
  );
  const failedTests = failedTestsIn(report);
  rmSync(report, { force: true });
  return { check, passed, seconds, failedTests };
}

function runStage(checks: readonly Check[]): Promise<Outcome[]> {
  const outcomes = new Map<string, Promise<Outcome>>();
  for (const check of checks) {
    const earlier = [...(check.after ?? []), ...(check.usesBuild ? [build.name] : [])];
    const outcome = Promise.all(earlier.map((name) => outcomes.get(name))).then(() => run(check));
    outcomes.set(check.name, outcome);
  }
  return Promise.all(outcomes.values());
}

const stages = await chosen(process.argv.slice(2));
console.log(`Node ${process.version}\n`);
const started = performance.now();
const outcomes: Outcome[] = [];
for (const stage of stages) outcomes.push(...(await runStage(stage)));

const failed = outcomes.filter((outcome) => !outcome.passed);
console.log(`\nIn ${((performance.now() - started) / 1000).toFixed(0)} s:`);
for (const { check, passed, seconds, failedTests } of outcomes) {
  console.log(`  ${passed ? '✓' : '✗'} ${check.name.padEnd(10)} ${seconds.toFixed(1).padStart(6)} s`);
  for (const test of failedTests) console.log(`      ${test}`);
}
console.log(`\nchecks: ${outcomes.length - failed.length} passed, ${failed.length} failed`);
process.exit(failed.length === 0 ? 0 : 1);
