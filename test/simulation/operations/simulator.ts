/** Runs the simulation of operations in a thread of its own, because it replaces that thread's machine. */
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, realpathSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Worker } from 'node:worker_threads';

const root = join(import.meta.dirname, '../../..');

/** A thread's heap grows with each run, and is full after some hundreds. */
const runsPerThread = 100;

export interface Job {
  readonly seed: number;
  /** A name in scenarios.ts or a *-plan.ts. Without it, the seed draws the hosts and what happens to them. */
  readonly scenario?: string | undefined;
  /** Adds what each node logs, and each operation of the load, to the transcript. */
  readonly verbose?: boolean;
  /** Plants a fault for the checker to find: a restored root grants pins without asking the homes. */
  readonly skipsRebuild?: boolean;
  /** Plants another: health leaves out the findings of this check. */
  readonly hiddenCheck?: string | undefined;
}

export interface Outcome {
  /** The first violation of each check, as `check: what happened`. */
  readonly violations: readonly string[];
  readonly transcript: readonly string[];
  /** How often each action was taken, and how many operations of each workload were acknowledged. */
  readonly counts: Readonly<Record<string, number>>;
  readonly virtualMs: number;
  readonly events: number;
}

export class Simulator implements AsyncDisposable {
  readonly #checkout: string;
  #worker: Worker | undefined;
  #runs = 0;

  /** `checkout` holds the `src` to run, which may be that of another commit. */
  constructor(checkout = root) {
    this.#checkout = realpathSync(checkout);
  }

  /** Runs one job. Wait for it before the next. */
  async run(job: Job): Promise<Outcome> {
    if (++this.#runs % runsPerThread === 0) await this[Symbol.asyncDispose]();
    this.#worker ??= new Worker(join(import.meta.dirname, 'simulation-worker.ts'), {
      workerData: { checkout: this.#checkout },
      env: { QUORATE_STATE_DIR: '/var/lib/quorate' },
      resourceLimits: { maxYoungGenerationSizeMb: 192 },
    });
    this.#worker.postMessage(job);
    try {
      return (await once(this.#worker, 'message'))[0];
    } catch (error) {
      // The thread has ended, and would never answer the next job.
      this.#worker = undefined;
      throw error;
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#worker?.terminate();
    this.#worker = undefined;
  }
}

/** Copies the sources of a commit into a temporary directory. */
export function sourcesOf(commit: string): { readonly path: string } & Disposable {
  const input = execFileSync('git', ['archive', commit, 'src', 'package.json'], { cwd: root, maxBuffer: 1 << 28 });
  const path = mkdtempSync(join(tmpdir(), 'quorate-operations-'));
  execFileSync('tar', ['-x', '-C', path], { input });
  return { path, [Symbol.dispose]: () => rmSync(path, { recursive: true }) };
}

/** Returns the transcript, the violations and the command that repeats them. */
export function report({ seed, scenario }: Job, { transcript, violations }: Outcome): string {
  const which = `${scenario === undefined ? '' : `--scenario ${scenario} `}--first ${seed} --seeds 1`;
  return [...transcript, '', ...violations, `Repeat it with: npm run soak -- operations ${which} --verbose`].join('\n');
}
