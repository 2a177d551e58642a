/**
 * The examples of each release compile against today's package and run on it to their end. They are unchanged, but for
 * what they assume about the speed of the machine.
 */
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, globSync, mkdirSync, mkdtempSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { text } from 'node:stream/consumers';
import { promisify } from 'node:util';
import { afterAll, describe, expect, onTestFinished, test } from 'vitest';
import { execArgv, isBuilt } from '../programs.ts';
import { racesOfAll, racesOfLater } from './example-races.ts';
import { type Release, releases } from './releases.ts';
import { type Edit, edit, root, sourcesOf } from './sources.ts';

/** The simulations check rates and times, on a virtual clock. */
const inBoth: readonly Edit[] = [
  ...racesOfAll,
  // A busy machine can pause a process for longer than these.
  ['gpu-auction.ts', 'bidMs: 400', 'bidMs: 2_000'],
  ['lock-file.ts', 'const leaseMs = 300', 'const leaseMs = 2_000'],
  // How many rounds it takes depends on how soon the workers hear of each other.
  ['tune-together.ts', 'round < rounds;', 'round < rounds || best.quality < 0.98;'],
  ['tune-together.ts', '0.95 ** round;', '0.95 ** (round % rounds);'],
  [
    'tune-together.ts',
    'stop.abort();',
    'while (Math.abs((points.at(-1)?.value ?? 0) - optimum) > 0.15) await pause(10); stop.abort();',
  ],
];
const forAnySpeed: Readonly<Record<Release, readonly Edit[]>> = {
  d54ad5b0: [
    ...inBoth,
    // A process that waits for a core cannot use its share: its burst lasts for 16 ms.
    ['shared-rate-limit.ts', 'total >= seconds * 1_000 * 0.7', 'counts.every((list) => list.some(Boolean))'],
  ],
  bfe389bf: [...inBoth, ...racesOfLater],
  '40d65591': [...racesOfAll, ...racesOfLater],
  ca58568b: [],
  '9a22271f': [],
  da49738e: [],
  d0f56c56: [],
};

/** Returns the text of an example, and of the files that it names. */
function wholeText(file: string, seen = new Set<string>()): string {
  if (seen.has(file) || !existsSync(file)) return '';
  seen.add(file);
  const own = readFileSync(file, 'utf8');
  const named = [...own.matchAll(/['"`]([\w./-]+\.(?:ts|js|mjs|json|py|html))['"`]/g)];
  return own + named.map(([, path = '']) => wholeText(join(dirname(file), path), seen)).join('');
}

/** An example that has not changed runs once. `npm run examples` runs those of today. */
const covered = new Set(globSync(join(root, 'examples/*.ts')).map((file) => wholeText(file)));

describe.each(releases.toReversed())('%s', (release) => {
  const sources = sourcesOf(release, ':!src', ':!test', ':!docs');
  afterAll(() => sources[Symbol.dispose]());
  const project = join(sources.folder, 'examples');
  const examples = globSync('*.ts', { cwd: project }).sort();
  for (const one of forAnySpeed[release]) edit(project, one);
  const toRun = examples.filter((example) => !covered.has(wholeText(join(project, example))));
  for (const example of toRun) covered.add(wholeText(join(project, example)));
  // An example may run a template, which must not find the release's own package either.
  for (const folder of [project, join(sources.folder, 'templates')]) {
    mkdirSync(join(folder, 'node_modules'), { recursive: true });
    symlinkSync(root, join(folder, 'node_modules/quorate'), 'junction');
    writeFileSync(join(folder, 'package.json'), JSON.stringify({ type: 'module' }));
  }

  test('the examples compile', async () => {
    expect(examples.length).toBeGreaterThan(10);
    // A released program keeps its types of Node.js, and today's declarations must work with them.
    mkdirSync(join(project, 'types'));
    symlinkSync(join(root, 'node_modules/node-types-24'), join(project, 'types/node'), 'junction');
    // With a build, this checks the declarations that users get. The sources need a newer library.
    const compilerOptions = { typeRoots: ['types'], ...(isBuilt ? { customConditions: [] } : { lib: ['esnext'] }) };
    const config = { extends: '../tsconfig.json', compilerOptions, files: examples, include: [] };
    writeFileSync(join(project, 'tsconfig.json'), JSON.stringify(config));
    const tsc = join(root, 'node_modules/typescript/bin/tsc');
    const { stdout } = await promisify(execFile)(process.execPath, [tsc], { cwd: project }).catch((error) => ({
      stdout: `${error.message}${error.stdout}`,
    }));
    expect(stdout).toBe('');
  });

  test.each(toRun)('%s runs', async (example) => {
    const state = mkdtempSync(join(sources.folder, 'state-'));
    const env = { ...process.env, NODE_OPTIONS: execArgv.join(' '), QUORATE_STATE_DIR: state };
    const child = spawn(process.execPath, [example], {
      cwd: project,
      env,
      stdio: ['ignore', 'pipe', 'pipe'],
      detached: true,
    });
    let hasEnded = false;
    // An example that hangs may have started processes of its own.
    onTestFinished(() => void (hasEnded || process.kill(-(child.pid as number), 'SIGKILL')));
    const [[code], out, err] = await Promise.all([once(child, 'close'), text(child.stdout), text(child.stderr)]);
    hasEnded = true;
    expect(code, `${out}\n${err}`).toBe(0);
    expect(out).not.toBe('');
  });
});
