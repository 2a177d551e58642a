/**
 * The state and the lists of one instance of an agent, as its code sees them.
 *
 * Once the agent turns out to have durable methods, only they may write. Each execution gets a *draft*, and all other
 * code sees what was last committed. So every replay starts from the same state, and a failure has nothing to take back.
 */

import { AsyncLocalStorage } from 'node:async_hooks';
import { attempt } from '../../../base/catching.ts';
import { freezeAll, isChangeOfFrozen } from '../../../base/collections/frozen.ts';
import type { Fields } from '../../../base/encoding/extensions.ts';
import { copyPayload } from '../../../base/encoding/payload-copy.ts';
import { snapshotOf } from '../../../base/encoding/snapshot.ts';
import { isQuorateError, QuorateError } from '../../../base/errors.ts';
import type { Warn } from '../../../base/reporting/warn-once.ts';
import type { AgentId, Value } from '../../../base/value.ts';
import { kindOfId } from '../../../base/value.ts';
import { isPlainObject } from '../../../crdt/registry/record.ts';
import { isBindingKey } from '../../../protocols/messaging/durable-calls.ts';
import { currentCall } from '../../../protocols/messaging/invocation.ts';
import { type Answer, maxValueBytes } from '../../../protocols/store/declare.ts';
import type { Sent } from '../../../protocols/store/store.ts';
import { currentSubject } from '../../../work/streams/current-work.ts';
import type { AgentLists } from '../../api/lists.ts';
import type { KindConfig } from '../kinds/kind-options.ts';
import { copyOfChanges, forgetStored, type ListChanges } from '../lists/list-changes.ts';
import { ListHandle, type ListParts } from '../lists/list-handle.ts';
import { StoredLists } from '../lists/stored-lists.ts';
import type { ListEdit } from '../states/commands.ts';
import { FencedStore, type Made } from '../states/fenced-store.ts';
import { type StateStore, snapshotToStore } from '../states/state-store.ts';
import { missingIn, type OpenedState, openState, readVersioned, storedState } from '../states/stored-form.ts';
import { decodeMetadata, type Metadata } from '../states/terms.ts';
import { DraftState, forReaders, viewOf } from './draft-state.ts';
import { lostChange } from './lost-changes.ts';

export interface Draft {
  readonly memory: Memory;
  /** Identifies the attempt of the step in which the calling code runs, if any. */
  readonly step: () => object | undefined;
  readonly isRunning: () => boolean;
  /** The changes of the calls before this one, if those are not stored yet. The draft includes them. */
  readonly after?: Commit | undefined;
  readonly lists: ListChanges;
  /** How often code outside of steps has asked for the state. */
  uses: number;
  /** The draft's own state, which is made when it is first used. */
  state?: DraftState;
  /** The code has returned, so further changes would be lost. */
  hasReturned?: boolean;
  isOver?: boolean;
  /** Set if the draft only shows a state to such code, and is never stored. */
  shown?: { readonly to: 'invited' | 'answer'; readonly state: object };
}

export interface Commit {
  /** A snapshot of the state after the call. */
  readonly state: object;
  readonly metadata: string;
  readonly changes: ListChanges;
  /** Whether an upload may have to come first. */
  readonly isLarge: boolean;
  /** Stores a draft together with the command that ends its run, or neither. */
  send(ends: Sent): Promise<Answer>;
}

export const drafts = new AsyncLocalStorage<Draft>();
/** A replay skips a finished step, and would lose its changes. So a step sees a snapshot of the draft. */
const snapshotsForSteps = new WeakMap<object, object>();

export class Memory {
  /** The agent's record, if the agent can sleep. Lists and durable methods need one. */
  readonly record: FencedStore | undefined;
  /** How many reads of lists are under way. */
  reads = 0;
  readonly id: AgentId;
  /** Called when a state with other metadata has been stored. */
  onMetadata: (() => void) | undefined;
  readonly #config: KindConfig;
  readonly #store: StateStore;
  readonly #warn: Warn | undefined;
  /** See `#shown`, which makes it anew after each commit. Only a kind with `initialState` has one. */
  #state: object | undefined;
  #view: object | undefined;
  /** A snapshot of the committed state, once only drafts may change that. */
  #sealed: object | undefined;
  /** A snapshot of the stored form that a sleeping agent without durable methods has saved last, or has woken with. */
  #saved: Value;
  /** The encoded metadata of the stored state. */
  #metadata = '';
  #storedVersion = 1;
  #removed: OpenedState['removed'];
  #listParts: ListParts | undefined;
  /** The changes of lists outside of drafts, and a copy for each save that has not settled. */
  readonly #changes: ListChanges = new Map();
  readonly #saving = new Set<ListChanges>();

  constructor(id: AgentId, config: KindConfig, store: StateStore, warn?: Warn) {
    this.id = id;
    this.#config = config;
    this.#store = store;
    this.#warn = warn;
    const sleeps = config.idleMs !== undefined && kindOfId(id) === config.name;
    this.record = sleeps && store instanceof FencedStore ? store : undefined;
  }

  /** Whether a mistake of the agent's code is an error, and not a warning. */
  get isStrict(): boolean {
    return this.#config.isStrict;
  }

  /** What the kind's `metadata` makes of the stored state. */
  get metadata(): Metadata {
    return decodeMetadata(this.#metadata) as Metadata;
  }

  /** Returns the `state` of the agent's context. Throws `WRONG_VERSION`, and what `migrate` throws. */
  open(stored: Value): Value {
    const { name, initialState, isDefined } = this.#config;
    const { state, removed } = openState(this.#config, stored);
    this.#removed = removed;
    this.#storedVersion = readVersioned(stored).version;
    this.#readMetadata(state);
    if (initialState === undefined) return state;
    this.#state = this.#checked(state);
    if (removed === undefined) {
      const field = missingIn(state, initialState)[0]?.join('.');
      this.#warn?.(
        `A state of '${name}' that an earlier release stored lacks the field '${field}' of initialState, and does not get it. If the field is new, add it with stateVersion and migrate, or switch to defineAgent.`,
      );
    }
    this.#view = viewOf(
      (read) => this.#visible(read),
      () => this.#assertWritable(),
    );
    if (isDefined) this.seal();
    return this.#view as Value;
  }

  /** The agent must wake even if `metadata` fails, because only a method can repair its state. */
  #readMetadata(state: Value): void {
    try {
      if (this.record !== undefined) this.#metadata = this.#metadataOf(state);
    } catch (error) {
      if (!isQuorateError(error, 'INVALID_METADATA')) throw error;
      this.#warn?.(error.message);
    }
  }

  readonly lists: AgentLists = { get: (name) => new ListHandle(this.#partsOfLists(), name) };

  async save(given: Value): Promise<void> {
    this.#assertWritable();
    const state = this.#view !== undefined && given === this.#view ? (this.#visible() as Value) : given;
    const draft = this.#draft;
    if (draft !== undefined) {
      this.#stateOf(draft).fields = this.#checked(state) as Fields;
      return;
    }
    if (this.#view !== undefined) this.#state = this.#checked(state);
    if (this.record === undefined) return this.#store.save(this.#stored(state));
    const stored = this.#snapshot(state);
    this.record.bytesToWrite(stored); // A state that is too large must not replace a save that waits.
    const metadata = this.#metadataOf(state);
    if (this.#view !== undefined) this.#saved = stored;
    const subject = currentSubject();
    if (this.#changes.size === 0)
      return void (await this.record.write(() => ({ ...this.#writeOf(stored, metadata), subject })));
    const changes = copyOfChanges(this.#changes);
    this.#saving.add(changes);
    try {
      await this.#write(stored, metadata, changes, subject);
    } finally {
      this.#saving.delete(changes);
    }
  }

  /** Call it when the factory has returned. What that changes is not lost at sleep, because it runs at each wake. */
  onMade(): void {
    if (this.record !== undefined && this.#sealed === undefined) this.#saved = this.#snapshotIfValid();
  }

  /** Call it when the agent has ended in good order. */
  warnIfUnsaved(): void {
    if (this.#sealed !== undefined || this.record?.isHeld !== true) return;
    const isSame = this.#saved === undefined || this.#saved === this.#snapshotIfValid();
    if (isSame && (this.#listParts?.stored.editsFor(this.#changes) ?? []).length === 0) return;
    this.#warn?.(
      `An agent of '${this.#config.name}' fell asleep with changes of its state or lists that it had not saved, and has lost them. Write await save(state) after each change, or use the actions of defineAgent.`,
    );
  }

  /** Freezes the state, so that only drafts can be changed from now on. */
  seal(): void {
    if (this.#saving.size === 0) this.#changes.clear();
    if (this.#sealed !== undefined) return;
    if (!this.#config.isDefined) {
      // The factory may hold parts of the state, and may have added what a snapshot cannot hold.
      this.#sealed = snapshotOf(freezeAll(this.#state)) as object;
      return;
    }
    const loaded = this.isStrict ? readVersioned(this.record?.snapshot).state : undefined;
    // Sharing parts with the record's snapshot keeps one copy in memory, and makes the first patch quick.
    this.#sealed = loaded ? (snapshotOf(this.#state, loaded, true) as object) : freezeAll(this.#state, this.isStrict);
    this.#state = undefined;
  }

  /** The state that code outside of drafts sees. */
  get #shown(): object {
    this.#state ??= this.#sealed && forReaders(this.#sealed, this.isStrict);
    return this.#state as object;
  }

  /** Stores a state that was migrated, so that older code cannot take over a run of this code. */
  storeVersion(): Promise<void> | undefined {
    const { stateVersion } = this.#config;
    if (this.#storedVersion === stateVersion) return undefined;
    const write = this.#writeOf(this.#stored(this.#sealed), this.#metadata);
    return (this.record as FencedStore)
      .write(() => write)
      .then(() => {
        this.#storedVersion = stateVersion;
      });
  }

  /** The committed state, as it is stored. */
  get stored(): Value {
    return this.#stored(this.#sealed ?? this.#state);
  }

  /** Has a draft show a state that `stored` has returned, under this code or an earlier one. Default: the current one. */
  showOnly(draft: Draft, to: NonNullable<Draft['shown']>['to'], stored?: Value): void {
    const opened = stored === undefined ? undefined : this.#checked(openState(this.#config, stored).state);
    draft.shown = { to, state: freezeAll(opened, this.isStrict) ?? this.#shown };
  }

  /** Returns undefined if the draft has no changes. Throws `UNSUPPORTED_VALUE`, `PAYLOAD_TOO_LARGE` and `INVALID_METADATA`. */
  prepare(draft: Draft): Commit | undefined {
    if (draft.shown !== undefined) return undefined;
    draft.hasReturned = true;
    draft.state?.close();
    const { after } = draft;
    const record = this.record as FencedStore;
    const before = after?.state ?? (this.#sealed as object);
    const state = draft.state?.snapshot() ?? before;
    const changes: ListChanges = this.#listParts === undefined ? new Map() : copyOfChanges(draft.lists);
    const editsNow = (): ListEdit[] => this.#listParts?.stored.editsFor(changes) ?? [];
    const edits = editsNow();
    if (state === before && edits.length === 0 && after === undefined) return undefined;
    const stored = this.#stored(state);
    const bytes = edits.reduce((sum, [, , , items]) => sum + items.length, record.bytesToWrite(stored));
    const metadata = state === before ? (after?.metadata ?? this.#metadata) : this.#metadataOfDraft(draft);
    const send = (ends: Sent): Promise<Answer> => {
      // The calls before this one may have been stored on their own meanwhile.
      const lists = after === undefined ? edits : editsNow();
      const onStored = (): void => {
        draft.isOver = true;
        this.#state = undefined;
        this.#sealed = state;
        this.#changes.clear();
        this.#listParts?.stored.onStored(changes, lists);
      };
      return record.write(() => ({ ...this.#writeOf(stored, metadata, onStored), lists, ends }));
    };
    return { state, metadata, changes, isLarge: bytes > maxValueBytes, send };
  }

  /** A function that rounds a date in place, with `setHours`, needs a copy of the fields that the call has not read. */
  #metadataOfDraft({ state }: Draft): string {
    if (this.#config.metadataSource.edition === 0) return '';
    try {
      return this.#metadataOf(state?.forReaders());
    } catch (error) {
      if (!isQuorateError(error) || !isChangeOfFrozen(error.cause)) throw error;
      return this.#metadataOf(freezeAll(copyPayload(state?.fields)));
    }
  }

  #writeOf(state: Value, metadata: string, onStored?: () => void) {
    const made: Made = [this.#config.metadataSource.edition, metadata];
    const noteStored = (): void => {
      onStored?.();
      if (metadata === this.#metadata) return;
      this.#metadata = metadata;
      this.onMetadata?.();
    };
    return { state, metadata: made, onStored: noteStored };
  }

  #metadataOf(state: unknown): string {
    const { metadataSource } = this.#config;
    return metadataSource.edition === 0 ? '' : metadataSource.of(state, `agent '${this.id}'`);
  }

  /** The edits are made when their turn comes, so that they leave out what earlier saves have stored. */
  #write(state: Value, metadata: string, changes: ListChanges, subject: string | undefined): Promise<Answer> {
    const { stored } = this.#partsOfLists();
    return (this.record as FencedStore).write(() => {
      const lists = stored.editsFor(changes);
      const onStored = (): void => {
        stored.onStored(changes, lists);
        this.#saving.delete(changes);
        for (const later of [...this.#saving, this.#changes]) forgetStored(later, changes);
      };
      return { ...this.#writeOf(state, metadata, onStored), lists, subject };
    });
  }

  get #draft(): Draft | undefined {
    const draft = this.#sealed && drafts.getStore();
    return draft?.memory === this && draft.isOver !== true ? draft : undefined;
  }

  /** Returns the state as the calling code sees it, which is about to get the field `read`. */
  #visible(read?: string | symbol): object {
    const draft = this.#draft;
    if (draft === undefined) return this.#shown;
    if (draft.shown !== undefined) return draft.shown.state;
    const step = draft.step();
    if (step !== undefined) {
      const { state } = draft;
      return state
        ? snapshotsForSteps.getOrInsertComputed(step, () => forReaders(state.snapshot(), this.isStrict))
        : this.#shown;
    }
    draft.uses += 1;
    if (draft.hasReturned && this.isStrict) return draft.state?.forReaders() ?? this.#shown;
    const state = this.#stateOf(draft);
    if (typeof read === 'string') state.thaw(read);
    return state.fields;
  }

  #stateOf(draft: Draft): DraftState {
    const { after, isRunning } = draft;
    draft.state ??= new DraftState(
      this.id,
      after && isRunning() ? after.state : (this.#sealed as object),
      this.isStrict,
    );
    return draft.state;
  }

  #assertWritable(): void {
    if (this.#sealed === undefined) return;
    const draft = drafts.getStore();
    if (draft?.shown !== undefined) throw lostChange(this.id, draft.shown.to);
    if (draft?.memory !== this) throw lostChange(this.id, this.#config.isDefined ? 'query' : 'plain');
    if (draft.step() !== undefined) throw lostChange(this.id, 'step');
    if (!draft.hasReturned) return;
    const error = lostChange(this.id, 'late');
    if (this.isStrict || draft.isOver) throw error;
    this.#warn?.(error.message);
  }

  #stored(state: unknown): Value {
    return storedState(this.#config, state as Value, this.#removed);
  }

  /** Returns a snapshot of the stored form of a state outside of drafts. */
  #snapshot(state: unknown): Value {
    return snapshotToStore(this.id, this.#stored(state), this.#saved ?? this.record?.snapshot);
  }

  #snapshotIfValid(): Value {
    return this.#state && attempt(() => this.#snapshot(this.#state), isQuorateError);
  }

  #checked(state: unknown): object {
    if (isPlainObject(state)) return state;
    const text = `The state of agent '${this.id}' must be a plain object, like the initialState of its kind. Pass one to save(state), or convert a stored one with stateVersion and migrate.`;
    throw new QuorateError('UNSUPPORTED_VALUE', text, { agent: this.id });
  }

  #partsOfLists(): ListParts {
    if (this.record === undefined) {
      const text = `Agent '${this.id}' cannot have lists. Define its kind with idleMs, and reach it with agents.get.`;
      throw new QuorateError('NOT_PERMITTED', text, { agent: this.id });
    }
    this.#listParts ??= {
      stored: new StoredLists(this.record),
      changes: () => this.#draft?.lists ?? this.#changes,
      assertWritable: () => this.#assertWritable(),
      // The failure of a call with a key is remembered.
      mustWait: () => this.#draft !== undefined || isBindingKey(currentCall()?.idempotencyKey),
      during: (read) => {
        this.reads += 1;
        return read.finally(() => this.reads--);
      },
    };
    return this.#listParts;
  }
}
