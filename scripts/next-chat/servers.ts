/** Installs a copy of examples/next-chat, and runs its servers behind a load balancer on loopback. */
import { type ChildProcess, execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { appendFileSync, cpSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { connect, createServer } from 'node:net';
import { basename, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { freePort } from '../../test/ports.ts';

const root = join(import.meta.dirname, '../..');
const next = 'node_modules/next/dist/bin/next';
const quiet = {
  ...process.env,
  NEXT_TELEMETRY_DISABLED: '1',
  MODEL_URL: '',
  STAND_IN_LOGIN: 'true',
  QUORATE_THROWAWAY: 'true',
};

export async function until(what: string, holds: () => boolean | Promise<boolean>): Promise<void> {
  for (const end = Date.now() + 60_000; !(await holds()); await sleep(50)) {
    if (Date.now() > end) throw new Error(`Waited a minute in vain until ${what}.`);
  }
}

export function build(app: string): void {
  const isSource = (path: string): boolean => !['node_modules', '.next', '.env.local'].includes(basename(path));
  cpSync(join(root, 'examples/next-chat'), app, { recursive: true, filter: isSource });
  rmSync(join(app, 'node_modules/quorate'), { recursive: true, force: true });
  const options = { cwd: app, env: quiet, stdio: 'inherit' } as const;
  execFileSync('npm', ['pkg', 'set', `dependencies.quorate=file:${root}`], options);
  execFileSync('npm', ['install', '--no-audit', '--no-fund'], options);
  execFileSync(process.execPath, [next, 'build'], options);
}

export class Servers implements Disposable {
  readonly #app: string;
  readonly #env: NodeJS.ProcessEnv;
  readonly #log: string;
  readonly #children = new Set<ChildProcess>();
  /** By process id. The balancer uses the first. */
  readonly ports = new Map<number, number>();
  readonly stateDir: string;
  readonly #balancer = createServer((page) => {
    const [port] = this.ports.values();
    if (port === undefined) return void page.destroy();
    const server = connect(port, '127.0.0.1');
    server.on('error', () => page.destroy()).pipe(page);
    page.on('error', () => server.destroy()).pipe(server);
  });

  constructor(app: string, env: NodeJS.ProcessEnv = {}) {
    const folder = mkdtempSync(join(app, '../run-'));
    this.#app = app;
    this.#log = join(folder, 'servers.log');
    this.stateDir = join(folder, 'state');
    this.#env = { ...quiet, ...env, QUORATE_STATE_DIR: this.stateDir, QUORATE_RUNTIME_DIR: join(folder, 'run') };
    process.once('exit', () => this[Symbol.dispose]());
  }

  get log(): string {
    return readFileSync(this.#log, 'utf8');
  }

  /** Resolves with the address of the balancer. */
  async listen(): Promise<string> {
    const port = await freePort();
    await once(this.#balancer.listen(port, '127.0.0.1'), 'listening');
    return `http://127.0.0.1:${port}`;
  }

  async add(command: 'dev' | 'start'): Promise<void> {
    const port = await freePort();
    const words = [next, command, '--hostname', '127.0.0.1', '--port', `${port}`];
    // In a group of its own, since `next dev` has children.
    const child = spawn(process.execPath, words, { cwd: this.#app, env: this.#env, detached: true });
    this.#children.add(child.once('exit', () => this.#children.delete(child)));
    for (const output of [child.stdout, child.stderr]) output.on('data', (text) => appendFileSync(this.#log, text));
    await until(`the server answers (see ${this.#log})`, () =>
      fetch(`http://127.0.0.1:${port}`).then(
        ({ ok }) => ok,
        () => false,
      ),
    );
    this.ports.set(child.pid as number, port);
  }

  kill(pid: number): void {
    if (!this.ports.delete(pid)) throw new Error(`Process ${pid} is none of the servers.`);
    process.kill(-pid, 'SIGKILL');
  }

  [Symbol.dispose](): void {
    this.#balancer.close();
    for (const { pid } of this.#children) process.kill(-(pid as number), 'SIGKILL');
    this.#children.clear();
  }
}
