/**
 * The state and the lists of one instance of a durable agent, as its code sees them.
 *
 * Only actions may write. Each execution gets a *draft*, and all other code sees what was last committed. So every
 * replay starts from the same state, and a failure has nothing to take back.
 */

import { AsyncLocalStorage } from 'node:async_hooks';
import { freezeAll, isChangeOfFrozen } from '../../../base/collections/frozen.ts';
import type { Fields } from '../../../base/encoding/extensions.ts';
import { copyPayload } from '../../../base/encoding/payload-copy.ts';
import { snapshotOf } from '../../../base/encoding/snapshot.ts';
import { isQuorateError } from '../../../base/errors.ts';
import type { Warn } from '../../../base/reporting/warn-once.ts';
import type { AgentId, Value } from '../../../base/value.ts';
import { isBindingKey } from '../../../protocols/messaging/durable-calls.ts';
import { currentCall } from '../../../protocols/messaging/invocation.ts';
import { type Answer, maxValueBytes } from '../../../protocols/store/declare.ts';
import type { Sent } from '../../../protocols/store/store.ts';
import type { AgentLists } from '../../api/lists.ts';
import type { MetadataSource } from '../../shared/kinds/metadata.ts';
import { copyOfChanges, type ListChanges } from '../../shared/lists/list-changes.ts';
import { ListHandle, type ListParts } from '../../shared/lists/list-handle.ts';
import { StoredLists } from '../../shared/lists/stored-lists.ts';
import type { ListEdit } from '../../shared/states/commands.ts';
import type { FencedStore, Made } from '../../shared/states/fenced-store.ts';
import { checkedState, viewOf } from '../../shared/states/state-view.ts';
import {
  type OpenedState,
  openState,
  readVersioned,
  type StateShape,
  storedState,
} from '../../shared/states/stored-form.ts';
import { decodeMetadata, type Metadata } from '../../shared/states/terms.ts';
import { DraftState, forReaders } from './draft-state.ts';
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

const noChanges: ListChanges = new Map();

interface MemoryParts {
  readonly kind: StateShape & { readonly metadataSource: MetadataSource };
  readonly record: FencedStore;
  /** Called when a state with other metadata has been stored. */
  readonly onMetadata?: () => void;
  readonly warn?: Warn | undefined;
}

export class Memory {
  readonly id: AgentId;
  readonly record: FencedStore;
  /** The `state` of the agent's contexts. What it shows depends on the code that reads it. */
  readonly state: object = viewOf(
    (read) => this.#visible(read),
    () => this.#assertWritable(),
  );
  readonly lists: AgentLists = { get: (name) => new ListHandle(this.#partsOfLists(), name) };
  /** How many reads of lists are under way. */
  reads = 0;
  readonly #kind: MemoryParts['kind'];
  readonly #onMetadata: MemoryParts['onMetadata'];
  readonly #removed: OpenedState['removed'];
  /** A snapshot of the committed state. */
  #committed: object;
  /** See `#shown`, which makes it anew after each commit. */
  #forReaders: object | undefined;
  /** The encoded metadata of the stored state. */
  #metadata = '';
  #storedVersion: number;
  #listParts: ListParts | undefined;

  /** Throws `WRONG_VERSION`, `UNSUPPORTED_VALUE`, and what `migrate` throws. */
  constructor({ kind, record, onMetadata, warn }: MemoryParts, stored: Value) {
    this.id = record.id;
    this.record = record;
    this.#kind = kind;
    this.#onMetadata = onMetadata;
    const opened = openState(kind, stored);
    const state = checkedState(this.id, opened.state);
    this.#removed = opened.removed;
    this.#storedVersion = readVersioned(stored).version;
    try {
      this.#metadata = this.#metadataOf(state);
    } catch (error) {
      // The agent must wake even if `metadata` fails, because only an action can repair its state.
      if (!isQuorateError(error, 'INVALID_METADATA')) throw error;
      warn?.(error.message);
    }
    const loaded = readVersioned(record.snapshot).state;
    // Sharing parts with the record's snapshot keeps one copy in memory, and makes the first patch quick.
    this.#committed = loaded ? (snapshotOf(state, loaded, true) as object) : freezeAll(state, true);
  }

  /** What the kind's `metadata` makes of the stored state. */
  get metadata(): Metadata {
    return decodeMetadata(this.#metadata) as Metadata;
  }

  /** Replaces the whole state of the running action. */
  replace(state: unknown): void {
    this.#assertWritable();
    this.#stateOf(this.#draft as Draft).fields = checkedState(this.id, state) as Fields;
  }

  /** The state that code outside of drafts sees. */
  get #shown(): object {
    this.#forReaders ??= forReaders(this.#committed);
    return this.#forReaders;
  }

  /** Stores a state that was migrated, so that older code cannot take over a run of this code. */
  storeVersion(): Promise<void> | undefined {
    const { stateVersion } = this.#kind;
    if (this.#storedVersion === stateVersion) return undefined;
    const write = this.#writeOf(this.#stored(this.#committed), this.#metadata);
    return this.record
      .write(() => write)
      .then(() => {
        this.#storedVersion = stateVersion;
      });
  }

  /** The committed state, as it is stored. */
  get stored(): Value {
    return this.#stored(this.#committed);
  }

  /** Has a draft show a state that `stored` has returned, under this code or an earlier one. Default: the current one. */
  showOnly(draft: Draft, to: NonNullable<Draft['shown']>['to'], stored?: Value): void {
    const opened = stored === undefined ? undefined : checkedState(this.id, openState(this.#kind, stored).state);
    draft.shown = { to, state: freezeAll(opened, true) ?? this.#shown };
  }

  /** Returns undefined if the draft has no changes. Throws `UNSUPPORTED_VALUE`, `PAYLOAD_TOO_LARGE` and `INVALID_METADATA`. */
  prepare(draft: Draft): Commit | undefined {
    if (draft.shown !== undefined) return undefined;
    draft.hasReturned = true;
    draft.state?.close();
    const { after } = draft;
    const { record } = this;
    const before = after?.state ?? this.#committed;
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
        this.#forReaders = undefined;
        this.#committed = state;
        this.#listParts?.stored.onStored(changes, lists);
      };
      return record.write(() => ({ ...this.#writeOf(stored, metadata, onStored), lists, ends }));
    };
    return { state, metadata, changes, isLarge: bytes > maxValueBytes, send };
  }

  /** A function that rounds a date in place, with `setHours`, needs a copy of the fields that the call has not read. */
  #metadataOfDraft({ state }: Draft): string {
    if (this.#kind.metadataSource.edition === 0) return '';
    try {
      return this.#metadataOf(state?.forReaders());
    } catch (error) {
      if (!isQuorateError(error) || !isChangeOfFrozen(error.cause)) throw error;
      return this.#metadataOf(freezeAll(copyPayload(state?.fields)));
    }
  }

  #writeOf(state: Value, metadata: string, onStored?: () => void) {
    const made: Made = [this.#kind.metadataSource.edition, metadata];
    const noteStored = (): void => {
      onStored?.();
      if (metadata === this.#metadata) return;
      this.#metadata = metadata;
      this.#onMetadata?.();
    };
    return { state, metadata: made, onStored: noteStored };
  }

  #metadataOf(state: unknown): string {
    const { metadataSource } = this.#kind;
    return metadataSource.edition === 0 ? '' : metadataSource.of(state, `agent '${this.id}'`);
  }

  get #draft(): Draft | undefined {
    const draft = drafts.getStore();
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
      return state ? snapshotsForSteps.getOrInsertComputed(step, () => forReaders(state.snapshot())) : this.#shown;
    }
    draft.uses += 1;
    if (draft.hasReturned) return draft.state?.forReaders() ?? this.#shown;
    const state = this.#stateOf(draft);
    if (typeof read === 'string') state.thaw(read);
    return state.fields;
  }

  #stateOf(draft: Draft): DraftState {
    const { after, isRunning } = draft;
    draft.state ??= new DraftState(this.id, after && isRunning() ? after.state : this.#committed);
    return draft.state;
  }

  #assertWritable(): void {
    const draft = drafts.getStore();
    if (draft?.shown !== undefined) throw lostChange(this.id, draft.shown.to);
    if (draft?.memory !== this) throw lostChange(this.id, 'query');
    if (draft.step() !== undefined) throw lostChange(this.id, 'step');
    if (draft.hasReturned) throw lostChange(this.id, 'late');
  }

  #stored(state: unknown): Value {
    return storedState(this.#kind, state as Value, this.#removed);
  }

  #partsOfLists(): ListParts {
    this.#listParts ??= {
      stored: new StoredLists(this.record),
      changes: () => this.#draft?.lists ?? noChanges,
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
