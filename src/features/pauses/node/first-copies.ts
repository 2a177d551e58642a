/**
 * A new home lacks the pause of a kind until its validators have compared theirs with the root's. So a host copies that
 * pause itself, once, before it wakes an agent of the kind in its home, and those of workflows, which the agent may
 * start. It does not wait long for the root, because a home must work while it is cut off.
 */

import { patienceMs } from '../../../agents/shared/policy/policies.ts';
import { reportUnless } from '../../../base/catching.ts';
import { within } from '../../../base/runtime/waiting.ts';
import { hasQuorum } from '../../../protocols/store/status.ts';
import { isExpected } from '../../../protocols/store/store.ts';
import type { Home, Homes } from '../../../work/homes/homes.ts';
import { copyPause } from './copies.ts';
import { pausesIn } from './reading.ts';

const work = 'copying the pause of a kind';

export class FirstCopies {
  readonly #homes: Homes;
  readonly #copies = new Map<string, Promise<void>>();

  constructor(homes: Homes) {
    this.#homes = homes;
  }

  /** Copies ahead of the first wake, which then need not wait for the root. */
  begin(kind: string, home: Home): undefined {
    this.whenDone(kind, home)?.catch(reportUnless(home.store.onError, work, isExpected));
  }

  /** Resolves when agents of the kind may wake in this home. Rejects if the home does not answer. */
  whenDone(kind: string, home: Home | undefined): Promise<void> | undefined {
    const { root, own, hasRoot } = this.#homes;
    if (own === undefined || home !== own || !hasRoot) return undefined;
    if (!this.#copies.has(kind) && hasQuorum(root.coordination.status())) {
      const copying = this.#copyOnceFounded(kind, own).catch((error: unknown) => {
        this.#copies.delete(kind);
        throw error;
      });
      this.#copies.set(kind, copying);
    }
    return this.#copies.get(kind);
  }

  /** Waits until the home answers before it reads the root, so as not to miss a pause made while the home was founded. */
  async #copyOnceFounded(kind: string, { store }: Home): Promise<void> {
    await store.client.ready();
    const copy = async (): Promise<void> => {
      for await (const pause of pausesIn(this.#homes.root.store, { of: 'kind', prefix: kind }))
        if (pause.target === kind && pause.isPaused) await copyPause(store, pause, {});
      for await (const pause of pausesIn(this.#homes.root.store, { of: 'workflow' }))
        if (pause.isPaused) await copyPause(store, pause, {});
    };
    // A node that is not among the `hosts` of a kind may not copy its pause, and wakes none of its agents.
    const report = reportUnless(store.onError, work, isExpected, 'NOT_PERMITTED');
    await within(store.clock, patienceMs, copy().catch(report));
  }
}
