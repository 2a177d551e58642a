/** The peers' Python environment, and the cache of what its scripts compute. Both are outside the repository. */
import { execFileSync, spawn } from 'node:child_process';
import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';

const cache = join(process.env['XDG_CACHE_HOME'] || join(homedir(), '.cache'), 'quorate-bench', 'learning');
const requirements = join(import.meta.dirname, 'requirements.txt');
const versions = readFileSync(requirements, 'utf8');

/** Returns the interpreter, after installing the pinned packages if it lacks them. */
function interpreter(): string {
  const venv = join(cache, 'venv');
  const python = join(venv, 'bin', 'python');
  const installed = join(venv, 'requirements.txt');
  if (existsSync(installed) && readFileSync(installed, 'utf8') === versions) return python;
  console.error(`Installing the peers in ${venv}`);
  // In this folder, `.python-version` names a Python for which `vowpalwabbit` has a build.
  execFileSync(process.env['PYTHON'] ?? 'python3', ['-m', 'venv', venv], { cwd: import.meta.dirname });
  execFileSync(python, ['-m', 'pip', 'install', '--quiet', '--no-deps', '-r', requirements]);
  writeFileSync(installed, versions);
  return python;
}

/** A running script, which reads and writes lines of JSON. */
export interface Script extends Disposable {
  read<T>(): Promise<T>;
  /** Writes a request, and reads its answer. */
  call<T>(...request: unknown[]): Promise<T>;
}

function start(path: string, argument: unknown): Script {
  const child = spawn(interpreter(), [path, JSON.stringify(argument)], {
    env: { ...process.env, OMP_NUM_THREADS: '1', OPENBLAS_NUM_THREADS: '1' },
    stdio: ['pipe', 'pipe', 'inherit'],
  });
  const lines = createInterface(child.stdout)[Symbol.asyncIterator]();
  async function read<T>(): Promise<T> {
    const { done, value } = await lines.next();
    if (done) throw new Error(`${path} ended without an answer.`);
    return JSON.parse(value);
  }
  return {
    read,
    call(...request) {
      child.stdin.write(`${JSON.stringify(request)}\n`);
      return read();
    },
    [Symbol.dispose]: () => child.stdin.end(),
  };
}

interface Job {
  readonly file: string;
  readonly argument?: unknown;
  /** What the result depends on, besides the script, its argument and the packages' versions. */
  readonly inputs?: unknown;
  readonly recompute: boolean;
}

/** Returns the cached result of a job, or runs its script to compute it. */
export async function resultOf<T>(job: Job, compute: (script: Script) => Promise<T>): Promise<T> {
  const { file, argument = null, inputs, recompute } = job;
  const path = join(import.meta.dirname, file);
  const key = JSON.stringify([versions, readFileSync(path, 'utf8'), argument, inputs]);
  const entry = join(cache, `${createHash('sha256').update(key).digest('hex')}.json`);
  if (!recompute && existsSync(entry)) return JSON.parse(readFileSync(entry, 'utf8'));

  mkdirSync(cache, { recursive: true });
  using script = start(path, argument);
  const result = await compute(script);
  const draft = `${entry}.${process.pid}`;
  writeFileSync(draft, JSON.stringify(result));
  renameSync(draft, entry);
  return result;
}
