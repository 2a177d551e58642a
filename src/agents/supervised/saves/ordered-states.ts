/** A node's client for the states that the validators keep (`states/reducer.ts`), and what it knows without a quorum. */
import { keepNewest } from '../../../base/collections/maps.ts';
import { decodeValue, encodeValue } from '../../../base/encoding/codec.ts';
import { encodeReference, type ValueReference } from '../../../base/encoding/value-reference.ts';
import { isQuorateError, QuorateError, stopped } from '../../../base/errors.ts';
import { every, pause } from '../../../base/runtime/clock.ts';
import { Emitter } from '../../../base/runtime/emitter.ts';
import type { Runtime } from '../../../base/runtime/runtime.ts';
import type { AgentId } from '../../../base/value.ts';
import { entryKeys } from '../../../protocols/sharing/entry-keys.ts';
import type { SharedEntries } from '../../../protocols/sharing/shared-entries.ts';
import type { OrderingStatus } from '../../../protocols/store/status.ts';
import { type CommandClient, isExpected, parseReply, unwrap } from '../../../protocols/store/store.ts';
import { filterSchema, type OrderedSave, savesSchema, sizeOf } from '../../shared/states/commands.ts';
import { IdFilter } from '../../shared/states/id-filter.ts';
import { querySaves } from '../../shared/states/reading.ts';
import { includes, maxStateBytes, type SaveName } from '../../shared/states/version-vector.ts';
import type { OwnStore } from './own-store.ts';

export interface OrderedStatesParts extends Pick<Runtime, 'clock' | 'onError'> {
  readonly client: CommandClient;
  readonly status: () => Pick<OrderingStatus, 'group' | 'present' | 'quorum'>;
  readonly entries: SharedEntries;
  readonly store: OwnStore;
}

/** The entry in which a node tells the version of its filter. */
const versionKey = entryKeys.filterVersion;
const noteName = 'filter';
const tickMs = 1_000;
const refreshMs = 30_000;
/** After this time a start goes on as if there were no quorum. Longer than a change of the primary. Milliseconds. */
const readMs = 3_000;
/** The most agents whose ordered saves are remembered: more than one node runs. */
const maxKnown = 20_000;

type Known = SaveName & { readonly bytes: number };

export class OrderedStates {
  readonly #parts: OrderedStatesParts;
  readonly #events: Emitter<{ change: undefined }>;
  readonly #filter = new IdFilter();
  /** The saves that the replicated store is known to have, or to have replaced, since the quorum last came back. */
  readonly #known = new Map<AgentId, readonly Known[]>();
  /** The questions in flight. They are given up when the quorum is lost. */
  readonly #asking = new Set<AbortController>();
  #group: string | undefined;
  /** A quorum seems to be there, but has not answered. */
  #isStalled = false;
  #version = 0;
  #refreshAt = 0;
  #hasRefreshed = false;
  #isUnwritten = false;
  #isBusy = false;
  #restored: Promise<void> | undefined;
  #stopTicking: (() => void) | undefined;
  #hasStopped = false;

  constructor(parts: OrderedStatesParts) {
    this.#parts = parts;
    this.#events = new Emitter((error) => parts.onError(error, 'saved states of agents'));
  }

  /** Whether a quorum is likely to answer now. */
  get isReachable(): boolean {
    return this.#hasQuorum() && !this.#isStalled;
  }

  /** False in a mesh without validators. */
  get exists(): boolean {
    return this.#parts.status().group !== undefined;
  }

  /** Calls `listener` when the quorum is back, or the replicated store has more ids. */
  onChange(listener: () => void): () => void {
    return this.#events.on('change', listener);
  }

  /** Starts following the replicated store. Resolves when `mayHave` knows what this node's disk knows. Idempotent. */
  follow(): Promise<void> {
    if (this.#hasStopped) return Promise.resolve();
    if (this.#restored !== undefined) return this.#restored;
    this.#restored = this.#restore().catch((error: unknown) => this.#report(error));
    this.#stopTicking = every(this.#parts.clock, tickMs, () => this.#tick());
    this.#tick();
    return this.#restored;
  }

  /** Waits briefly for a quorum. Just after a start, commands can succeed before the status shows one. */
  async whenReachable(): Promise<void> {
    const { clock } = this.#parts;
    await this.follow();
    const lastAt = clock.now() + readMs;
    while (this.exists && !this.isReachable && !this.#hasStopped && clock.now() < lastAt) await pause(clock, 20);
  }

  async stop(): Promise<void> {
    this.#hasStopped = true;
    this.#stopTicking?.();
    for (const asking of this.#asking) asking.abort(stopped());
    await this.#write().catch((error: unknown) => this.#report(error));
  }

  /** Returns false if the replicated store had no state of this agent when this node last heard of it. */
  mayHave(id: AgentId): boolean {
    if (this.#filter.covers(id)) return true;
    if (this.#hasRefreshed) return false;
    // This node's filter is too old to tell if another node announces a later version.
    const { entries } = this.#parts;
    const versions = [...entries.of(versionKey), ...entries.hiddenOf(versionKey)];
    return versions.some(([, version]) => typeof version === 'number' && version > this.#version);
  }

  /** Notes that the replicated store has a state of this agent. */
  note(id: AgentId): void {
    if (this.#filter.add(id)) this.#isUnwritten = true;
  }

  /**
   * Returns whether the replicated store was read for this agent since the quorum last came back, and since `forget`.
   */
  isKnown(id: AgentId): boolean {
    return this.#known.has(id);
  }

  forget(id: AgentId): void {
    this.#known.delete(id);
  }

  /** Returns whether the replicated store is known to have this save, or one that includes it. */
  has(id: AgentId, save: SaveName): boolean {
    return save.savedAt === 0 || (this.#known.get(id)?.some((known) => includes(known, save)) ?? false);
  }

  /** Returns whether the replicated store is known to hold a large state that this save has replaced. */
  hasLargeBefore(id: AgentId, save: SaveName): boolean {
    const isReplaced = (known: Known): boolean => includes(save, known) && !includes(known, save);
    return this.#known.get(id)?.some((known) => known.bytes > maxStateBytes && isReplaced(known)) ?? false;
  }

  /** Returns the saves of an agent, or undefined if the validators do not answer. */
  read(id: AgentId): Promise<readonly OrderedSave[] | undefined> {
    const { client } = this.#parts;
    return this.#ask(async (signal) => {
      const answer = await querySaves(client, { kind: 'states.get', id }, { signal, timeoutMs: readMs });
      const saves = parseReply(savesSchema, answer);
      keepNewest(this.#known, id, saves.map(knownOf), maxKnown);
      return saves;
    });
  }

  /** Asks the validators to fold a patched state, which no spec can name. The agent's saves must then be read again. */
  async demandFold(id: AgentId): Promise<void> {
    this.forget(id);
    const command = { kind: 'states.demand', id };
    await this.#ask(async (signal) => unwrap(await this.#parts.client.submit(command, { signal, timeoutMs: readMs })));
  }

  /**
   * Returns a large state, or undefined if the validators do not have it or do not answer. Throws
   * `ARCHIVE_UNAVAILABLE`.
   */
  load(reference: ValueReference): Promise<Uint8Array | undefined> {
    return this.#ask((signal) =>
      this.#parts.client.load(encodeReference(reference), { signal }).catch((error: unknown) => {
        if (!isQuorateError(error, 'NOT_FOUND')) throw error;
        return undefined;
      }),
    );
  }

  /**
   * Resolves with true when a quorum has the save on disk, and with false if the validators do not answer, hold too
   * many saves that conflict with it, or have given the record to a strong run. Throws `LIMIT_EXCEEDED` at the quota.
   */
  async save(id: AgentId, save: OrderedSave, need: 'new' | 'open'): Promise<boolean> {
    const command = { kind: 'states.save', id, save, need };
    const answer = await this.#ask((signal) => this.#parts.client.repeat(command, { signal, need, retryUnsent: true }));
    if (answer === undefined || (!answer.ok && answer.code === 'CONFLICT')) return false;
    unwrap(answer);
    if (save.state !== undefined) this.note(id);
    const others = this.#known.get(id)?.filter((known) => !includes(save, known)) ?? [];
    keepNewest(this.#known, id, [...others, knownOf(save)], maxKnown);
    return true;
  }

  async #ask<T>(ask: (signal: AbortSignal) => Promise<T>): Promise<T | undefined> {
    void this.follow();
    if (!this.isReachable) return undefined;
    using asking = this.#question();
    const { signal } = asking;
    try {
      return await ask(signal);
    } catch (error) {
      // The validators do answer, so saves must go on.
      if (isQuorateError(error, 'ARCHIVE_UNAVAILABLE')) throw error;
      if (!isExpected(error) && !isQuorateError(error, 'TIMED_OUT')) throw error;
      // Without a filter, this node cannot go on without an answer.
      if (!signal.aborted && this.#hasRefreshed) this.#isStalled = true;
      return undefined;
    }
  }

  #question(): { readonly signal: AbortSignal } & Disposable {
    const asking = new AbortController();
    this.#asking.add(asking);
    return { signal: asking.signal, [Symbol.dispose]: () => void this.#asking.delete(asking) };
  }

  #hasQuorum(): boolean {
    const { group, present, quorum } = this.#parts.status();
    const reached = !this.#hasStopped && quorum > 0 && present.length >= quorum ? group : undefined;
    if (reached !== this.#group) {
      // Saves of the other side of a partition are unknown here, and another group has another replicated store.
      this.#group = reached;
      this.#known.clear();
      this.#refreshAt = 0;
      this.#isStalled = false;
      for (const asking of this.#asking)
        asking.abort(new QuorateError('NO_QUORUM', 'Too few validators are reachable.'));
    }
    return reached !== undefined;
  }

  #tick(): void {
    const isDue = this.#hasQuorum() && (this.#isStalled || this.#parts.clock.now() >= this.#refreshAt);
    if (this.#isBusy || !isDue) return;
    this.#isBusy = true;
    this.#refresh()
      .catch((error: unknown) => this.#report(error))
      .finally(() => {
        this.#isBusy = false;
      });
  }

  async #refresh(): Promise<void> {
    const { client, clock, entries } = this.#parts;
    using asking = this.#question();
    const options = { signal: asking.signal, timeoutMs: readMs };
    const isBack = this.#refreshAt === 0 || this.#isStalled;
    await this.#restored;
    // Another group counts its versions anew.
    const query = { kind: 'states.filter', version: isBack ? 0 : this.#version };
    const { version, bytes } = parseReply(filterSchema, unwrap(await client.query(query, options)));
    this.#refreshAt = clock.now() + refreshMs;
    this.#isStalled = false;
    this.#hasRefreshed = true;
    this.#version = version;
    if (bytes !== undefined) {
      this.#filter.addAll(bytes);
      this.#isUnwritten = true;
    }
    if (isBack || bytes !== undefined) this.#events.emit('change', undefined);
    await this.#write();
    if (version > 0 && !this.#hasStopped) entries.set(versionKey, version);
  }

  async #restore(): Promise<void> {
    const note = await this.#parts.store.note(noteName);
    if (note === undefined) return;
    const decoded = decodeValue(note);
    const { version, bytes } = parseReply(filterSchema, decoded.ok && decoded.value);
    this.#version = version;
    if (bytes !== undefined) this.#filter.addAll(bytes);
    if (version > 0 && !this.#hasStopped) this.#parts.entries.set(versionKey, version);
  }

  async #write(): Promise<void> {
    if (!this.#isUnwritten || this.#restored === undefined) return;
    await this.#restored;
    this.#isUnwritten = false;
    await this.#parts.store.setNote(noteName, encodeValue({ version: this.#version, bytes: this.#filter.bytes }));
  }

  #report(error: unknown): void {
    if (!isExpected(error)) this.#parts.onError(error, 'following the saved states of agents');
  }
}

function knownOf(save: OrderedSave): Known {
  return { savedAt: save.savedAt, lineage: save.lineage, bytes: sizeOf(save) };
}
