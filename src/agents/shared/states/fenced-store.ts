/** The store of a strong or sleeping agent: one take of its record by this node, from the command until its release. */

import * as v from 'valibot';
import { snapshotOf } from '../../../base/encoding/snapshot.ts';
import { stateCap } from '../../../base/encoding/value-reference.ts';
import { isQuorateError, QuorateError } from '../../../base/errors.ts';
import type { NodeId } from '../../../base/identity/node-id.ts';
import { msToStamp } from '../../../base/runtime/hlc.ts';
import type { AgentId, Value } from '../../../base/value.ts';
import { type Answer, maxValueBytes } from '../../../protocols/store/declare.ts';
import {
  isExpected,
  type KeptLease,
  type LossReason,
  leaseFromNow,
  parseReply,
  type RetryOptions,
  type Sent,
  type Store,
  unwrap,
} from '../../../protocols/store/store.ts';
import { holderTopic, type IncarnationId, recordLeaseMs } from '../../../work/holds.ts';
import type { Claimed } from '../../../work/workflows/worker/owned-runs.ts';
import { attendedSchema, type ListEdit, type Listing, withdrawnSchema } from './commands.ts';
import { minPatchedBytes } from './patch-rows.ts';
import { asPatch, type Encoded, type KnownSave, maxPatchedBytes } from './patching.ts';
import { type Release, Releases } from './releases.ts';
import { encodeState, type ReleaseOptions, SaveQueue, type StateStore, snapshotToStore } from './state-store.ts';
import { defaultZone } from './terms.ts';
import { fencedAfter, includes, maxStateBytes, type SaveName } from './version-vector.ts';

const whyLost: Partial<Record<LossReason, string>> = {
  released: 'its run has ended',
  withdrawn: 'it was deleted',
  stopped: 'the mesh has stopped',
};
const leaseEnded =
  "this node's lease has ended, because it was paused or could not reach a quorum of validators. The agent starts again from its last saved state";

/** Encoded metadata, and the edition of the code that has made it. */
export type Made = readonly [edition: number, metadata: string];

/** Returns undefined if there is nothing to list, so that the command is one that every format knows. */
export const listingOf = ({ zone }: Pick<Store, 'zone'>, [edition, metadata]: Made): Listing | undefined =>
  zone === defaultZone && edition === 0 ? undefined : [zone, edition, metadata];

const isPatchable = (size: number): boolean => size >= minPatchedBytes && size <= maxPatchedBytes;

/** What one command stores. */
interface Write {
  /** The stored form of the state, as a snapshot: it must never change. */
  readonly state: Value;
  readonly lists?: readonly ListEdit[];
  /** The metadata of `state`, for an agent that can sleep. */
  readonly metadata?: Made;
  /** The `journal.append` that ends a durable call. If the run cannot end, the answer is `CONFLICT`. */
  readonly ends?: Sent;
  /** Called before `saving` resolves. */
  readonly onStored?: () => void;
}

interface FirstRun extends Claimed {
  /** The answer to the run's start, and until when that is trusted (`clock.now`). */
  readonly claimed: Value;
  readonly until: number;
  /** The run need not wait for its call to arrive. */
  readonly mayBegin: boolean;
}

export class FencedStore implements StateStore {
  readonly id: AgentId;
  readonly kind: string;
  readonly attempt: number;
  /** A spec knows the agent. */
  readonly isSupervised: boolean;
  token = 0;
  /** The crashes that counted against the agent at the take. A release, a trial or a minute of holding resets them. */
  crashes = 0;
  /** The lengths of the agent's lists when the record was taken. */
  lists: readonly (readonly [list: string, length: number])[] | undefined;
  /** The call that the take has stored and assigned to this node, until any call reaches the agent. */
  firstRun: FirstRun | undefined;
  /** The stamp of the agent's deletion, if it had saved nothing since when the record was taken. Otherwise 0. */
  deletedAt = 0;
  /** That deletion was an expiry. */
  hasExpired = false;
  /** A copy of the take may still be on its way. */
  isDoubtful = false;
  /** Set once the record is being given up. Never rejects. */
  releasing: Promise<void> | undefined;
  /** The store of the agent's home. */
  readonly store: Store;
  readonly #holder: RecordHolder;
  readonly #lost = new AbortController();
  readonly #queue = new SaveQueue(async (next: () => Write) => this.#write(next()));
  /** The saves that the next one replaces. */
  #parents: readonly SaveName[] = [];
  #bytes = 0;
  /** The last result of `#encode`, until it is written. */
  #encoded: Encoded | undefined;
  /** The save that was stored or loaded last, if the next one can be a patch to it. */
  #known: KnownSave | undefined;
  #start: readonly [input: Value, state: Value] | undefined;

  constructor(
    store: Store,
    holder: RecordHolder,
    { id, kind, attempt, isSupervised }: Pick<FencedStore, 'id' | 'kind' | 'attempt' | 'isSupervised'>,
  ) {
    this.store = store;
    this.#holder = holder;
    this.id = id;
    this.kind = kind;
    this.attempt = attempt;
    this.isSupervised = isSupervised;
    holder.members.set(id, this);
  }

  /** Aborts when the record is lost or released. The error's `data.reason` is `withdrawn` if the record was deleted. */
  get signal(): AbortSignal {
    return this.#lost.signal;
  }

  get isHeld(): boolean {
    return !this.#holder.isOver && !this.signal.aborted;
  }

  get saving(): Promise<void> | undefined {
    return this.#queue.last;
  }

  /** The stored state, if it can be patched. A write is quick if its snapshot shares parts with this one. */
  get snapshot(): Value {
    return this.#known?.snapshot;
  }

  /** Makes the next save replace these saves too. That save may have as many `bytes`, even at the quota. */
  replace(saves: readonly SaveName[], bytes = 0): void {
    const others = this.#parents.filter((parent) => !saves.some((save) => includes(save, parent)));
    this.#parents = [...others, ...saves.map(({ savedAt, lineage }) => ({ savedAt, lineage }))];
    this.#bytes = Math.max(this.#bytes, bytes);
    this.#remember(undefined);
  }

  /** Returns whether the state of the holder accounts for this save. */
  includes(save: SaveName): boolean {
    return save.savedAt === 0 || this.#parents.some((parent) => includes(parent, save));
  }

  /** `save` is given if the state is exactly that of the agent's only save, and that is fenced. */
  startWith(input: Value, state: Value, save?: Omit<KnownSave, 'snapshot'>): void {
    // The agent's code may change `state` in place. Dates are frozen too, so that a durable agent can share the parts.
    if (save !== undefined && isPatchable(save.size))
      this.#remember({ ...save, snapshot: snapshotOf(state, undefined, true) });
    this.#start = [input, state];
  }

  /** Returns what `AgentRecords.take` has loaded. Call it once: that is not kept. */
  open(): readonly [input: Value, state: Value] {
    const start = this.#start;
    if (start === undefined) throw new Error(`The record of agent '${this.id}' was opened twice.`);
    this.#start = undefined;
    return start;
  }

  /** Resolves when a quorum has this state or a later one. Without a quorum, it waits as long as the lease lasts. */
  async save(state: Value): Promise<void> {
    const snapshot = snapshotToStore(this.id, state, this.snapshot);
    // A state that is too large must not replace one that waits in the queue.
    this.bytesToWrite(snapshot);
    await this.write(() => ({ state: snapshot }));
  }

  /** Returns how many bytes a `write` of this snapshot would send now. Throws `PAYLOAD_TOO_LARGE`. */
  bytesToWrite(state: Value): number {
    return this.#encode(state).bytes.length;
  }

  /** Like `save`. `next` is called when its turn comes, unless a later write has replaced it. */
  async write(next: () => Write): Promise<Answer> {
    if (!this.isHeld) throw this.signal.reason;
    if (this.releasing !== undefined) throw this.#lossOf('released');
    return this.#queue.save(next);
  }

  /** Records how far the trial of a suspect has come. */
  async noteTrial(has: 'begun' | 'passed'): Promise<void> {
    const { id, token, signal } = this;
    const command = { kind: 'states.trial', id, token, has };
    unwrap(await this.store.client.repeat(command, resentUntil(signal)));
  }

  /** Waits for the saves that were begun. Resolves at the latest when the lease ends. A take by this node waits for it. */
  release({ isUnfinished = false, next }: ReleaseOptions = {}): Promise<void> {
    this.releasing ??= this.#release(isUnfinished, next);
    return this.releasing;
  }

  lose(reason: LossReason): void {
    this.#abort(reason);
    void this.release();
  }

  /** Ends a take that has certainly taken nothing. */
  drop(): void {
    if (this.#holder.members.get(this.id) === this) this.#holder.members.delete(this.id);
  }

  #encode(snapshot: Value): Encoded {
    if (this.#encoded !== undefined && Object.is(this.#encoded.snapshot, snapshot)) return this.#encoded;
    const known = this.#known;
    const patch = known && asPatch(known, snapshot, this.store.clock.wallNow());
    this.#encoded = patch ?? this.#asWhole(snapshot);
    return this.#encoded;
  }

  #asWhole(snapshot: Value): Encoded {
    const bytes = encodeState(this.id, snapshot);
    return { snapshot, bytes, size: bytes.length, overhead: 0 };
  }

  #remember(save: KnownSave | undefined): void {
    this.#known = save !== undefined && isPatchable(save.size) ? save : undefined;
    // A patch that was prepared meanwhile fits only the save before.
    if (this.#encoded?.after !== undefined) this.#encoded = undefined;
  }

  async #write(write: Write): Promise<Answer> {
    let encoded = this.#encode(write.state);
    this.#encoded = undefined;
    const name = fencedAfter(this.#parents, msToStamp(this.store.clock.wallNow()));
    // A save that fails may still be stored, so the next one must be later.
    this.#parents = [name];
    let answer = await this.#send(name, encoded, write);
    // The patch does not fit what is stored, or needs room that the whole state would take from the former one.
    if (encoded.after !== undefined && !answer.ok && ['REJECTED', 'LIMIT_EXCEEDED'].includes(answer.code)) {
      encoded = this.#asWhole(write.state);
      answer = await this.#send(name, encoded, write);
    }
    if (!answer.ok && answer.code === 'STALE_TOKEN') {
      if (answer.data['isDeleted'] === true) this.lose('withdrawn');
      else this.#holder.end('expired');
      throw this.signal.reason;
    }
    if (!answer.ok && answer.code === 'CONFLICT') return answer;
    unwrap(answer);
    const { snapshot, size, overhead } = encoded;
    if (Math.max(size, this.#bytes) > maxValueBytes)
      this.store.fillNotes?.note({ ...stateCap, of: this.id, used: size });
    this.#bytes = size;
    // If `replace` has added a parent meanwhile, the next save needs a lineage of its own.
    const isOnlyParent = this.#parents.every((parent) => parent === name);
    this.#remember(isOnlyParent ? { snapshot, size, overhead, savedAt: name.savedAt } : undefined);
    write.onStored?.();
    return answer;
  }

  #send(name: SaveName, { bytes, size, after }: Encoded, { lists = [], metadata, ends }: Write): Promise<Answer> {
    const { id, token, signal } = this;
    const grows = size > Math.max(this.#bytes, maxStateBytes) || lists.some(([, , count]) => count > 0);
    // The fold of a large value uploads a second one, for which its patches must leave the quota's reserve.
    const needsReserve = after !== undefined && size > maxValueBytes;
    const need = needsReserve || (grows && ends === undefined) ? 'new' : 'open';
    const save = after === undefined ? { ...name, state: bytes } : { savedAt: name.savedAt, after, patch: bytes, size };
    const listing = metadata && listingOf(this.store, metadata);
    const more = { ...(lists.length > 0 && { lists }), ...(ends && { ends }) };
    const command = { kind: 'states.write', id, token, save, need, ...more, ...(listing && { listing }) };
    return this.store.client
      .repeat(command, { ...resentUntil(signal), need, hasManyValues: true })
      .catch((error: unknown) => {
        if (isQuorateError(error, 'STOPPED')) this.#holder.end('stopped');
        throw signal.aborted ? signal.reason : error;
      });
  }

  async #release(isUnfinished: boolean, next: NodeId | undefined): Promise<void> {
    await this.#queue.last;
    this.#abort('released');
    const { id, attempt, isDoubtful } = this;
    await this.#holder.release({ id, attempt, isUnfinished, isDoubtful, next });
    this.drop();
  }

  #abort(reason: LossReason): void {
    if (!this.signal.aborted) this.#lost.abort(this.#lossOf(reason));
  }

  #lossOf(reason: LossReason): QuorateError {
    const { id, token } = this;
    const text = `Agent '${id}' cannot save here any more: ${whyLost[reason] ?? leaseEnded}.`;
    return new QuorateError(this.isSupervised ? 'NOT_REGISTERED' : 'GRANT_LOST', text, {
      name: id,
      agent: id,
      token,
      reason,
    });
  }
}

/** Resends until the signal aborts. An attempt has time for a change of the primary. */
export const resentUntil = (signal: AbortSignal): RetryOptions => ({
  signal,
  retryUnsent: true,
  timeoutMs: recordLeaseMs,
  withinMs: 2 ** 31 - 1,
});

/** How long closing the incarnation may delay shutdown. After that, the lease frees the records. Milliseconds. */
const closeMs = 1_000;

/** One incarnation of this node as a holder of records. It begins with a take, and its lease keeps it alive. */
export class RecordHolder {
  readonly turn: IncarnationId;
  /** The records that are held, or are being taken or released. */
  readonly members = new Map<AgentId, FencedStore>();
  readonly #store: Store;
  readonly #lease: KeptLease;
  readonly #unsubscribe: () => void;
  readonly #over = new AbortController();
  readonly #releases: Releases;
  #number: number | undefined;
  #isOver = false;

  /** The first command that names `turn` opens the incarnation at the validators. It must be sent after this call. */
  constructor(store: Store, turn: IncarnationId) {
    this.#store = store;
    this.turn = turn;
    this.#releases = new Releases(store.client, turn, resentUntil(this.#over.signal));
    this.#lease = store.sessions.keep({
      leaseMs: recordLeaseMs,
      lease: leaseFromNow(store.clock, recordLeaseMs),
      what: 'the records of the agents of this node',
      renewal: () => this.#renewal(),
      onAnswer: (answer) => this.#onRenewed(answer),
      onLost: (reason) => this.end(reason),
    });
    this.#unsubscribe = store.client.subscribe(holderTopic(store.self), {
      onEvent: (payload) => {
        if (v.is(withdrawnSchema, payload)) this.#withdraw(payload);
      },
      onGap: () => undefined, // Each renewal tells what was deleted.
    });
  }

  /** Whether the incarnation has ended. Each read checks the lease against this process's clocks. */
  get isOver(): boolean {
    this.#lease.check();
    return this.#isOver;
  }

  /** Notes the number that the validators have for this turn. Another one than before means that the incarnation had ended. */
  confirm(number: number): void {
    this.#number ??= number;
    if (number !== this.#number) this.end('expired');
  }

  end(reason: LossReason): void {
    if (this.#isOver) return;
    this.#isOver = true;
    this.#lease.end();
    this.#unsubscribe();
    this.#over.abort();
    for (const member of [...this.members.values()]) member.lose(reason);
  }

  /** Resolves at the latest when the incarnation ends. Never rejects. */
  async release(release: Release): Promise<void> {
    try {
      if (!this.#isOver) this.confirm(parseReply(v.number(), unwrap(await this.#releases.send(release))));
    } catch (error) {
      if (this.#isOver) return;
      // The validators must not go on counting a record as held that this node has forgotten.
      this.end('unknown');
      if (!isQuorateError(error, 'STOPPED')) this.#store.onError(error, `releasing the record of agent ${release.id}`);
    }
  }

  /** Releases all records, if the validators are reachable. */
  async close(reason: LossReason): Promise<void> {
    if (this.isOver) return;
    this.end(reason);
    try {
      await this.#store.client.submit({ kind: 'states.close', turn: this.turn }, { timeoutMs: closeMs });
    } catch (error) {
      if (!isExpected(error)) this.#store.onError(error, 'releasing the records of agents');
    }
  }

  #renewal(): Sent | undefined {
    if (this.members.size > 0) return { kind: 'states.attend', turn: this.turn };
    // Without a number, nothing was taken. An incarnation that a late take opens ends with its lease.
    if (this.#number === undefined) this.end('released');
    else void this.close('released');
    return undefined;
  }

  #onRenewed(answer: Answer): LossReason | undefined {
    if (!answer.ok) return 'unknown';
    const { session, withdrawn } = parseReply(attendedSchema, answer.value);
    this.confirm(session);
    for (const record of withdrawn) this.#withdraw(record);
    return undefined;
  }

  #withdraw([id, token]: readonly [AgentId, number]): void {
    const member = this.members.get(id);
    if (member?.token === token) member.lose('withdrawn');
  }
}
