/**
 * The locks that the code of a run takes with `coordination.lock`, and not through its flow. They belong to the process.
 * An execution that stops stays suspended for ever, so its code could never release them. A run that has returned
 * keeps its locks on purpose, for a later call to release.
 */

import type { HeldLock } from '../../../protocols/store/store.ts';
import { inRun } from '../run/tenure.ts';

class ProcessLocks {
  #locks: HeldLock[] = [];
  #isAbandoned = false;

  get isHolding(): boolean {
    return this.#locks.some(({ held }) => held);
  }

  add(lock: HeldLock): void {
    if (this.#isAbandoned) void lock.release();
    else this.#locks = [...this.#locks.filter(({ held }) => held), lock];
  }

  /** Releases the locks, and those that the code is still waiting for. Returns the names of the former. */
  abandon(): string[] {
    this.#isAbandoned = true;
    const held = this.#locks.splice(0).filter(({ held }) => held);
    for (const lock of held) void lock.release();
    return held.map(({ name }) => name);
  }
}

/** A timer that began in a run may live much longer, so only a request during the execution counts. */
export function tieToRun(): ((lock: HeldLock) => void) | undefined {
  const tenure = inRun.getStore()?.tenure;
  if (tenure === undefined || tenure.over.aborted) return undefined;
  tenure.locks ??= new ProcessLocks();
  const { locks } = tenure;
  return (lock) => locks.add(lock);
}
