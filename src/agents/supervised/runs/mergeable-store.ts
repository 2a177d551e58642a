/**
 * The store of an eventual agent. It needs no quorum, so two instances may save at once; `run-states.ts` merges them.
 *
 * A save is done when the agent's spec has the state, or names it. A small state is in the spec. A large one, or one
 * for which the feed has no room, goes to this node's disk first, and then to the validators or to peers. The
 * `StateReplicator` makes further copies in the background.
 */

import { stateCap } from '../../../base/encoding/value-reference.ts';
import { QuorateError } from '../../../base/errors.ts';
import type { FillNotes } from '../../../base/reporting/fill-notes.ts';
import type { Value } from '../../../base/value.ts';
import { encodeState, SaveQueue, type StateStore } from '../../shared/states/state-store.ts';
import { includes, type Saved, savedOf } from '../../shared/states/version-vector.ts';
import { inlineOf, sizeOfSaved } from '../saves/inline.ts';
import type { SavedStates } from '../saves/saved-states.ts';
import type { Run } from '../specs/known-agents.ts';
import { nextRun, type Spec } from '../specs/spec.ts';
import type { SpecStore } from '../specs/spec-store.ts';
import type { StateReplicator } from './state-replicator.ts';

export interface MergeableStoreParts {
  readonly specs: SpecStore;
  readonly states: SavedStates;
  readonly fillNotes?: FillNotes | undefined;
  readonly replicator: StateReplicator;
  /**
   * Resolves when all writes are on disk, if this node has one, and have been sent to other nodes.
   * `gathers` batches them with writes that follow soon. Rejects with `DATA_DIR_UNUSABLE`.
   */
  readonly settled: (options?: { readonly gathers?: boolean }) => Promise<void>;
}

export class MergeableStore implements StateStore {
  readonly isHeld = true;
  readonly #parts: MergeableStoreParts;
  readonly #run: Run;
  readonly #queue = new SaveQueue((bytes) => this.#write(bytes));

  constructor(parts: MergeableStoreParts, run: Run) {
    this.#parts = parts;
    this.#run = run;
  }

  get saving(): Promise<void> | undefined {
    return this.#queue.last;
  }

  async save(state: Value): Promise<void> {
    const { specs, settled, fillNotes } = this.#parts;
    const bytes = encodeState(this.#run.id, state);
    if (this.saving === undefined && specs.hasRoomFor(bytes.length)) this.#writeInline(bytes);
    else await this.#queue.save(bytes);
    fillNotes?.note({ ...stateCap, of: this.#run.id, used: bytes.length });
    await settled({ gathers: true });
  }

  /** This store holds no lease, because each save checks the spec. */
  async release(): Promise<void> {}

  async #write(bytes: Uint8Array): Promise<void> {
    const { specs, states } = this.#parts;
    if (specs.hasRoomFor(bytes.length)) return this.#writeInline(bytes);
    const run = this.#run;
    const spec = specToSave(specs, this.#run);
    const parent = run.saved ?? spec;
    const saved = specs.nextSave(run.id, spec, parent, undefined);
    const need = bytes.length > sizeOfSaved(parent) ? 'new' : 'open';
    await states.keep(run, saved, bytes, need, (stored) => this.#publish({ ...saved, stored }));
  }

  #writeInline(bytes: Uint8Array): void {
    const { specs, replicator } = this.#parts;
    const spec = specToSave(specs, this.#run);
    const parent = this.#run.saved ?? spec;
    const { refusal } = replicator;
    if (refusal !== undefined && bytes.length > sizeOfSaved(parent)) throw refusal;
    this.#publish(specs.nextSave(this.#run.id, spec, parent, inlineOf(bytes)));
  }

  #publish(saved: Saved): void {
    const { specs } = this.#parts;
    const run = this.#run;
    specs.write(run.id, specToSave(specs, run), saved);
    // The entry has a copy, which the agent cannot modify.
    run.saved = savedOf(specs.own(run.id) ?? saved);
  }
}

/** Returns the spec under which a run may save. Throws `NOT_REGISTERED`. */
export function specToSave(specs: SpecStore, run: Run): Spec {
  const { id, term, saved } = run;
  const spec = specs.newest(id)?.spec;
  // The node that stopped the agent may have seen only an earlier term.
  const isEnding = spec?.ending !== undefined && spec.term <= nextRun(term);
  // A save without a state is a deletion. A handler that has outlasted its run must not undo that.
  const isDeleted = isEnding && spec.state === undefined && spec.stored === undefined && !includes(saved ?? spec, spec);
  if (spec !== undefined && !isDeleted && (isEnding || (spec.term === term && spec.host === specs.self))) return spec;
  const text = `The state of agent '${id}' was not saved: it runs elsewhere now, or has ended.`;
  throw new QuorateError('NOT_REGISTERED', text, { agent: id });
}
