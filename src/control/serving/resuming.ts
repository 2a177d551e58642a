/**
 * Leads work back to the client that still has it from a lost session, so that no other copy begins it again. The
 * client is told to drop what will not come back.
 */
import { ignoring, warnUnless } from '../../base/catching.ts';
import { pause, realClock } from '../../base/runtime/clock.ts';
import type { Mesh } from '../../node/mesh.ts';
import type { Manifest } from './manifests.ts';
import type { Worker } from './worker.ts';

type Named = Pick<Manifest, 'type' | 'name'>;

/** The leases of a lost node end well within this time. What is held after it runs on another node. */
export const returnMs = 30_000;
const lookAgainMs = 2_000;

const keyOf = ({ type, name }: Named): string => `${type} ${name}`;

export class Resuming {
  readonly #mesh: Mesh;
  /** By manifest and worker: the work that the worker has kept, and until when it is expected back. */
  readonly #kept = new Map<string, Map<Worker, Map<string, number>>>();

  constructor(mesh: Mesh) {
    this.#mesh = mesh;
  }

  /** Notes a worker's manifest until `left` aborts. A work is a task's key, a run or an agent. */
  join(worker: Worker, manifest: Named, works: readonly string[], left: AbortSignal): void {
    const workers = this.#kept.get(keyOf(manifest)) ?? new Map<Worker, Map<string, number>>();
    if (workers.has(worker)) return; // With another version of this workflow.
    const begun = new Set(works.length > 0 ? [...workers.keys()].flatMap((other) => other.worksOf(manifest)) : []);
    const kept = new Map(works.map((work) => [work, begun.has(work) ? 0 : realClock.now() + returnMs]));
    this.#kept.set(keyOf(manifest), workers.set(worker, kept));
    left.addEventListener('abort', () => {
      workers.delete(worker);
      if (workers.size === 0) this.#kept.delete(keyOf(manifest));
    });
    this.#watch(worker, manifest, kept, left)
      .catch(ignoring(() => left.aborted))
      .catch(warnUnless('watching the work that a client has kept', 'STOPPED'));
  }

  keeperOf(manifest: Named, work: string): Worker | undefined {
    for (const [worker, kept] of this.#kept.get(keyOf(manifest)) ?? []) if (kept.has(work)) return worker;
    return undefined;
  }

  async #watch(worker: Worker, { type, name }: Named, kept: Map<string, number>, signal: AbortSignal): Promise<void> {
    while (kept.size > 0) {
      for (const [work, dueAt] of kept) {
        const state = type === 'queue' && dueAt > 0 ? await this.#stateOfTask(name, work, signal) : 'held';
        if (state === 'queued') kept.set(work, realClock.now() + returnMs);
        else if (state === 'ended' || realClock.now() >= dueAt) {
          kept.delete(work);
          worker.send({ type: 'drop', of: type, name, work });
        }
      }
      await pause(realClock, lookAgainMs, signal);
    }
  }

  async #stateOfTask(queue: string, key: string, signal: AbortSignal): Promise<'queued' | 'held' | 'ended'> {
    const state = await this.#mesh.coordination
      .tasks(queue)
      .get(key, { signal })
      .then((task) => task?.state ?? 'cancelled', ignoring('NO_QUORUM', 'TIMED_OUT', 'ARCHIVE_UNAVAILABLE'));
    if (state === 'ready' || state === 'waiting') return 'queued';
    return state === 'done' || state === 'failed' || state === 'cancelled' ? 'ended' : 'held';
  }
}
