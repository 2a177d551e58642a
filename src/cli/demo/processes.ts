/** Starts, kills and cleans up the indexer processes. */
import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import type { IndexerReady, IndexerSettings } from './contract.ts';
import type { IndexerProgram } from './indexer-program.ts';

export interface IndexerProcess {
  readonly pid: number;
  /** Its node id. */
  readonly node: string;
  /** Sends SIGKILL, so the process can neither leave the mesh nor close its sockets. */
  kill(): void;
}

const stopTimeoutMs = 5_000;

export class IndexerProcesses {
  readonly #children = new Set<ChildProcess>();
  /** The indexers' standard error output, which is printed if the demo fails. */
  readonly complaints: string[] = [];

  constructor() {
    // Kill the indexers whenever this process exits. This cannot run if the process itself gets SIGKILL.
    process.once('exit', () => {
      for (const child of this.#children) child.kill('SIGKILL');
    });
  }

  /** Resolves when the process is in the mesh and can host agents. Rejects when it ends before that. */
  async start(program: IndexerProgram, settings: IndexerSettings, signal: AbortSignal): Promise<IndexerProcess> {
    signal.throwIfAborted();
    // fork uses process.execPath: the same Node.js as this process, whatever `node` is on the path.
    const child = fork(program.file, [JSON.stringify(settings)], {
      stdio: ['ignore', 'ignore', 'pipe', 'ipc'],
      env: { ...process.env, ...program.env },
    });
    this.#children.add(child);
    child.once('exit', () => this.#children.delete(child));
    child.stderr?.setEncoding('utf8').on('data', (text: string) => {
      if (this.complaints.length < 100) this.complaints.push(`${settings.name}: ${text.trimEnd()}`);
    });
    const node = await new Promise<string>((resolve, reject) => {
      const ended = (): void =>
        reject(new Error(`The process ${settings.name} ended before it was ready.\n${this.complaints.join('\n')}`));
      const aborted = (): void => reject(signal.reason);
      signal.addEventListener('abort', aborted, { once: true });
      child.once('exit', ended).once('error', reject);
      child.once('message', (message: IndexerReady) => {
        child.off('exit', ended);
        signal.removeEventListener('abort', aborted);
        resolve(message.node);
      });
    });
    return { pid: child.pid ?? 0, node, kill: () => void child.kill('SIGKILL') };
  }

  /** Asks the processes to leave the mesh, and kills those that do not exit in time. Idempotent. */
  async stop(): Promise<void> {
    await Promise.all(
      [...this.#children].map(async (child) => {
        const gone = once(child, 'exit');
        const limit = setTimeout(() => child.kill('SIGKILL'), stopTimeoutMs);
        if (child.connected) child.disconnect();
        else child.kill('SIGKILL');
        await gone;
        clearTimeout(limit);
      }),
    );
  }
}
