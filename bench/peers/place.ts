/** A temporary folder and the processes that work in it. Both go when it is disposed, or when this process exits. */
import { type ChildProcess, type SpawnOptions, spawn } from 'node:child_process';
import { once } from 'node:events';
import { chmodSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

const signals = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const;

export class Place implements AsyncDisposable {
  readonly folder = mkdtempSync(join(tmpdir(), 'quorate-peers-'));
  readonly #processes = new Map<ChildProcess, NodeJS.Signals>();
  readonly #stops: (() => Promise<void>)[] = [];
  readonly #onSignal = (): never => process.exit(1);
  readonly #onExit = (): void => {
    for (const [child, signal] of this.#processes) child.kill(signal);
    rmSync(this.folder, { recursive: true, force: true, maxRetries: 20, retryDelay: 50 });
  };

  constructor() {
    chmodSync(this.folder, 0o755); // PostgreSQL may run as another user.
    process.on('exit', this.#onExit);
    for (const signal of signals) process.on(signal, this.#onSignal);
  }

  /** Starts a server. Only its errors are shown. */
  start(program: string, words: readonly (string | number)[], options: SpawnOptions = {}): ChildProcess {
    const child = spawn(program, words.map(String), {
      cwd: this.folder,
      stdio: ['ignore', 'ignore', 'inherit'],
      ...options,
    });
    return this.own(child, options.killSignal as NodeJS.Signals | undefined);
  }

  own(child: ChildProcess, killSignal: NodeJS.Signals = 'SIGKILL'): ChildProcess {
    this.#processes.set(child, killSignal);
    return child.once('exit', () => this.#processes.delete(child));
  }

  /** For servers that something else has started. */
  onEnd(stop: () => Promise<void>): void {
    this.#stops.push(stop);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    // The client first, which would complain about a missing server.
    for (const [child, signal] of [...this.#processes].reverse()) if (child.kill(signal)) await once(child, 'exit');
    for (const stop of this.#stops) await stop();
    this.#onExit();
    process.off('exit', this.#onExit);
    for (const signal of signals) process.off(signal, this.#onSignal);
  }
}
