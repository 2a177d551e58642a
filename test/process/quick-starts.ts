/** For the tests that kill the quick start of an agent framework. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { expect, onTestFinished } from 'vitest';
import { execArgv } from '../programs.ts';

export function expectFiveChangedLines(plain: string, durable: string): void {
  const [before = [], after = []] = [plain, durable].map((file) => readFileSync(file, 'utf8').split('\n'));
  expect(after.filter((line) => !before.includes(line)).length).toBeLessThanOrEqual(5);
  expect(before.filter((line) => !after.includes(line))).toHaveLength(1);
}

/** Returns a function that runs a program on one state directory, kills it at a line, and returns what it printed. */
export function restarts() {
  const cwd = mkdtempSync(join(tmpdir(), 'quorate-ai-sdk-'));
  onTestFinished(() => rmSync(cwd, { recursive: true, force: true }));
  return async (program: string, killedAt = ''): Promise<string[]> => {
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
  };
}
