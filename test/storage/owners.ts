import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { onTestFinished } from 'vitest';
import { nextMessage } from '../next-message.ts';
import type { Act } from './owner-process.ts';

/** Returns the path for a directory. It is too long for a socket, and a URI must escape it. */
export function newPath(): string {
  const parent = mkdtempSync(join(tmpdir(), 'quorate-owner-'));
  onTestFinished(() => rmSync(parent, { recursive: true, force: true }));
  return join(parent, 'data #%ë'.repeat(15));
}

/** Starts `owner-process.ts` with these arguments, through the command `within` if there is one. */
export function startOwner(args: readonly string[], within: readonly string[] = []) {
  const [program, ...rest] = [...within, process.execPath, join(import.meta.dirname, 'owner-process.ts'), ...args];
  const child = spawn(program!, rest, { stdio: ['pipe', 'pipe', 'inherit', 'ipc'] });
  const closed = once(child, 'close');
  child.stdout!.resume();
  async function kill(): Promise<void> {
    child.kill('SIGKILL');
    await closed;
  }
  onTestFinished(kill);
  function ask(act: Act): Promise<string> {
    child.send(act);
    return nextMessage(child);
  }
  /** Runs `work` while the process has dropped its lock, and stands still. */
  async function whileBlocked<T>(work: () => Promise<T>): Promise<T> {
    const answer = ask('readAndBlock');
    await once(child.stdout!, 'data');
    try {
      return await work();
    } finally {
      child.stdin!.end();
      await answer;
    }
  }
  return { ask, whileBlocked, kill };
}
