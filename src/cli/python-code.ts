/** Brings Python code into a check: a process imports it, and serves it to the check's own mesh, which runs no step. */
import { type ChildProcess, spawn } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { QuorateError } from '../base/errors.ts';
import { deploysOf } from '../base/forwarding.ts';
import { untilAborted } from '../base/runtime/waiting.ts';
import { writeWithHints } from '../control/json-form.ts';
import { stateForClient } from '../control/serving/client-state.ts';
import type { Mesh } from '../index.ts';
import { serveClients } from '../integrations/clients/gateway.ts';
import { importMs } from './project.ts';

export class PythonCode implements Disposable {
  readonly #files: readonly string[];
  readonly #lost = new AbortController();
  readonly #server = createServer(({ socket }) => socket.destroy());
  #child: ChildProcess | undefined;
  /** Aborts if the check is interrupted, or Python has ended. Nothing that is replayed after that counts. */
  readonly signal: AbortSignal;

  constructor(files: readonly string[], interrupted: AbortSignal) {
    this.#files = files;
    this.signal = AbortSignal.any([interrupted, this.#lost.signal]);
  }

  readonly defineOn = async (mesh: Mesh): Promise<void> => {
    const [token, opener] = [randomUUID(), `check-${randomUUID()}`];
    await once(this.#server.listen(0, '127.0.0.1'), 'listening');
    serveClients(mesh, { server: this.#server, token, admin: true });
    const url = `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}`;
    const python = process.env['QUORATE_PYTHON'] ?? 'python3';
    const child = spawn(python, ['-m', 'quorate._check', opener, ...this.#files], {
      env: { ...process.env, QUORATE_URL: url, QUORATE_TOKEN: token },
      stdio: ['pipe', 'pipe', 'inherit'],
    });
    this.#child = child;
    child.once('error', ({ message }) => this.#lose(`${message}. Set QUORATE_PYTHON to your interpreter.`));
    child.once('exit', () => this.#lose(`${python} has ended. Its output says why.`));
    const advice = 'Its import does not end. Put what starts the program under: if __name__ == "__main__".';
    const late = setTimeout(() => this.#lose(advice), importMs);
    await untilAborted(once(child.stdout, 'data'), this.signal).finally(() => clearTimeout(late));
    deploysOf(mesh).checkClients(async (kind, agent, state) => {
      // As text, because a handler's argument would be converted on the way.
      const message = { kind, agent, state: writeWithHints(stateForClient(state as never)) };
      const problem = await mesh.call<string | null>(opener, message, { signal: this.signal });
      if (problem) throw new Error(problem);
    });
  };

  #lose(why: string): void {
    this.#lost.abort(new QuorateError('INVALID_ARGUMENT', `${this.#files.join(', ')} cannot be checked: ${why}`));
  }

  [Symbol.dispose](): void {
    this.#child?.kill('SIGKILL');
    this.#server.close();
  }
}
