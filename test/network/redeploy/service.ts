/** Runs a node on one host as systemd runs `deploy/quorate.service`, with the settings of docs/operations/deploy.md. */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { appendFileSync, mkdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import type { Fact } from './history.ts';
import type { Installation } from './install.ts';

export interface ServiceOptions {
  readonly name: string;
  /** What goes before a command line to run it on the host. */
  readonly onHost: readonly string[];
  /** Holds the host's `/var/lib`, its `/run` and its log. */
  readonly folder: string;
  /** The file for `--load`. */
  readonly program: string;
  readonly onFact: (fact: Fact) => void;
  readonly onProblem: (text: string) => void;
}

export class Service {
  readonly name: string;
  readonly #options: ServiceOptions;
  #child: ChildProcess | undefined;
  #env: Record<string, string> = {};
  #stopMs = 0;

  constructor(options: ServiceOptions) {
    this.name = options.name;
    this.#options = options;
  }

  /** `settings` are the lines of `/etc/quorate/node.env`. */
  start({ path, unit }: Installation, settings: Readonly<Record<string, string>>): void {
    const { name, folder, program, onFact, onProblem } = this.#options;
    const field = (key: string): string => new RegExp(`^${key}=(.*)$`, 'm').exec(unit)?.[1] ?? '';
    const given = field('Environment').replaceAll('%S', join(folder, 'lib')).replaceAll('%t', join(folder, 'run'));
    this.#env = { PATH: path, ...Object.fromEntries(given.split(' ').map((pair) => pair.split('='))), ...settings };
    this.#stopMs = Number(field('TimeoutStopSec')) * 1_000;
    for (const made of ['lib', 'run']) mkdirSync(join(folder, made, 'quorate'), { recursive: true, mode: 0o700 });
    // The shell expands the variables of ExecStart as systemd does.
    const child = this.#spawn(`hostname ${name}; exec ${field('ExecStart').replaceAll('$$', '$')} --load ${program}`);
    this.#child = child;
    for (const input of [child.stdout, child.stderr]) {
      createInterface({ input }).on('line', (line) => {
        if (line.startsWith('fact ')) onFact(JSON.parse(line.slice('fact '.length)));
        else appendFileSync(join(folder, 'log'), `${line}\n`);
      });
    }
    child.once('close', (code, signal) => {
      if (this.#child === child || code !== 0) onProblem(`${name} exited with ${code ?? signal}`);
      if (this.#child === child) this.#child = undefined;
    });
  }

  get isRunning(): boolean {
    return this.#child !== undefined;
  }

  /** Resolves with the milliseconds that the process took to exit. */
  async stop(): Promise<number> {
    const child = this.#child;
    if (child === undefined) return 0;
    this.#child = undefined;
    const began = performance.now();
    const late = setTimeout(() => child.kill('SIGKILL'), this.#stopMs);
    child.kill('SIGTERM');
    await once(child, 'close');
    clearTimeout(late);
    rmSync(join(this.#options.folder, 'run'), { recursive: true, force: true });
    return performance.now() - began;
  }

  wipe(): void {
    rmSync(join(this.#options.folder, 'lib'), { recursive: true });
  }

  askForAudit(): void {
    this.#child?.kill('SIGUSR2');
  }

  async isReady(): Promise<boolean> {
    const { code } = await this.run('curl --silent --fail --max-time 5 --noproxy 127.0.0.1 127.0.0.1:9464/readyz');
    return code === 0;
  }

  /** Runs a command line on the host, in the environment of the node. */
  async run(line: string): Promise<{ readonly code: number | null; readonly output: string }> {
    const child = this.#spawn(`exec ${line}`);
    let output = '';
    for (const stream of [child.stdout, child.stderr]) stream.on('data', (chunk) => (output += chunk));
    const [code] = await once(child, 'close');
    return { code, output: output.trim() };
  }

  #spawn(script: string) {
    const { onHost, folder } = this.#options;
    const [command, ...args] = [...onHost, 'unshare', '--uts', 'sh', '-ec', script];
    return spawn(command as string, args, { cwd: folder, env: this.#env, stdio: ['ignore', 'pipe', 'pipe'] });
  }
}
