/** Runs HiGHS on one thread for the whole process, so that the event loop goes on renewing leases. */
import { once } from 'node:events';
import { Worker } from 'node:worker_threads';
import { messageOf } from '../../../base/errors.ts';
import { type Clock, realClock, type Timer } from '../../../base/runtime/clock.ts';
import { Semaphore } from '../../../base/runtime/semaphore.ts';
import { untilAborted, within } from '../../../base/runtime/waiting.ts';
import { type RunHighs, startHighs } from './highs.ts';
import type { HighsFiles } from './highs-files.ts';
import type { Program, Solution, Solve } from './program.ts';

/** HiGHS reads its clock only between phases. If it overruns its limit by this much, its thread is ended. A guess. */
const graceMs = 2_000;
/** WebAssembly never returns memory, so an idle thread is ended. Starting another takes a fraction of a second. */
const idleMs = 10_000;

let files: Promise<() => HighsFiles> | undefined;

/** Imports HiGHS. A simulation calls this before it starts, because virtual time does not wait for an import. */
export const loadSolver = (): Promise<() => HighsFiles> =>
  (files ??= import('./highs-files.ts').then(({ highsFiles }) => highsFiles));

interface Runner {
  /** Lets one program at a time into the solver. */
  readonly turns: Semaphore;
  solve(program: Program, limitMs: number, signal: AbortSignal | undefined): Promise<Solution>;
}

class OwnThread implements Runner {
  readonly turns = new Semaphore(1);
  #worker: Worker | undefined;
  #idle: Timer | undefined;

  async solve(program: Program, limitMs: number, signal: AbortSignal | undefined): Promise<Solution> {
    this.#idle?.cancel();
    this.#worker ??= startWorker((await loadSolver())());
    this.#worker.ref();
    this.#worker.postMessage([program, limitMs]);
    let reply: Solution[] | undefined;
    try {
      reply = await within(realClock, limitMs + graceMs, untilAborted(once(this.#worker, 'message'), signal));
      return reply?.[0] ?? { unproven: 'the solver ran out of time' };
    } finally {
      this.#worker.unref();
      if (reply === undefined) this.#end();
      else this.#idle = realClock.after(idleMs, () => this.#end());
    }
  }

  #end(): void {
    void this.#worker?.terminate();
    this.#worker = undefined;
  }
}

function startWorker(workerData: HighsFiles): Worker {
  const source = `const { parentPort: port, workerData } = process.getBuiltinModule('node:worker_threads');
    (${startHighs})(workerData).then((run) => port.on('message', (request) => port.postMessage(run(...request))));`;
  // The application's flags and preloaded modules are not meant for this thread.
  return new Worker(source, { eval: true, workerData, execArgv: [], env: {} });
}

/** The solver of simulations. It blocks the main thread, because virtual time would race ahead of a worker thread. */
class ThisThread implements Runner {
  readonly turns = new Semaphore(1);
  #run: RunHighs | undefined;

  async solve(program: Program, limitMs: number): Promise<Solution> {
    this.#run ??= await startHighs((await loadSolver())());
    return this.#run(program, limitMs);
  }
}

const runners = { real: new OwnThread(), virtual: new ThisThread() };

/** Returns a solver that rejects only on `signal`. A fault gives an unproven plan, since awards may be out already. */
export function solverFor(clock: Pick<Clock, 'hold'>, signal?: AbortSignal): Solve {
  const runner: Runner = clock.hold === undefined ? runners.real : runners.virtual;
  return async (program, limitMs) => {
    await runner.turns.acquire(signal);
    try {
      return await runner.solve(program, limitMs, signal);
    } catch (error) {
      signal?.throwIfAborted();
      return { unproven: `the solver failed (${messageOf(error)})` };
    } finally {
      runner.turns.release();
    }
  };
}
