/**
 * The state and the lists of one instance of an agent, as its code sees them.
 *
 * Once the agent turns out to have durable methods, only they may write. Each execution gets a *draft*, and all other
 * code sees what was last committed. So every replay starts from the same state, and a failure has nothing to take back.
 */

import { AsyncLocalStorage } from 'node:async_hooks';
import { freezeAll } from '../base/collections/frozen.ts';
import { copyPayload } from '../base/encoding/payload-copy.ts';
import { QuorateError } from '../base/errors.ts';
import type { AgentId, Value } from '../base/value.ts';
import { isPlainObject } from '../crdt/registry/record.ts';
import { isBindingKey } from '../protocols/messaging/durable-calls.ts';
import { currentCall } from '../protocols/messaging/invocation.ts';
import type { Answer } from '../protocols/store/declare.ts';
import { type CommandClient, decodeStored, type Sent } from '../protocols/store/store.ts';
import type { KindConfig } from './kind-options.ts';
import { copyOfChanges, forgetStored, type ListChanges } from './lists/list-changes.ts';
import { ListHandle, type ListParts } from './lists/list-handle.ts';
import type { AgentLists } from './lists/lists.ts';
import { StoredLists } from './lists/stored-lists.ts';
import { kindOfId } from './sleep/kinds.ts';
import { FencedStore } from './states/fenced-store.ts';
import { encodeState, type StateStore } from './states/state-store.ts';
import { migrated, readVersioned, withVersion } from './states/versions.ts';

export interface Draft {
  readonly memory: Memory;
  /** Identifies the attempt of the step in which the calling code runs, if any. */
  readonly step: () => object | undefined;
  readonly isRunning: () => boolean;
  readonly lists: ListChanges;
  /** How often code outside of steps has asked for the state. */
  uses: number;
  /** The draft's own state, which is copied from the committed one when it is first used. */
  state?: object;
  isOver?: boolean;
}

/** Stores a draft together with the command that ends its run, or neither. */
export type Commit = (ends: Sent) => Promise<Answer>;

export const drafts = new AsyncLocalStorage<Draft>();
/** A replay skips a finished step, and would lose its changes. So a step sees a frozen copy of the draft. */
const copiesForSteps = new WeakMap<object, object>();

export class Memory {
  /** The agent's record, if the agent can sleep. Lists and durable methods need one. */
  readonly record: FencedStore | undefined;
  /** How many reads of lists are under way. */
  reads = 0;
  readonly #id: AgentId;
  readonly #config: KindConfig;
  readonly #store: StateStore;
  readonly #client: CommandClient;
  /** The state that code outside of drafts sees. Only a kind with `initialState` has one. */
  #state: object | undefined;
  #view: object | undefined;
  /** The stored form of `#state`, once it is sealed. */
  #sealed: Uint8Array | undefined;
  #storedVersion = 1;
  #listParts: ListParts | undefined;
  /** The changes of lists outside of drafts, and a copy for each save that has not settled. */
  readonly #changes: ListChanges = new Map();
  readonly #saving = new Set<ListChanges>();

  constructor(id: AgentId, config: KindConfig, store: StateStore, client: CommandClient) {
    this.#id = id;
    this.#config = config;
    this.#store = store;
    this.#client = client;
    const sleeps = config.idleMs !== undefined && kindOfId(id) === config.name;
    this.record = sleeps && store instanceof FencedStore ? store : undefined;
  }

  /** Returns the `state` of the agent's context. Throws `WRONG_VERSION`, and what `migrate` throws. */
  open(stored: Value): Value {
    const { initialState } = this.#config;
    const state = migrated(this.#config, stored);
    this.#storedVersion = readVersioned(stored).version;
    if (initialState === undefined) return state;
    this.#state = this.#checked(copyPayload(state ?? initialState));
    this.#view = viewOf(
      () => this.#visible(),
      () => this.#assertWritable(),
    );
    if (this.#config.isStrict) this.seal();
    return this.#view as Value;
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
    const stored = withVersion(this.#config.stateVersion, state);
    if (this.#changes.size === 0) return this.#store.save(stored);
    const changes = copyOfChanges(this.#changes);
    this.#saving.add(changes);
    try {
      await this.#write(encodeState(this.#id, stored), changes);
    } finally {
      this.#saving.delete(changes);
    }
  }

  /** Freezes the state, so that only drafts can be changed from now on. */
  seal(): void {
    if (this.#saving.size === 0) this.#changes.clear();
    this.#sealed ??= this.#encode(freezeAll(this.#state));
  }

  /** Stores a state that was migrated, so that older code cannot take over a run of this code. */
  storeVersion(): Promise<void> | undefined {
    const { stateVersion } = this.#config;
    if (this.#storedVersion === stateVersion) return undefined;
    return this.#store.save(withVersion(stateVersion, this.#state as Value)).then(() => {
      this.#storedVersion = stateVersion;
    });
  }

  /** Returns undefined if the draft has no changes. Throws `UNSUPPORTED_VALUE` and `PAYLOAD_TOO_LARGE`. */
  prepare(draft: Draft): Commit | undefined {
    const before = this.#sealed as Uint8Array;
    const state = draft.state === undefined ? before : this.#encode(draft.state);
    const isSame = Buffer.compare(state, before) === 0;
    const changes = copyOfChanges(draft.lists);
    const lists = this.#listParts?.stored.editsFor(changes) ?? [];
    if (isSame && lists.length === 0) return undefined;
    const onStored = (): void => {
      draft.isOver = true;
      this.#sealed = state;
      this.#changes.clear();
      this.#listParts?.stored.onStored(changes, lists);
      if (!isSame) this.#state = freezeAll(readVersioned(decodeStored(state)).state as object);
    };
    return (ends) => (this.record as FencedStore).write(() => ({ state, lists, ends, onStored }));
  }

  /** The edits are made when their turn comes, so that they leave out what earlier saves have stored. */
  #write(state: Uint8Array, changes: ListChanges): Promise<Answer> {
    const { stored } = this.#partsOfLists();
    return (this.record as FencedStore).write(() => {
      const lists = stored.editsFor(changes);
      const onStored = (): void => {
        stored.onStored(changes, lists);
        this.#saving.delete(changes);
        for (const later of [...this.#saving, this.#changes]) forgetStored(later, changes);
      };
      return { state, lists, onStored };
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
      draft.state ??= copyPayload(this.#state) as object;
      return draft.state;
    }
    if (draft.state === undefined) return this.#state as object;
    if (!copiesForSteps.has(step)) copiesForSteps.set(step, freezeAll(copyPayload(draft.state) as object));
    return copiesForSteps.get(step) as object;
  }

  #assertWritable(): void {
    const draft = this.#draft;
    if (this.#sealed === undefined || (draft !== undefined && draft.step() === undefined)) return;
    const text =
      draft === undefined
        ? `Agent '${this.#id}' has durable methods, so only those can change its state and lists. Wrap this method in durable().`
        : `A step cannot change the state or lists of agent '${this.#id}', because a replay skips it. Return its result, and make the change after the step.`;
    throw new QuorateError('NOT_PERMITTED', text, { agent: this.#id, ...(draft && { reason: 'called-in-step' }) });
  }

  #encode(state: object | undefined): Uint8Array {
    return encodeState(this.#id, withVersion(this.#config.stateVersion, state as Value));
  }

  #checked(state: unknown): object {
    if (isPlainObject(state)) return state;
    const text = `The state of agent '${this.#id}' must be a plain object, like the initialState of its kind. Pass one to save(state), or convert a stored one with stateVersion and migrate.`;
    throw new QuorateError('UNSUPPORTED_VALUE', text, { agent: this.#id });
  }

  #partsOfLists(): ListParts {
    if (this.record === undefined) {
      const text = `Agent '${this.#id}' cannot have lists. Define its kind with idleMs, and reach it with agents.get.`;
      throw new QuorateError('NOT_PERMITTED', text, { agent: this.#id });
    }
    this.#listParts ??= {
      stored: new StoredLists(this.#client, this.record),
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
