/** The examples of each release, unchanged, compile against today's package and run on it to their end. */
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { globSync, mkdirSync, mkdtempSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { promisify } from 'node:util';
import { afterAll, describe, expect, onTestFinished, test } from 'vitest';
import { execArgv } from '../programs.ts';
import { releases } from './releases.ts';
import { root, sourcesOf } from './sources.ts';

describe.each(releases)('%s', (release) => {
  const sources = sourcesOf(release, 'examples', 'tsconfig.json');
  afterAll(() => sources[Symbol.dispose]());
  const project = join(sources.folder, 'examples');
  const examples = globSync('*.ts', { cwd: project }).sort();
  mkdirSync(join(project, 'node_modules'));
  symlinkSync(root, join(project, 'node_modules/quorate'), 'junction');
  writeFileSync(join(project, 'package.json'), JSON.stringify({ type: 'module' }));

  test('the examples compile', async () => {
    expect(examples.length).toBeGreaterThan(10);
    // With a build, this checks the declarations that users get.
    const compilerOptions = execArgv.length === 0 ? { customConditions: [] } : {};
    const config = { extends: '../tsconfig.json', compilerOptions, files: examples, include: [] };
    writeFileSync(join(project, 'tsconfig.json'), JSON.stringify(config));
    const tsc = join(root, 'node_modules/typescript/bin/tsc');
    const { stdout } = await promisify(execFile)(process.execPath, [tsc], { cwd: project }).catch((error) => ({
      stdout: `${error.message}${error.stdout}`,
    }));
    expect(stdout).toBe('');
  });

  test.each(examples)('%s runs', async (example) => {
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
