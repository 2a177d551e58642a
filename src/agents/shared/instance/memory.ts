/**
 * The state and the lists of one instance of an agent, as its code sees them.
 *
 * Once the agent turns out to have durable methods, only they may write. Each execution gets a *draft*, and all other
 * code sees what was last committed. So every replay starts from the same state, and a failure has nothing to take back.
 */

import { AsyncLocalStorage } from 'node:async_hooks';
import { attempt } from '../../../base/catching.ts';
import { freezeAll, freezeOne, partsOf } from '../../../base/collections/frozen.ts';
import { copyPayload } from '../../../base/encoding/payload-copy.ts';
import { isQuorateError, QuorateError } from '../../../base/errors.ts';
import type { Warn } from '../../../base/reporting/warn-once.ts';
import type { AgentId, Value } from '../../../base/value.ts';
import { isPlainObject, kindOfId } from '../../../crdt/registry/record.ts';
import { isBindingKey } from '../../../protocols/messaging/durable-calls.ts';
import { currentCall } from '../../../protocols/messaging/invocation.ts';
import { type Answer, maxValueBytes } from '../../../protocols/store/declare.ts';
import { decodeStored, type Sent } from '../../../protocols/store/store.ts';
import { currentSubject } from '../../../work/streams/current-work.ts';
import type { AgentLists } from '../../api/lists.ts';
import type { KindConfig } from '../kinds/kind-options.ts';
import { copyOfChanges, forgetStored, type ListChanges } from '../lists/list-changes.ts';
import { ListHandle, type ListParts } from '../lists/list-handle.ts';
import { StoredLists } from '../lists/stored-lists.ts';
import type { ListEdit } from '../states/commands.ts';
import { FencedStore, type Made } from '../states/fenced-store.ts';
import { encodeState, type StateStore } from '../states/state-store.ts';
import { missingIn, type OpenedState, openState, readVersioned, storedState } from '../states/stored-form.ts';
import { decodeMetadata, type Metadata } from '../states/terms.ts';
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
  /** The draft's own state, which is copied from the committed one when it is first used. */
  state?: object;
  /** The objects that were copied for `state`. The code may add others, which stay its own. */
  copies?: readonly object[];
  /** The code has returned, so further changes would be lost. */
  hasReturned?: boolean;
  isOver?: boolean;
  /** Set if the draft only shows a state to such code, and is never stored. */
  shownTo?: 'invited' | 'answer';
}

export interface Commit {
  /** The frozen state after the call, and its stored form. */
  readonly state: object;
  readonly bytes: Uint8Array;
  readonly metadata: string;
  readonly changes: ListChanges;
  /** Whether an upload may have to come first. */
  readonly isLarge: boolean;
  /** Stores a draft together with the command that ends its run, or neither. */
  send(ends: Sent): Promise<Answer>;
}

export const drafts = new AsyncLocalStorage<Draft>();
/** A replay skips a finished step, and would lose its changes. So a step sees a frozen copy of the draft. */
const copiesForSteps = new WeakMap<object, object>();

const noBytes = new Uint8Array();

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
  /** The state that code outside of drafts sees. Only a kind with `initialState` has one. */
  #state: object | undefined;
  #view: object | undefined;
  /** The stored form of `#state`, once it is sealed. */
  #sealed: Uint8Array | undefined;
  /** The stored form of what a sleeping agent without durable methods has saved last, or has woken with. */
  #saved: Uint8Array | undefined;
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
      () => this.#visible(),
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
      draft.state = this.#checked(state);
      return;
    }
    if (this.#view !== undefined) this.#state = this.#checked(state);
    if (this.record === undefined) return this.#store.save(this.#stored(state));
    const bytes = this.#encode(state);
    const metadata = this.#metadataOf(state);
    if (this.#view !== undefined) this.#saved = bytes;
    const subject = currentSubject();
    if (this.#changes.size === 0)
      return void (await this.record.write(() => ({ ...this.#writeOf(bytes, metadata), subject })));
    const changes = copyOfChanges(this.#changes);
    this.#saving.add(changes);
    try {
      await this.#write(bytes, metadata, changes, subject);
    } finally {
      this.#saving.delete(changes);
    }
  }

  /** Call it when the factory has returned. What that changes is not lost at sleep, because it runs at each wake. */
  onMade(): void {
    if (this.record !== undefined && this.#sealed === undefined) this.#saved = this.#encodeIfValid();
  }

  /** Call it when the agent has ended in good order. */
  warnIfUnsaved(): void {
    if (this.#sealed !== undefined || this.record?.isHeld !== true) return;
    const isSame = this.#saved === undefined || Buffer.compare(this.#saved, this.#encodeIfValid() ?? noBytes) === 0;
    if (isSame && (this.#listParts?.stored.editsFor(this.#changes) ?? []).length === 0) return;
    this.#warn?.(
      `An agent of '${this.#config.name}' fell asleep with changes of its state or lists that it had not saved, and has lost them. Write await save(state) after each change, or use the actions of defineAgent.`,
    );
  }

  /** Freezes the state, so that only drafts can be changed from now on. */
  seal(): void {
    if (this.#saving.size === 0) this.#changes.clear();
    this.#sealed ??= this.#encode(freezeAll(this.#state, this.isStrict));
  }

  /** Stores a state that was migrated, so that older code cannot take over a run of this code. */
  storeVersion(): Promise<void> | undefined {
    const { stateVersion } = this.#config;
    if (this.#storedVersion === stateVersion) return undefined;
    const write = this.#writeOf(this.#encode(this.#state), this.#metadata);
    return (this.record as FencedStore)
      .write(() => write)
      .then(() => {
        this.#storedVersion = stateVersion;
      });
  }

  /** The committed state, as it is stored. */
  get stored(): Value {
    return this.#stored(this.#state);
  }

  /** Has a draft show a state that `stored` has returned, under this code or an earlier one. Default: the current one. */
  showOnly(draft: Draft, to: NonNullable<Draft['shownTo']>, stored?: Value): void {
    draft.shownTo = to;
    if (stored === undefined) draft.state = this.#state as object;
    else draft.state = freezeAll(this.#checked(openState(this.#config, stored).state), this.isStrict);
  }

  /** Returns undefined if the draft has no changes. Throws `UNSUPPORTED_VALUE`, `PAYLOAD_TOO_LARGE` and `INVALID_METADATA`. */
  prepare(draft: Draft): Commit | undefined {
    if (draft.shownTo !== undefined) return undefined;
    draft.hasReturned = true;
    draft.copies?.forEach(freezeOne);
    const { after } = draft;
    const before = after?.bytes ?? (this.#sealed as Uint8Array);
    const bytes = draft.state === undefined ? before : this.#encode(draft.state);
    const isSame = Buffer.compare(bytes, before) === 0;
    const changes: ListChanges = this.#listParts === undefined ? new Map() : copyOfChanges(draft.lists);
    const editsNow = (): ListEdit[] => this.#listParts?.stored.editsFor(changes) ?? [];
    const edits = editsNow();
    if (isSame && edits.length === 0 && after === undefined) return undefined;
    const metadata = isSame ? (after?.metadata ?? this.#metadata) : this.#metadataOf(draft.state);
    const state = isSame
      ? this.#baseOf(draft)
      : freezeAll(readVersioned(decodeStored(bytes)).state as object, this.isStrict);
    const send = (ends: Sent): Promise<Answer> => {
      // The calls before this one may have been stored on their own meanwhile.
      const lists = after === undefined ? edits : editsNow();
      const onStored = (): void => {
        draft.isOver = true;
        this.#state = state;
        this.#sealed = bytes;
        this.#changes.clear();
        this.#listParts?.stored.onStored(changes, lists);
      };
      return (this.record as FencedStore).write(() => ({ ...this.#writeOf(bytes, metadata, onStored), lists, ends }));
    };
    const isLarge = edits.reduce((sum, [, , , items]) => sum + items.length, bytes.length) > maxValueBytes;
    return { state, bytes, metadata, changes, isLarge, send };
  }

  /** Returns the state from which a draft begins. */
  #baseOf({ after, isRunning }: Draft): object {
    return after !== undefined && isRunning() ? after.state : (this.#state as object);
  }

  #writeOf(state: Uint8Array, metadata: string, onStored?: () => void) {
    const made: Made = [this.#config.metadataSource.edition, metadata];
    const noteStored = (): void => {
      onStored?.();
      if (metadata === this.#metadata) return;
      this.#metadata = metadata;
      this.onMetadata?.();
    };
    return { state: decodeStored<Value>(state), metadata: made, onStored: noteStored };
  }

  #metadataOf(state: unknown): string {
    const { metadataSource } = this.#config;
    return metadataSource.edition === 0 ? '' : metadataSource.of(state, `agent '${this.id}'`);
  }

  /** The edits are made when their turn comes, so that they leave out what earlier saves have stored. */
  #write(state: Uint8Array, metadata: string, changes: ListChanges, subject: string | undefined): Promise<Answer> {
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

  #visible(): object {
    const draft = this.#draft;
    if (draft === undefined) return this.#state as object;
    const step = draft.step();
    if (step === undefined) {
      draft.uses += 1;
      return draft.state ?? this.#copyFor(draft);
    }
    if (draft.state === undefined) return this.#state as object;
    if (!copiesForSteps.has(step))
      copiesForSteps.set(step, freezeAll(copyPayload(draft.state) as object, this.isStrict));
    return copiesForSteps.get(step) as object;
  }

  #copyFor(draft: Draft): object {
    if (draft.hasReturned && this.isStrict) return this.#state as object;
    draft.state = copyPayload(this.#baseOf(draft)) as object;
    if (this.isStrict) draft.copies = partsOf(draft.state);
    return draft.state;
  }

  #assertWritable(): void {
    if (this.#sealed === undefined) return;
    const draft = drafts.getStore();
    if (draft?.shownTo !== undefined) throw lostChange(this.id, draft.shownTo);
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

  #encode(state: unknown): Uint8Array {
    return encodeState(this.id, this.#stored(state));
  }

  #encodeIfValid(): Uint8Array | undefined {
    return this.#state && attempt(() => this.#encode(this.#state), isQuorateError);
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

/**
 * Returns an object that has the fields of whatever `current` returns. A factory captures `state` once, while the
 * object behind it changes with each commit and differs in a draft.
 */
function viewOf(current: () => object, assertWritable: () => void): object {
  const writable = (): object => {
    assertWritable();
    return current();
  };
  // `console.log` looks past the traps of a proxy.
  const target = { [Symbol.for('nodejs.util.inspect.custom')]: current };
  return new Proxy(target, {
    get: (_, name) => Reflect.get(current(), name),
    has: (_, name) => Reflect.has(current(), name),
    ownKeys: () => Reflect.ownKeys(current()),
    getOwnPropertyDescriptor(_, name) {
      const found = Reflect.getOwnPropertyDescriptor(current(), name);
      return found && { ...found, configurable: true };
    },
    set: (_, name, value) => Reflect.set(writable(), name, value),
    defineProperty: (_, name, descriptor) => Reflect.defineProperty(writable(), name, descriptor),
    deleteProperty: (_, name) => Reflect.deleteProperty(writable(), name),
    preventExtensions: () => false,
  });
}
