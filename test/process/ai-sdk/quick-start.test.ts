/** An agent of the AI SDK, made durable by five lines, is killed in a model call and in a tool. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { expect, it, onTestFinished } from 'vitest';
import { execArgv } from '../../programs.ts';

const [plain, durable] = ['plain', 'durable'].map((name) => join(import.meta.dirname, `${name}-process.ts`)) as [
  string,
  string,
];

it('differs from the plain agent in at most five lines', () => {
  const [before = [], after = []] = [plain, durable].map((file) => readFileSync(file, 'utf8').split('\n'));
  expect(after.filter((line) => !before.includes(line)).length).toBeLessThanOrEqual(5);
  expect(before.filter((line) => !after.includes(line))).toHaveLength(1);
});

it('finishes after kill -9, and repeats only the calls that were under way', async () => {
  const cwd = mkdtempSync(join(tmpdir(), 'quorate-ai-sdk-'));
  onTestFinished(() => rmSync(cwd, { recursive: true, force: true }));
  async function linesOf(program: string, killedAt = ''): Promise<string[]> {
    const env = { ...process.env, QUORATE_STATE_DIR: join(cwd, 'state'), HANG_AT: killedAt };
    const child = spawn(process.execPath, [...execArgv, program], { cwd, env, stdio: ['ignore', 'pipe', 'inherit'] });
    onTestFinished(() => void child.kill('SIGKILL'));
    const ended = once(child, 'exit');
    const lines: string[] = [];
    for await (const line of createInterface(child.stdout)) {
      lines.push(line);
      if (line === killedAt) child.kill('SIGKILL');
    }
    expect(await ended).toEqual(killedAt === '' ? [0, null] : [null, 'SIGKILL']);
    return lines;
  }
  const whole = await linesOf(plain);
  expect(whole).toEqual(['model 0', 'weather Oslo', 'model 1', 'weather Rome', 'model 2', 'sun in Oslo, sun in Rome']);
  expect(await linesOf(durable, 'model 1')).toEqual(whole.slice(0, 3));
  expect(await linesOf(durable, 'weather Rome')).toEqual(whole.slice(2, 4));
  expect(await linesOf(durable)).toEqual(whole.slice(3));
});
