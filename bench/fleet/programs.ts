/** Starts the processes of the benchmark, and calls the functions that they serve (`serve.ts`). */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { build } from 'esbuild';
import { buildPackageIn } from '../../scripts/build.ts';
import type { Functions } from './serve.ts';

const patienceMs = 600_000;

/** Nodes run the built package, and no TypeScript, whose compiler would count as their memory. */
export async function buildPrograms(folder: string, node = join(import.meta.dirname, 'node.ts')): Promise<void> {
  await buildPackageIn(folder);
  await build({ entryPoints: [node], outdir: folder, bundle: true, format: 'esm', platform: 'node' });
}

export async function until(what: string, isDone: () => Promise<boolean>, everyMs = 100): Promise<void> {
  const deadline = performance.now() + patienceMs;
  while (!(await isDone())) {
    if (performance.now() > deadline) throw new Error(`The benchmark has waited in vain for ${what}.`);
    await delay(everyMs);
  }
}

export class Program<Served extends Functions> {
  readonly #child: ChildProcess;
  readonly #ready: Promise<unknown>;
  #calls = 0;

  constructor(file: string, inside: readonly string[] = [], flags: readonly string[] = []) {
    const [command = '', ...words] = [...inside, process.execPath, ...flags, file];
    const { NODE_COMPILE_CACHE: _, ...env } = process.env;
    const child = spawn(command, words, { env, stdio: ['ignore', 2, 2, 'ipc'] });
    this.#child = child;
    this.#ready = once(child, 'reply 0');
    child.on('message', ([call, result]: [number, unknown]) => child.emit(`reply ${call}`, result));
    child.on('exit', () => {
      if (!child.killed) throw new Error(`${file} has ended.`);
    });
  }

  get pid(): number {
    return this.#child.pid as number;
  }

  async call<Name extends keyof Served>(
    name: Name,
    ...given: Parameters<Served[Name]>
  ): Promise<Awaited<ReturnType<Served[Name]>>> {
    await this.#ready;
    const call = ++this.#calls;
    this.#child.send([call, name, given]);
    const [result] = await once(this.#child, `reply ${call}`, { signal: AbortSignal.timeout(patienceMs) });
    return result;
  }

  async kill(): Promise<void> {
    this.#child.kill('SIGKILL');
    await once(this.#child, 'exit');
  }
}
