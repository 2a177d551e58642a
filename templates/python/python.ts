// Runs app.py as a client of a node. The node keeps the state, and Python runs your code.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import type { Mesh } from 'quorate';
import { serveClients } from 'quorate/http';

const isWindows = process.platform === 'win32';
export const interpreter = join(import.meta.dirname, '.venv', isWindows ? 'Scripts/python.exe' : 'bin/python');

export interface Python {
  /** Resolves with the exit code. */
  readonly ended: Promise<number>;
  /** Lets running calls finish first. */
  stop(): void;
  kill(): void;
}

/** Resolves when the agents of app.py can be called. */
export async function startPython(mesh: Mesh, env: Record<string, string> = {}): Promise<Python> {
  const token = crypto.randomUUID();
  const server = createServer((_, response) => response.writeHead(404).end()).unref();
  serveClients(mesh, { server, token });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const url = `ws://127.0.0.1:${(server.address() as AddressInfo).port}`;

  const child = spawn(interpreter, ['-u', join(import.meta.dirname, 'app.py')], {
    env: { ...process.env, ...env, QUORATE_URL: url, QUORATE_TOKEN: token },
    stdio: ['pipe', 'pipe', 'inherit'],
    detached: !isWindows, // Ctrl-C then reaches only the node, which stops Python in good order.
  });
  const ended = once(child, 'exit').then(([code]) => code ?? 1);
  await new Promise((resolve, reject) => {
    createInterface(child.stdout).on('line', (line) => (line === 'Python is serving.' ? resolve : console.log)(line));
    ended.then((code) => reject(new Error(`app.py ended with code ${code} before it was serving.`)), reject);
  });
  return { ended, stop: () => child.stdin.end(), kill: () => child.kill('SIGKILL') };
}
