/**
 * `npm test` runs every check of the project, the quick ones first. All run even if one fails, so that one run reports
 * every problem. It ends with a summary, and exits with 1 if a check failed.
 *
 * `npm test -- types imports` runs only the named checks. `npm run test:fast` checks only what a change touches, and
 * `npm run test:fast -- test/cli` also runs the tests in that folder.
 */
import { spawn } from 'node:child_process';
import { existsSync, readFileSync, rmSync } from 'node:fs';
import { delimiter, join, relative } from 'node:path';
import { performance } from 'node:perf_hooks';
import type { JsonTestResults } from 'vitest/node';
import { changedFiles, testsOf } from './touched.ts';

interface Check {
  readonly name: string;
  readonly what: string;
  readonly command: readonly [string, ...string[]];
  /** When its output is printed. Default: only if it fails. */
  readonly output?: 'live' | 'at the end';
  /** Whether it runs `dist` (see `test/programs.ts`). Then the check `build` runs before it. */
  readonly usesBuild?: boolean;
}

const root = join(import.meta.dirname, '..');
const importedFolders = ['src', 'test', 'bench', 'examples', 'scripts'];
/** Only a check that hangs takes so long, also on a slow and busy machine. */
const limitMinutes = 60;

/** Checks of one row run side by side. */
type Rows = readonly (readonly Check[])[];

const all: Rows = [
  [
    { name: 'build', what: 'the package, in dist', command: ['node', 'scripts/build.ts'] },
    { name: 'types', what: 'tsc, strict', command: ['tsc'] },
    {
      name: 'page-types',
      what: 'the same for what runs in a browser',
      command: ['tsc', '-p', 'tsconfig.browser.json'],
    },
    { name: 'lint', what: 'biome', command: ['biome', 'check', '--error-on-warnings', '.'] },
    {
      name: 'imports',
      what: 'directions and cycles',
      command: ['depcruise', '--config', '.dependency-cruiser.mjs', ...importedFolders],
    },
    { name: 'dead-code', what: 'knip: files, exports, dependencies', command: ['knip'] },
  ],
  // Not beside the tests: an example fails if it logs a warning, and nodes warn when the machine is overloaded.
  [
    { name: 'examples', what: 'each runs to its end', command: ['node', 'scripts/run-examples.ts'], usesBuild: true },
    {
      name: 'package',
      what: 'the packed package, as users get it',
      command: ['node', 'scripts/check-package.ts'],
      usesBuild: true,
    },
    { name: 'docs', what: 'the site, and its links', command: ['npm', 'run', 'docs'] },
  ],
  // Tests of processes wait much of the time. The other tests keep the processor busy meanwhile.
  [
    {
      // These tests stop and kill processes, and watch how others notice. A test that fails runs once more, and vitest
      // reports that: other programs may share the machine.
      name: 'processes',
      what: 'vitest, real processes',
      command: ['vitest', 'run', 'test/process', '--retry=1'],
      output: 'at the end',
      usesBuild: true,
    },
    {
      name: 'tests',
      what: 'vitest, all but real processes',
      command: ['vitest', 'run', '--exclude', 'test/process/**'],
      output: 'live',
      usesBuild: true,
    },
  ],
];

/** Returns the checks for a change. The compiler runs incrementally, so its second run takes seconds. */
function fast(alsoTests: readonly string[]): Rows {
  const changed = changedFiles(root);
  const tests = [...new Set([...testsOf(root, changed), ...alsoTests])];
  const remembered = ['--incremental', '--tsBuildInfoFile', 'node_modules/.cache/types.tsbuildinfo'];
  const types: Check = { name: 'types', what: 'tsc, strict', command: ['tsc', ...remembered] };
  const lint: Check = {
    name: 'lint',
    what: 'biome',
    command: ['biome', 'check', '--error-on-warnings', '--no-errors-on-unmatched', ...changed],
  };
  const run: Check = {
    name: 'tests',
    what: `vitest, ${tests.length} files or folders`,
    command: ['vitest', 'run', ...tests],
    output: 'live',
  };
  return [[types, ...(changed.length > 0 ? [lint] : []), ...(tests.length > 0 ? [run] : [])]];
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
  const started = performance.now();
  const child = spawn(program, args, {
    cwd: root,
    env: {
      ...process.env,
      QUORATE_STATE_DIR: '',
      QUORATE_TEST_BUILD: check.usesBuild ? '1' : '',
      NODE_COMPILE_CACHE: join(root, 'node_modules/.cache/node'),
      PATH: `${join(root, 'node_modules/.bin')}${delimiter}${process.env['PATH'] ?? ''}`,
    },
    stdio: check.output === 'live' ? ['ignore', 'inherit', 'inherit'] : ['ignore', 'pipe', 'pipe'],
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
  if (!passed || check.output === 'at the end') process.stdout.write(Buffer.concat(output));
  if (hasTimedOut) console.log(`Time ran out: '${check.name}' was ended after ${limitMinutes} minutes.`);
  console.log(
    `${passed ? 'ok  ' : 'FAIL'}  ${check.name.padEnd(10)} ${seconds.toFixed(1).padStart(6)} s  ${check.what}`,
  );
  const failedTests = failedTestsIn(report);
  rmSync(report, { force: true });
  return { check, passed, seconds, failedTests };
}

const isFast = process.argv[2] === '--fast';
const paths = isFast ? process.argv.slice(3) : [];
const missing = paths.filter((path) => !existsSync(join(root, path)));
if (missing.length > 0) {
  console.error(`There is no file or folder ${missing.join(', ')}.`);
  process.exit(2);
}
const rows = isFast ? fast(paths) : all;
const asked = isFast ? [] : process.argv.slice(2);
const names = rows.flat().map(({ name }) => name);
const unknown = asked.filter((name) => !names.includes(name));
if (unknown.length > 0) {
  console.error(`There is no check called ${unknown.join(', ')}. There are: ${names.join(', ')}.`);
  process.exit(2);
}
if (rows.flat().some(({ name, usesBuild }) => usesBuild && asked.includes(name))) asked.push('build');
console.log(`Node ${process.version}\n`);
const started = performance.now();
const outcomes: Outcome[] = [];
for (const row of rows) {
  const wanted = row.filter(({ name }) => asked.length === 0 || asked.includes(name));
  outcomes.push(...(await Promise.all(wanted.map(run))));
}

const failed = outcomes.filter((outcome) => !outcome.passed);
console.log(`\nIn ${((performance.now() - started) / 1000).toFixed(0)} s:`);
for (const { check, passed, seconds, failedTests } of outcomes) {
  console.log(`  ${passed ? '✓' : '✗'} ${check.name.padEnd(10)} ${seconds.toFixed(1).padStart(6)} s`);
  for (const test of failedTests) console.log(`      ${test}`);
}
console.log(`\nchecks: ${outcomes.length - failed.length} passed, ${failed.length} failed`);
process.exit(failed.length === 0 ? 0 : 1);
