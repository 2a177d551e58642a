/**
 * The queue that carries A2A tasks on when a node dies. Every node with a handler works on it.
 *
 * A job is added before the event that needs it, so a crash between the two leaves nothing undone. The jobs of one task
 * are a group, and run one at a time.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { isQuorateError } from '../../base/errors.ts';
import type { Mesh, NewTask, Task, Tasks } from '../../index.ts';
import { runTurn, type Turn } from './call-agent.ts';
import { isLogName, TaskLog } from './task-log.ts';

type Job = { readonly log: string } & ({ readonly turn: string } | { readonly keepMs: number });

/** A job fails only if the log cannot be read or written, and must then be tried until it can. */
const attempts = 1_000;

export class Jobs {
  readonly #mesh: Mesh<unknown>;
  readonly #queue: Tasks<Job, void>;
  readonly #keepMs: number;

  constructor(mesh: Mesh<unknown>, keepMs: number) {
    this.#mesh = mesh;
    this.#keepMs = keepMs;
    this.#queue = mesh.coordination.tasks('a2a', { perGroup: { concurrency: 1 }, keepDoneMs: 1_000 });
  }

  async submit(log: TaskLog, turn: Turn): Promise<void> {
    const input = { log: log.name, turn: JSON.stringify(turn) };
    const { subject } = turn.event;
    await this.#queue.add([expiry(log.name, this.#keepMs), { group: log.name, input, attempts, subject }]);
    await log.add(turn.event);
  }

  async cancel(log: TaskLog): Promise<void> {
    await this.#queue.add(expiry(log.name, this.#keepMs));
    await log.add({ type: 'cancel' });
  }

  /** Resolves when `signal` has aborted and the running jobs have ended, or when the mesh stops. */
  async work(concurrency: number, signal: AbortSignal, onError: (error: unknown) => void): Promise<void> {
    while (!signal.aborted) {
      try {
        return await this.#queue.work((job) => this.#run(job), { concurrency, signal });
      } catch (error) {
        if (isQuorateError(error, 'STOPPED')) return;
        onError(error);
        await sleep(5_000, undefined, { ref: false });
      }
    }
  }

  async #run(job: Task<Job, void>): Promise<void> {
    const { input } = job;
    // A client that may add to every queue must not call agents through this one. Its tasks have its subject as group.
    if (job.group !== input.log || !isLogName(input.log)) return;
    if ('keepMs' in input) return this.#expire(input.log, input.keepMs);
    const turn: Turn = JSON.parse(input.turn);
    const { event } = turn;
    const log = new TaskLog(this.#mesh, input.log);
    const isDecided = (): boolean => log.task.turns.length > event.turn || log.task.hasEnded;
    await log.until(isDecided, job.signal, 2_000);
    // The node that took the message may have died before it wrote it.
    if (!isDecided()) await log.add(event);
    await log.catchUp();
    if (log.task.turns[event.turn]?.key === event.key) await runTurn(this.#mesh, log, turn, job);
  }

  async #expire(name: string, keepMs: number): Promise<void> {
    const topic = this.#mesh.streams.get(name);
    const leftMs = ((await topic.info())?.changedAt ?? 0) + keepMs - Date.now();
    if (leftMs > 0) await this.#queue.add(expiry(name, keepMs, Math.min(leftMs, keepMs)));
    else await topic.delete();
  }
}

function expiry(log: string, keepMs: number, delayMs = keepMs): NewTask<Job> {
  return { key: `expiry of ${log}`, group: log, input: { log, keepMs }, delayMs, replace: true, attempts };
}
