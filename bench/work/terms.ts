/** Definitions shared by the processes of `bench/work`. */
import { once } from 'node:events';
import { flushCompileCache } from 'node:module';
import { createMesh, type Mesh, TokenGuard } from '../../src/index.ts';

export const leaseMs = 2_000;

export interface Work {
  readonly takesMs: number;
}

export interface Effect {
  readonly key: string;
  readonly token: number;
  /** Which process writes it. */
  readonly node: string;
}

/** Keeps one effect for each key, and rejects a write with a stale token. */
export class Sink {
  readonly #guards = new Map<string, TokenGuard>();
  /** How many writes replaced the write of a dead worker. */
  replaced = 0;

  write({ key, token }: Effect): void {
    const guard = this.#guards.get(key);
    if (guard === undefined) this.#guards.set(key, new TokenGuard(token));
    else {
      guard.check(token);
      this.replaced += 1;
    }
  }

  effectsOf(keys: readonly string[]): number {
    return keys.filter((key) => this.#guards.has(key)).length;
  }
}

/** Joins the mesh at the addresses given to this process, starts the work, and exits when the parent does. */
export async function workFor(begin: (mesh: Mesh) => void): Promise<never> {
  const mesh = await createMesh({ mode: 'cluster', mesh: 'work', discover: false, bootstrap: process.argv.slice(2) });
  for await (const _found of mesh.registry.watch({ capabilities: 'sink' })) break;
  begin(mesh);
  flushCompileCache(); // It may be killed at any time.
  process.send?.(mesh.id);
  await once(process, 'disconnect');
  process.exit();
}

/** Medians. */
export interface StepTimes {
  readonly commitP50Ms: number | null;
  /** The overhead of a step, beyond its function. */
  readonly stepOverheadMs: number | null;
}
