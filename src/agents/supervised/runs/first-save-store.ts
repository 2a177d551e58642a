/**
 * The store of an agent that becomes strong if it saves. Nothing tells in advance whether it will, and one that never
 * does must run without a quorum. So its first save takes the record, and later runs begin as strong ones.
 */

import { whenSettled } from '../../../base/catching.ts';
import type { AgentId, Value } from '../../../base/value.ts';
import { type StateStore, snapshotToStore } from '../../shared/states/state-store.ts';

export class FirstSaveStore implements StateStore {
  readonly isHeld = true;
  saving: Promise<void> | undefined;
  readonly #id: AgentId;
  readonly #take: () => Promise<StateStore>;
  #taking: Promise<StateStore> | undefined;
  #record: StateStore | undefined;

  /** `take` also attaches the record to the instance, which then watches and releases that. */
  constructor(id: AgentId, take: () => Promise<StateStore>) {
    this.#id = id;
    this.#take = take;
  }

  async save(state: Value): Promise<void> {
    if (this.#record !== undefined) return this.#record.save(state);
    // The agent may change its state while the record is taken.
    const snapshot = snapshotToStore(this.#id, state, undefined);
    this.#taking ??= this.#take();
    const saved = this.#taking.then((record) => {
      this.#record = record;
      return record.save(snapshot);
    });
    this.saving = whenSettled(saved);
    await saved;
  }

  async release(): Promise<void> {}
}
