/** Finds the state that a run starts from and gives it a store, and resolves conflicts with the saves of other runs. */

import { isOneOf } from '../../../base/catching.ts';
import type { ValueReference } from '../../../base/encoding/value-reference.ts';
import { isQuorateError, messageOf, QuorateError } from '../../../base/errors.ts';
import { backoffDelay } from '../../../base/runtime/backoff.ts';
import { type Clock, pause } from '../../../base/runtime/clock.ts';
import { untilAborted } from '../../../base/runtime/waiting.ts';
import type { AgentId, Value } from '../../../base/value.ts';
import { decodeStored } from '../../../protocols/store/store.ts';
import { recordLeaseMs } from '../../../work/holds.ts';
import type { HostedKind } from '../../shared/kinds/hosted-kinds.ts';
import type { FencedStore } from '../../shared/states/fenced-store.ts';
import type { HomeRecords } from '../../shared/states/home-records.ts';
import { encodeState } from '../../shared/states/state-store.ts';
import {
  includes,
  isSameSave,
  isSavedAbove,
  maxStateBytes,
  ranked,
  type Saved,
  savedOf,
  supersede,
} from '../../shared/states/version-vector.ts';
import { inlineOf, sizeOfSaved, valueOfInline } from '../saves/inline.ts';
import type { AgentName } from '../saves/saved-states.ts';
import type { Run } from '../specs/known-agents.ts';
import { nextRun, originOf, type Spec, saveClaim } from '../specs/spec.ts';
import type { SpecStore } from '../specs/spec-store.ts';
import { FirstSaveStore } from './first-save-store.ts';
import { MergeableStore, type MergeableStoreParts, specToSave } from './mergeable-store.ts';

export interface RunStatesParts extends MergeableStoreParts {
  readonly records: HomeRecords;
  readonly clock: Clock;
  readonly kinds: ReadonlyMap<string, HostedKind>;
  readonly runOf: (id: AgentId) => Run | undefined;
  /** Ends a run whose first save was refused, so that it starts again as a strong one. */
  readonly onRefused: (run: Run) => void;
  readonly check: (id: AgentId) => void;
  readonly onError: (error: unknown, where: string) => void;
}

type Merge = NonNullable<HostedKind['config']['merge']>;

const noOrderedStates =
  'it may have a saved state with the validators, and too few of them answer. It starts by itself when they are back.';
const noState =
  "its saved state is on no node that can be reached now. It starts by itself when one of them is back. To go on from the last state that the validators have, call agents.resume() or run 'quorate agents resume'.";
const stillHeld =
  'its last run still holds its state. It starts by itself when that run has ended, or 10 s after its node was lost.';
const noInput =
  'its input is on no node that can be reached now. It starts by itself when one of them is back, or when you stop it and start it again.';

/** The first pauses are short: the validators hear of a killed holder at about the same time as this node. Milliseconds. */
export const pauseAfter = (tries: number): number => backoffDelay(tries, 25, 1_000, 1.5);

export class RunStates {
  readonly #parts: RunStatesParts;
  readonly #specs: SpecStore;
  /** The merges that must read or store a state. They never reject. */
  readonly #merging = new Map<AgentId, Promise<void>>();

  constructor(parts: RunStatesParts) {
    this.#parts = parts;
    this.#specs = parts.specs;
  }

  /**
   * Returns the input and the state of a run, and sets `run.saved`. Until they are found, it tells `onWait` why not.
   * `token` is that of a strong run's lease, if it has one.
   */
  async open(
    run: Run,
    first: Spec,
    {
      isStrong,
      token,
      signal,
    }: { readonly isStrong: boolean; readonly token: number | undefined; readonly signal: AbortSignal },
    onWait: (why: string) => void,
  ): Promise<[Value, Value]> {
    if (run.instance.kind.config.consistency === 'eventual') run.instance.attach(new MergeableStore(this.#parts, run));
    else if (!isStrong) run.instance.attach(new FirstSaveStore(run.id, () => this.#takeToSave(run)));
    this.#parts.states.orderedStates.forget(run.id);
    let recorded: readonly Saved[] | undefined;
    const search = async (isAgain: boolean) => {
      if (isStrong) recorded ??= await this.#takeRecord(run, token, signal);
      return this.#search(run, first, isAgain, recorded);
    };
    for (let searches = 0; ; searches++) {
      const searching = search(searches > 0).catch((error: unknown) => {
        if (isQuorateError(error, 'STOPPED')) throw error;
        return messageOf(error);
      });
      const found = await untilAborted(searching, signal);
      if (typeof found === 'object') return found;
      if (found !== undefined) onWait(found);
      if (found !== undefined || searches > 0) await pause(this.#parts.clock, pauseAfter(searches), signal);
    }
  }

  /**
   * Returns the saves in the record of a strong run. Its spec keeps the state that it started from, and says with
   * `isRecorded` that the validators have later ones. Throws if another run holds the record, or without a quorum.
   */
  async #takeRecord(run: Run, token: number | undefined, signal: AbortSignal): Promise<readonly Saved[]> {
    const { records, specs, states } = this.#parts;
    const { id, kind, term } = run;
    const taken = await records.supervised.hold(
      { id, of: kind, mode: 'supervised', ...(token !== undefined && { token }) },
      { signal, timeoutMs: recordLeaseMs },
    );
    if (taken.outcome !== 'taken') throw new QuorateError('CONFLICT', stillHeld, { id });
    try {
      const spec = specs.ofRun(id, term);
      if (spec?.isRecorded === false) specs.write(id, spec, { isRecorded: true });
    } catch (error) {
      void taken.record.release();
      throw error;
    }
    run.record = taken.record;
    run.instance.attach(taken.record);
    return taken.saves.map((save) => states.savedOf(save));
  }

  /** Takes the record for a run that began without a lease. Throws `NOT_REGISTERED`, and the run then ends. */
  async #takeToSave(run: Run): Promise<FencedStore> {
    const { records, specs, settled, onRefused } = this.#parts;
    const { id, kind } = run;
    let record: FencedStore | undefined;
    try {
      const taken = await records.supervised.hold({ id, of: kind, mode: 'supervised' }, { timeoutMs: recordLeaseMs });
      record = taken.outcome === 'taken' ? taken.record : undefined;
      const spec = specToSave(specs, run);
      const saved = run.saved ?? spec;
      if (taken.outcome !== 'taken' || taken.saves.some((other) => !includes(saved, other)))
        throw new QuorateError('CONFLICT', 'Another run has saved first.', { id });
      specs.write(id, spec, { isRecorded: true });
      run.record = taken.record;
      taken.record.replace([saved], sizeOfSaved(saved));
      // A successor must hear of the record before any save is confirmed.
      await settled();
      run.instance.attach(taken.record);
      return taken.record;
    } catch (cause) {
      void record?.release();
      onRefused(run);
      const text = `The state of agent '${id}' was not saved, and the agent starts again. ${messageOf(cause)} If it must save without a quorum of validators, give its kind consistency: 'eventual'.`;
      throw new QuorateError('NOT_REGISTERED', text, { agent: id }, { cause });
    }
  }

  /** Returns the input and the state, or why one is out of reach, or undefined if the state has changed meanwhile. */
  async #search(
    run: Run,
    first: Spec,
    isAgain: boolean,
    recorded: readonly Saved[] | undefined,
  ): Promise<[Value, Value] | string | undefined> {
    const { states, replicator } = this.#parts;
    const { id } = run;
    const current = (): Spec => this.#specs.newest(id)?.spec ?? first;
    await states.orderedStates.follow();
    const isUnknown = (): boolean =>
      current().isRecorded || (current().savedAt === 0 && states.orderedStates.mayHave(id));
    if (recorded !== undefined) {
      if (!this.#reconcileNow(run, recorded)) return undefined;
      // The replicated store may be ahead of an ended agent's spec, and of one whose host died during a save.
    } else if (isAgain || !first.hasWorked || (current().stored?.bytes ?? 0) > maxStateBytes || isUnknown()) {
      const isAnswered = await replicator.consult(id);
      if (!this.#reconcileNow(run)) return undefined;
      if (!isAnswered && (isUnknown() || (current().savedAt === 0 && states.orderedStates.isReachable)))
        return noOrderedStates;
    }
    await this.#merging.get(id);
    const saved = savedOf(current());
    if (recorded?.some((other) => !includes(saved, other))) return undefined;
    const state = await this.#valueOf(run, saved.state, saved.stored);
    const input = await this.#valueOf(run, first.input, first.storedInput);
    if (!isSameSave(saved, current())) return undefined;
    if (state === undefined || input === undefined) return state === undefined ? noState : noInput;
    run.saved = savedOf(current());
    run.record?.replace([run.saved], sizeOfSaved(run.saved));
    // The kind is eventual now, and the spec has caught up with the record.
    if (run.record === undefined && current().isRecorded && current().term === run.term)
      this.#specs.write(id, current(), { isRecorded: false });
    return [input.value, state.value];
  }

  /** Returns a copy of a value, or undefined if it cannot be reached. */
  async #valueOf(agent: AgentName, inline: Value, stored: ValueReference | undefined) {
    if (stored === undefined) return { value: valueOfInline(inline) };
    const bytes = await this.#parts.states.load(agent, stored);
    return bytes && { value: decodeStored<Value>(bytes) };
  }

  /** Reconciles the saves of a run that is about to start. Returns false if the run has been replaced. */
  #reconcileNow({ id, term }: Run, recorded: readonly Saved[] = []): boolean {
    const { spec, siblings = [] } = this.#specs.newest(id) ?? {};
    if (spec?.term !== term || spec.host !== this.#specs.self) return false;
    this.reconcile(id, spec, [...recorded, ...siblings.map((sibling) => sibling.spec)]);
    return true;
  }

  /**
   * Combines the states that this node has seen of an agent that it hosts. Restarts the agent if its state changes.
   * Returns whether it wrote a spec.
   */
  reconcile(id: AgentId, written: Spec, siblings: readonly Saved[]): boolean {
    const run = this.#parts.runOf(id);
    // The run's own fenced saves are no reason to restart it.
    for (const other of siblings) {
      if (run?.saved !== undefined && run.record?.includes(other) === true && !includes(run.saved, other))
        run.saved = supersede(...ranked(run.saved, other));
    }
    const spec = { ...written, origin: originOf(written, siblings) };
    const current = run?.saved ?? spec;
    let saved = current;
    for (const other of [spec, ...siblings]) if (!includes(saved, other)) saved = this.#combine(id, spec, saved, other);
    if (saved === current && includes(spec, current) && spec.origin === written.origin) return false;
    this.#continueWith(id, spec, saved);
    return true;
  }

  #continueWith(id: AgentId, spec: Spec, saved: Saved): void {
    const run = this.#parts.runOf(id);
    const mustRestart = run?.saved !== undefined && !isSameSave(saved, run.saved);
    this.#specs.write(id, spec, { ...savedOf(saved), ...(mustRestart && { term: nextRun(spec.term) }) });
    if (run?.saved === undefined || mustRestart) return;
    run.saved = saved;
    run.record?.replace([saved]);
  }

  /** Returns the state with which the agent continues, given one that `own` does not include. */
  #combine(id: AgentId, spec: Spec, own: Saved, other: Saved): Saved {
    const merge = this.#parts.kinds.get(spec.kind)?.config.merge;
    if (includes(other, own)) return supersede(other, own);
    // The run that this one substitutes for resolves the conflict. Otherwise both might merge the same states.
    const isSubstitute = spec.aside !== undefined && this.#parts.runOf(id)?.record === undefined;
    if (isSubstitute && isSavedAbove(other, saveClaim(spec))) return own;
    const [winner, loser] = ranked(own, other);
    const kept = supersede(winner, loser);
    if (merge === undefined || (loser.state === undefined && loser.stored === undefined)) return kept;
    if (this.#merging.has(id)) return own;
    const agent = { id, kind: spec.kind };
    if (own.stored === undefined && other.stored === undefined) {
      const merged = this.#merge(agent, merge, valueOfInline(winner.state), valueOfInline(loser.state));
      if (merged === undefined) return kept;
      if (merged.length <= maxStateBytes) return this.#specs.nextSave(id, spec, kept, inlineOf(merged));
    }
    // The merge begins after this check has written its spec.
    const merging = Promise.resolve()
      .then(() => this.#mergeStored(agent, merge, other))
      .catch((error: unknown) => {
        if (!isOneOf(error, 'STOPPED', 'ARCHIVE_UNAVAILABLE'))
          this.#parts.onError(error, `merging the states of agent ${id}`);
      })
      .finally(() => this.#merging.delete(id));
    this.#merging.set(id, merging);
    return own;
  }

  /** Returns undefined if `merge` throws, or its result cannot be saved. */
  #merge(agent: AgentName, merge: Merge, winner: Value, loser: Value): Uint8Array | undefined {
    try {
      return encodeState(agent.id, merge(winner, loser));
    } catch (error) {
      this.#parts.onError(error, `merge of the kind '${agent.kind}'`);
      return undefined;
    }
  }

  /** Merges between two runs, since the saves of a busy agent would outdate every result. The next round tries again. */
  async #mergeStored(agent: AgentName, merge: Merge, other: Saved): Promise<void> {
    const { id } = agent;
    const { states, runOf, check } = this.#parts;
    const hosted = (): Spec | undefined => {
      const spec = this.#specs.newest(id)?.spec;
      return spec?.host === this.#specs.self && spec.ending === undefined && !includes(spec, other) ? spec : undefined;
    };
    const otherState = await this.#valueOf(agent, other.state, other.stored);
    const spec = hosted();
    if (otherState === undefined || spec === undefined) return;
    const run = runOf(id);
    if (run?.saved !== undefined && run.term === spec.term) this.#specs.write(id, spec, { term: nextRun(spec.term) });
    const ownState = await this.#valueOf(agent, spec.state, spec.stored);
    if (ownState === undefined) return;
    const [winner, loser] = ranked(spec, other);
    const kept = supersede(winner, loser);
    const [first, second] = winner === spec ? [ownState, otherState] : [otherState, ownState];
    const publish = (saved: Saved): void => {
      const now = hosted();
      if (now !== undefined && isSameSave(now, spec)) this.#continueWith(id, now, saved);
      check(id);
    };
    const merged = this.#merge(agent, merge, first.value, second.value);
    if (merged === undefined) return publish(kept);
    const saved = this.#specs.nextSave(id, spec, kept, undefined);
    if (merged.length <= maxStateBytes) publish({ ...saved, state: inlineOf(merged) });
    else await states.keep(agent, saved, merged, 'accepted', (stored) => publish({ ...saved, stored }));
  }
}
