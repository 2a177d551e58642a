import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { onTestFinished } from 'vitest';
import { execArgv } from '../programs.ts';

/** Runs examples/NAME/serve.ts until the test ends, with its state in `folder`. Returns the address of its page. */
export async function serveExample(name: string, folder: string): Promise<string> {
  const server = spawn(process.execPath, [...execArgv, join(import.meta.dirname, '../../examples', name, 'serve.ts')], {
    env: { ...process.env, PORT: '0', QUORATE_STATE_DIR: folder },
    stdio: ['ignore', 'pipe', 'inherit'],
    detached: true,
  });
  const closed = once(server, 'close');
  onTestFinished(async () => {
    if (server.exitCode === null) process.kill(-(server.pid as number), 'SIGKILL'); // With the processes it started.
    await closed;
  });
  for await (const line of createInterface(server.stdout)) return line.replace('Open ', '');
  throw new Error('The example ended without an address.');
}
