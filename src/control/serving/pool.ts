/** A pool holds the workers that serve one name on one node. The node defines the manifest of the newest worker. */
import { isDeepStrictEqual } from 'node:util';
import { warnUnless, whenSettled } from '../../base/catching.ts';
import type { WatchCopies } from '../../base/copies.ts';
import type { Manifest } from './manifests.ts';
import type { Resuming } from './resuming.ts';
import type { Worker } from './worker.ts';

/** The workers behind one definition. */
export interface Workers {
  has(worker: Worker): boolean;
  /** Returns the worker that has kept this run or agent, or else in turn those with the fewest open invocations. */
  pick(work?: string): Worker | undefined;
  readonly watchCopies: WatchCopies;
}

export type Undefine = () => PromiseLike<void> | void;
type Define = (manifest: Manifest, workers: Workers) => Undefine | Promise<Undefine>;

export class Pool {
  readonly #define: Define;
  readonly #resuming: Resuming;
  readonly #onEmpty: () => void;
  readonly #members = new Map<Worker, Manifest>();
  #defined: { readonly manifest: Manifest; readonly undefine: Undefine } | undefined;
  #changing = Promise.resolve();
  #picks = 0;
  #tellCopies: (() => void) | undefined;

  constructor(define: Define, resuming: Resuming, onEmpty: () => void) {
    this.#resuming = resuming;
    this.#define = define;
    this.#onEmpty = onEmpty;
  }

  /** Adds a worker, and makes its manifest the definition. Rejects if the node refuses that definition. */
  join(worker: Worker, manifest: Manifest): Promise<void> {
    const same = [this.#defined?.manifest, ...this.#members.values()].find((one) => isDeepStrictEqual(one, manifest));
    this.#members.set(worker, same ?? manifest);
    return this.#change();
  }

  async leave(worker: Worker): Promise<void> {
    if (this.#members.delete(worker)) await this.#change().catch(warnUnless('ending what a client served', 'STOPPED'));
  }

  #change(): Promise<void> {
    const changed = this.#changing.then(() => this.#reconcile());
    const last = whenSettled(changed).then(() => {
      if (this.#changing === last && this.#members.size === 0) this.#onEmpty();
    });
    this.#changing = last;
    return changed;
  }

  async #reconcile(): Promise<void> {
    const latest = (): Manifest | undefined => [...this.#members.values()].at(-1);
    const former = this.#defined;
    if (former?.manifest === latest()) return this.#tellCopies?.();
    this.#tellCopies = undefined;
    try {
      await former?.undefine();
    } finally {
      this.#defined = undefined;
    }
    const manifest = latest();
    if (manifest === undefined) return;
    const has = (worker: Worker): boolean => this.#members.get(worker) === manifest;
    const watchCopies: WatchCopies = (listener) => {
      this.#tellCopies = () => listener(Math.max(1, [...this.#members.keys()].filter(has).length));
      this.#tellCopies();
    };
    const pick = (work?: string): Worker | undefined => {
      const keeper = work === undefined ? undefined : this.#resuming.keeperOf(manifest, work);
      if (keeper !== undefined && has(keeper)) return keeper;
      const all = [...this.#members.keys()].filter(has);
      const least = Math.min(...all.map(({ load }) => load));
      const best = all.filter(({ load }) => load === least);
      return best[this.#picks++ % best.length];
    };
    this.#defined = { manifest, undefine: await this.#define(manifest, { has, pick, watchCopies }) };
  }
}
