/** The examples of the last release compile against today's package, and run on it to their end. */
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, globSync, mkdirSync, mkdtempSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { text } from 'node:stream/consumers';
import { promisify } from 'node:util';
import { afterAll, describe, expect, onTestFinished, test } from 'vitest';
import { execArgv, isBuilt } from '../programs.ts';
import { differing } from './differences.ts';
import { lastRelease } from './releases.ts';
import { root, sourcesOf } from './sources.ts';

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

describe(lastRelease, () => {
  const sources = sourcesOf(lastRelease, ':!src', ':!test', ':!docs');
  afterAll(() => sources[Symbol.dispose]());
  const project = join(sources.folder, 'examples');
  const examples = globSync('*.ts', { cwd: project }).filter((name) => !differing.includes(`examples/${name}`));
  const toRun = examples.filter((example) => !covered.has(wholeText(join(project, example))));
  // An example may run a template, which must not find the release's own package either.
  for (const folder of [project, join(sources.folder, 'templates')]) {
    mkdirSync(join(folder, 'node_modules'), { recursive: true });
    symlinkSync(root, join(folder, 'node_modules/quorate'), 'junction');
    writeFileSync(join(folder, 'package.json'), JSON.stringify({ type: 'module' }));
  }

  test('the examples compile', async () => {
    expect(examples.length).toBeGreaterThan(10);
    // With a build, this checks the declarations that users get.
    const compilerOptions = isBuilt ? { customConditions: [] } : {};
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
