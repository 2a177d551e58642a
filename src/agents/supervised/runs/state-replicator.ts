/**
 * Copies the states of eventual agents in the background, to where they outlast a node.
 *
 * - To the validators go those that the feeds will not keep: of ended agents, and those that a spec names by reference.
 *   Without a quorum, large ones go to peers. Hosts are shown what the replicated store has beyond their specs.
 * - To this node's disk goes every small value that a spec names by reference, so that any node can take such an agent
 *   over, as if the value were in the feed. What no spec names is dropped.
 */

import type { ValueReference } from '../../../base/encoding/value-reference.ts';
import { isQuorateError, QuorateError } from '../../../base/errors.ts';
import type { NodeId } from '../../../base/identity/node-id.ts';
import type { Runtime } from '../../../base/runtime/runtime.ts';
import type { AgentId } from '../../../base/value.ts';
import type { Policies } from '../../shared/policy/policies.ts';
import type { HomeRecords } from '../../shared/states/home-records.ts';
import {
  asDeletion,
  isFenced,
  isSameSave,
  maxStateBytes,
  type Saved,
  supersede,
} from '../../shared/states/version-vector.ts';
import { encodeInline } from '../saves/inline.ts';
import type { OrderedStates } from '../saves/ordered-states.ts';
import type { SavedStates } from '../saves/saved-states.ts';
import { freshSpec, nextRun, type Spec } from '../specs/spec.ts';
import type { SpecStore } from '../specs/spec-store.ts';

export interface StateReplicatorParts extends Pick<Runtime, 'clock' | 'onError'> {
  readonly specs: SpecStore;
  readonly states: SavedStates;
  readonly records: Pick<HomeRecords, 'supervised'>;
  readonly policies: Pick<Policies, 'allows'>;
  readonly check: (id: AgentId) => void;
}

/** The most agents that are worked on at a time. Few, so that a backlog delays no other command. */
const maxWorking = 8;
/** How long a refusal by the validators holds, before they are asked again. Milliseconds. */
const refusedMs = 5_000;
/** The most values that are fetched together: 4 MiB. */
const batchSize = 256;
/** The most peers that are asked for them, besides the author of the spec. */
const maxAsked = 4;
/** What a run threw may quote its state. */
const unexplained = { error: undefined, failure: undefined } as const;

export class StateReplicator {
  readonly #parts: StateReplicatorParts;
  readonly #specs: SpecStore;
  readonly #orderedStates: OrderedStates;
  readonly #due = new Set<AgentId>();
  readonly #working = new Set<AgentId>();
  /** The agents of which this node's disk lacks a value. */
  readonly #lacking = new Set<AgentId>();
  #isPulling = false;
  #isSweeping = false;
  #refused: { readonly error: QuorateError; readonly at: number } | undefined;
  #hasStopped = false;

  constructor(parts: StateReplicatorParts) {
    this.#parts = parts;
    this.#specs = parts.specs;
    this.#orderedStates = parts.states.orderedStates;
  }

  stop(): void {
    this.#hasStopped = true;
    this.#due.clear();
  }

  /** Why the replicated store takes no states that were already accepted. States must not grow then. */
  get refusal(): QuorateError | undefined {
    const { error, at = 0 } = this.#refused ?? {};
    // Longer than until the next try, which renews it.
    return error?.code === 'LIMIT_EXCEEDED' && this.#parts.clock.now() - at < 3 * refusedMs ? error : undefined;
  }

  /** Returns whether the state of an ended agent no longer depends on its specs. */
  isSafe(id: AgentId): boolean {
    const newest = this.#specs.newest(id);
    if (newest === undefined) return true;
    const own = newest.isOwnNeeded ? this.#specs.own(id) : undefined;
    return (own === undefined || this.#orderedStates.has(id, own)) && newest.spec.archivedAt === newest.spec.savedAt;
  }

  /** Does in the background what the agent needs. */
  look(id: AgentId): void {
    this.#orderSoon(id);
    if (this.#lackingOf(id).length === 0) return;
    this.#lacking.add(id);
    if (!this.#isPulling) this.#pull().catch((error: unknown) => this.#report(error));
  }

  /** Drops from this node's disk what no spec names. */
  sweep(): void {
    const { specs, states } = this.#parts;
    if (this.#isSweeping || states.store.isEmpty) return;
    this.#isSweeping = true;
    states.store
      .sweep([...specs.agents.referring].flatMap(({ current }) => current?.references ?? []))
      .catch((error: unknown) => this.#report(error))
      .finally(() => {
        this.#isSweeping = false;
      });
  }

  /** Returns whether work on the agent is under way, or must be tried again. */
  isBusyWith(id: AgentId): boolean {
    return this.#working.has(id) || this.#due.has(id) || this.#unordered(id).length > 0;
  }

  /**
   * Makes the saves of the replicated store siblings of the agent's spec. Returns false if the validators do not
   * answer, or have to fold a state first.
   */
  async consult(id: AgentId): Promise<boolean> {
    const saves = await this.#orderedStates.read(id);
    const kind = this.#specs.newest(id)?.spec.kind;
    const { states, check } = this.#parts;
    const found = saves?.filter((save) => save.kind === kind) ?? [];
    // A run that holds the record has made the patches itself.
    if (found.some((save) => save.isPatched) && this.#specs.agents.get(id)?.run?.record?.isHeld !== true) {
      await this.#orderedStates.demandFold(id);
      return false;
    }
    const ofKind = found.filter((save) => !save.isPatched).map((save) => states.savedOf(save));
    if (ofKind.length > 0) {
      this.#specs.addSiblings(id, ofKind);
      check(id);
    }
    return saves !== undefined;
  }

  /** Deletes the state of an agent that has ended. Returns false if it had none. Throws `NO_QUORUM` and `CONFLICT`. */
  async erase(id: AgentId): Promise<boolean> {
    await this.#orderedStates.whenReachable();
    let ordered = await this.#readEnded(id);
    // A run that has not heard of its end may still hold the record.
    const isRecorded = this.#specs.newest(id)?.spec.isRecorded === true || ordered?.some(isFenced) === true;
    const hadState = ordered?.some(({ state }) => state !== undefined) === true;
    if (isRecorded) {
      await this.#parts.records.supervised.delete(id);
      ordered = await this.#readEnded(id);
    }
    const { spec: former, siblings = [] } = this.#specs.newest(id) ?? {};
    const all = [
      ...(ordered ?? []).map((save) => ({ ...this.#parts.states.savedOf(save), kind: save.kind })),
      ...siblings.map((sibling) => sibling.spec),
      ...(former === undefined ? [] : [former]),
    ];
    const kind = all.findLast(({ state, stored }) => state !== undefined || stored !== undefined)?.kind;
    if (kind === undefined) {
      // A host that is cut off, or a handler that outlasts its run, may be about to make the first save.
      if (former !== undefined && !isRecorded)
        this.#specs.write(id, former, {
          ...asDeletion(this.#specs.nextSave(id, former, former, undefined)),
          ...unexplained,
        });
      else if (former?.error !== undefined) this.#specs.write(id, former, unexplained);
      return hadState;
    }
    const spec = former ?? freshSpec(undefined, { kind, ending: 'stopped' }, this.#specs.now());
    const deletion = asDeletion(this.#specs.nextSave(id, spec, all.reduce<Saved>(supersede, spec), undefined));
    this.#specs.write(id, spec, { ...deletion, ...unexplained });
    const isDone = ordered === undefined || (await this.#file(id, { ...spec, ...deletion }));
    if (!isDone) throw noQuorum(id, 'It is deleted there as soon as they are back.');
    return true;
  }

  async #readEnded(id: AgentId): ReturnType<OrderedStates['read']> {
    const ordered = await this.#orderedStates.read(id);
    const spec = this.#specs.newest(id)?.spec;
    if (ordered === undefined && (spec?.isRecorded === true || this.#orderedStates.mayHave(id)))
      throw noQuorum(id, 'Try again when they are back.');
    if (spec !== undefined && spec.ending === undefined)
      throw new QuorateError('CONFLICT', `Agent '${id}' was started again before its state was deleted.`, { id });
    return ordered;
  }

  /** Lets an agent whose state is out of reach go on from the one in the replicated store, or from none. */
  async giveUpState(id: AgentId): Promise<void> {
    const { states } = this.#parts;
    const lost = this.#specs.newest(id)?.spec;
    if (lost?.stored === undefined || (await states.load({ id, kind: lost.kind }, lost.stored)) !== undefined) return;
    const ordered = await this.#orderedStates.read(id);
    const spec = this.#specs.newest(id)?.spec;
    if (spec === undefined || !isSameSave(spec, lost) || (ordered === undefined && this.#orderedStates.mayHave(id)))
      return;
    // The state is in the replicated store after all, and the validators that have it are down.
    if (this.#orderedStates.has(id, spec)) return;
    const last = ordered?.findLast(({ kind }) => kind === spec.kind);
    if (last?.isPatched) return this.#orderedStates.demandFold(id);
    const { state, stored } = last === undefined ? { state: undefined, stored: undefined } : states.savedOf(last);
    this.#specs.write(id, spec, { ...this.#specs.nextSave(id, spec, spec, state), stored, term: nextRun(spec.term) });
  }

  #orderSoon(id: AgentId): void {
    if (this.#hasStopped || this.#working.has(id) || !this.#isDue(id)) return;
    this.#due.add(id);
    this.#work();
  }

  #isDue(id: AgentId): boolean {
    const own = this.#specs.own(id);
    if (own === undefined) return false;
    const isRefused = this.#refused !== undefined && this.#parts.clock.now() - this.#refused.at < refusedMs;
    if (this.#mustConsult(id, own) || this.#mayMark(id)) return true;
    if (this.#unordered(id).length === 0) return false;
    return (!isRefused && this.#orderedStates.isReachable) || this.#mustSpread(id, own);
  }

  /** A run that began without asking, or was cut off, may have missed a save that has left the feeds. */
  #mustConsult(id: AgentId, { host, hasBegun }: Spec): boolean {
    const orderedStates = this.#orderedStates;
    return (
      host === this.#specs.self &&
      hasBegun &&
      !orderedStates.isKnown(id) &&
      orderedStates.mayHave(id) &&
      orderedStates.isReachable
    );
  }

  #mustSpread(id: AgentId, { stored }: Spec): boolean {
    if (stored === undefined || stored.bytes <= maxStateBytes) return false;
    const spread = this.#specs.agents.get(id)?.spread;
    if (spread?.hash === stored.hash && spread.epoch === this.#specs.epoch) return false;
    return this.#parts.states.store.has(stored) && this.#specs.storers().length > 0;
  }

  /**
   * Returns whether this node's spec is that of an ended agent, and can now say that the replicated store has its
   * state.
   */
  #mayMark(id: AgentId): boolean {
    const { author, spec } = this.#specs.newest(id) ?? {};
    if (author !== this.#specs.self || spec?.ending === undefined || spec.archivedAt === spec.savedAt) return false;
    return this.#unordered(id).length === 0;
  }

  /** Returns the saves that this node must bring to the replicated store. */
  #unordered(id: AgentId): readonly Spec[] {
    const own = this.#specs.own(id);
    const newest = this.#specs.newest(id);
    if (own === undefined || newest === undefined || !this.#parts.policies.allows(this.#specs.self, own.kind))
      return [];
    const { author, spec, siblings, isOwnNeeded } = newest;
    const isAuthor = author === this.#specs.self;
    if (!isAuthor && !isOwnNeeded) return [];
    if (spec.ending === undefined) {
      // A scheduler leaves it to the host.
      const isInCharge = isOwnNeeded || spec.host === this.#specs.self || spec.host === undefined;
      const isWanted = own.stored !== undefined || this.#orderedStates.hasLargeBefore(id, own);
      return isInCharge && isWanted && !this.#orderedStates.has(id, own) ? [own] : [];
    }
    return [own, ...(isAuthor ? siblings.map((sibling) => sibling.spec) : [])].filter((each) => {
      const isMoot = each.state === undefined && each.stored === undefined && !this.#orderedStates.exists;
      return !(isMoot || each.archivedAt === each.savedAt || this.#orderedStates.has(id, each));
    });
  }

  #work(): void {
    for (const id of this.#due) {
      if (this.#working.size >= maxWorking) return;
      this.#due.delete(id);
      if (!this.#isDue(id)) continue;
      this.#working.add(id);
      this.#workOn(id)
        .catch((error: unknown) => {
          if (!this.#hasStopped) this.#parts.onError(error, `archiving the state of agent ${id}`);
          return false;
        })
        .then((isDone) => {
          this.#working.delete(id);
          // It may have changed meanwhile. What has failed waits for the next round.
          if (isDone) this.#orderSoon(id);
          this.#work();
        });
    }
  }

  /** Returns whether all has succeeded. */
  async #workOn(id: AgentId): Promise<boolean> {
    // Not within the check that has asked for this.
    await Promise.resolve();
    const own = this.#specs.own(id);
    if (own === undefined) return false;
    if (this.#mustConsult(id, own) && !(await this.consult(id))) return false;
    let isDone = true;
    for (const spec of this.#unordered(id)) {
      const isFiled = await this.#file(id, spec).catch((error: unknown) => {
        if (isQuorateError(error, 'ARCHIVE_UNAVAILABLE')) return false;
        if (!isQuorateError(error, 'LIMIT_EXCEEDED')) throw error;
        this.#refused = { error, at: this.#parts.clock.now() };
        return false;
      });
      isDone &&= isFiled;
    }
    const agent = this.#specs.agents.get(id);
    if (!isDone && agent !== undefined && own.stored !== undefined && this.#mustSpread(id, own)) {
      const spread = { hash: own.stored.hash, epoch: this.#specs.epoch };
      if (await this.#parts.states.spread({ id, kind: own.kind }, own.stored)) agent.spread = spread;
    }
    if (!this.#hasStopped && this.#mayMark(id)) this.#specs.markOrdered(id);
    return isDone;
  }

  async #file(id: AgentId, spec: Spec): Promise<boolean> {
    const { kind, savedAt, lineage, stored } = spec;
    if (!this.#orderedStates.isReachable) return false;
    if (stored !== undefined && (await this.#orderedStates.read(id)) && this.#orderedStates.has(id, spec)) return true;
    const inline = spec.state === undefined ? undefined : encodeInline(spec.state);
    const state = stored === undefined ? inline : await this.#parts.states.load({ id, kind }, stored);
    if (stored !== undefined && state === undefined) return false;
    const isFiled = await this.#orderedStates.save(id, { kind, savedAt, lineage, state }, 'open');
    if (isFiled) this.#refused = undefined;
    return isFiled;
  }

  #lackingOf(id: AgentId): readonly ValueReference[] {
    const { specs, states } = this.#parts;
    const references = specs.agents.get(id)?.current?.references ?? [];
    return references.filter((value) => value.bytes <= maxStateBytes && !states.store.has(value));
  }

  async #pull(): Promise<void> {
    const { specs, states } = this.#parts;
    this.#isPulling = true;
    try {
      // The store knows what it holds once it is open.
      await states.store.ready();
      while (this.#lacking.size > 0 && !this.#hasStopped) {
        const ids = [...this.#lacking.values().take(batchSize)];
        for (const id of ids) this.#lacking.delete(id);
        for (const [author, named] of Map.groupBy(ids, (id) => specs.newest(id)?.author as NodeId)) {
          const others = specs.storers();
          const peers = [...others.filter((node) => node === author), ...others.slice(0, maxAsked)];
          await states.pull(
            named.flatMap((id) => this.#lackingOf(id)),
            peers,
          );
        }
      }
    } finally {
      this.#isPulling = false;
    }
  }

  #report(error: unknown): void {
    if (!this.#hasStopped) this.#parts.onError(error, 'keeping the saved states of agents');
  }
}

const noQuorum = (id: AgentId, next: string): QuorateError =>
  new QuorateError(
    'NO_QUORUM',
    `Agent '${id}' has stopped, but too few validators answer to delete its saved state. ${next}`,
    { id },
  );
