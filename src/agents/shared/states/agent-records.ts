/**
 * The records of agents in one home, as a node sees them. A node takes a record, saves under its token, and releases it.
 * All records of a node are held under one lease. All methods reject as commands do.
 */

import * as v from 'valibot';
import { ignoring } from '../../../base/catching.ts';
import { encodeLarge } from '../../../base/encoding/codec.ts';
import { isQuorateError, QuorateError, stopped } from '../../../base/errors.ts';
import type { NodeId } from '../../../base/identity/node-id.ts';
import { stampToMs } from '../../../base/runtime/hlc.ts';
import { untilAborted } from '../../../base/runtime/waiting.ts';
import type { AgentId, Value } from '../../../base/value.ts';
import type { Answer } from '../../../protocols/store/declare.ts';
import type { OrderingOptions } from '../../../protocols/store/options.ts';
import { decodeStored, isReleased, parseReply, type Sent, type Store, unwrap } from '../../../protocols/store/store.ts';
import type { AgentDetails, SavedAgent } from '../../api/agents.ts';
import {
  type CommandOf,
  clearedSchema,
  type Listing,
  listsSchema,
  maxRecordInputBytes,
  type OrderedSave,
  orphansSchema,
  pageSchema,
  recordSchema,
  recordsSchema,
  savesSchema,
  sizeOf,
  takenSchema,
} from './commands.ts';
import { FencedStore, listingOf, type Made, RecordHolder } from './fenced-store.ts';
import { type LoadedState, loadState, querySaves } from './reading.ts';
import { readVersioned } from './stored-form.ts';
import { inRank, isFenced, versionOf } from './version-vector.ts';

export interface TakeOptions extends OrderingOptions {
  /** The agent's input, which is kept if the take creates the record. Default: none. */
  readonly input?: Value;
  /** Creates no record. Default false. */
  readonly onlyIfExists?: boolean | undefined;
  /** Takes the record only if its agent is an orphan, and is `absent` otherwise. Default false. */
  readonly onlyIfOrphan?: boolean | undefined;
  /** Combines states that conflict, which an eventual run can have left. Default: the winner is used. */
  readonly merge?: ((winner: Value, loser: Value) => Value) | undefined;
  /** With this limit, a crash counts against a suspect only after `noteTrial`, if the group has that feature. */
  readonly maxCrashes?: number | undefined;
  /** The metadata by which the agent is found, if this creates the record. Default: none. */
  readonly metadata?: Made | undefined;
  /** The kind has `onDelete`. Default false. */
  readonly hasOnDelete?: boolean;
  /** Default: the command is submitted as it is. */
  readonly send?: SendTake | undefined;
}

/** Makes one attempt to send the command that takes a record. */
export type SendTake = (take: Sent, record: FencedStore, options: OrderingOptions) => Promise<Answer>;

export type TakeResult =
  | { readonly outcome: 'taken'; readonly record: FencedStore }
  /** `node` is this node if it holds the record already, or is taking it. */
  | { readonly outcome: 'held'; readonly node: NodeId }
  | { readonly outcome: 'absent' };

export interface RecordInfo {
  readonly id: AgentId;
  readonly kind: string;
  /** The node that holds the record, if any. */
  readonly node: NodeId | undefined;
  /** The size of the agent's state. */
  readonly bytes: number;
  /** The date of the last save, if any. Milliseconds since 1970. */
  readonly savedAt: number | undefined;
}

export type RecordContent = Pick<AgentDetails, 'lists' | 'state' | 'stateVersion'>;

/** An agent whose holder was lost. It stays one until it is taken or deleted. */
interface Orphan {
  readonly id: AgentId;
  readonly crashes: number;
}

export interface RecordListOptions extends OrderingOptions {
  /** A prefix of the whole id, such as `chat/`. */
  readonly prefix?: string | undefined;
  /** Starts behind this id. */
  readonly after?: AgentId | undefined;
}

type Wanted = Pick<CommandOf<'take'>, 'id' | 'of' | 'mode' | 'input' | 'token' | 'maxLosses' | 'onDelete'> & {
  readonly listing?: Listing;
};

/** What a take has found, before any state is loaded. */
export type HoldResult =
  | Exclude<TakeResult, { outcome: 'taken' }>
  | {
      readonly outcome: 'taken';
      readonly record: FencedStore;
      readonly saves: readonly OrderedSave[];
      readonly input: Uint8Array | undefined;
    };

export class AgentRecords {
  readonly #store: Store;
  #holder: RecordHolder | undefined;
  #turns = 0;
  #attempts = 0;
  #hasStopped = false;

  constructor(store: Store) {
    this.#store = store;
  }

  /**
   * Takes a record in one commit. Rejects with `ALREADY_REGISTERED` if the id has another kind, and with
   * `LIMIT_EXCEEDED`. If it rejects, what it may have taken becomes an orphan.
   */
  async take(id: AgentId, kind: string, options: TakeOptions = {}): Promise<TakeResult> {
    const { onlyIfExists, onlyIfOrphan, maxCrashes, metadata, signal, timeoutMs } = options;
    const wait = { signal, timeoutMs };
    const mode = onlyIfOrphan === true ? 'orphan' : onlyIfExists === true ? 'existing' : 'create';
    const onDelete = options.hasOnDelete && ({ onDelete: true } as const);
    const wanted = { id, of: kind, mode, input: encodeInput(id, options.input), ...onDelete } as const;
    const listing = metadata && listingOf(this.#store, metadata);
    const extras = { ...(maxCrashes !== undefined && { maxLosses: maxCrashes }), ...(listing && { listing }) };
    const result = await this.hold({ ...wanted, ...extras }, wait, options.send).catch(async (error: unknown) => {
      if (mode !== 'create' || !isQuorateError(error, 'LIMIT_EXCEEDED')) throw error;
      // At the quota, agents that exist still wake.
      const existing = await this.hold({ ...wanted, mode: 'existing' }, wait);
      if (existing.outcome === 'absent') throw error;
      return existing;
    });
    if (result.outcome !== 'taken') return result;
    const { record, saves, input } = result;
    record.deletedAt = saves.find(({ state }) => state === undefined)?.savedAt ?? 0;
    try {
      const { state, weight } = await this.#load(id, saves, options);
      const only = saves.length === 1 ? saves.find(isFenced) : undefined;
      const save = only && { savedAt: only.savedAt, size: sizeOf(only), overhead: weight };
      record.startWith(input && decodeStored(input), state, save);
    } catch (error) {
      void record.release({ isUnfinished: true });
      // The agent was deleted while its state was loaded.
      if (isReleased(error)) return this.take(id, kind, options);
      throw error;
    }
    return { outcome: 'taken', record };
  }

  /** Like `take`, but leaves the saves to the caller. */
  hold(wanted: Wanted, options: OrderingOptions, send = submitTake): Promise<HoldResult> {
    let record: FencedStore | undefined;
    const takeOnce = async (within: OrderingOptions): Promise<HoldResult> => {
      for (let other = this.#heldHere(wanted.id); other !== undefined && other !== record;) {
        if (other.releasing === undefined) return { outcome: 'held', node: this.#store.self };
        await untilAborted(other.releasing, within.signal);
        other = this.#heldHere(wanted.id);
      }
      const holder = this.#open();
      if (record?.isHeld !== true)
        record = new FencedStore(this.#store, holder, {
          id: wanted.id,
          kind: wanted.of,
          attempt: ++this.#attempts,
          isSupervised: wanted.mode === 'supervised',
        });
      const { attempt, isDoubtful } = record;
      record.isDoubtful = true;
      // A spec names a state by the hash of its bytes, so a supervised run waits for the fold.
      const readsPatches = !record.isSupervised;
      const command = {
        kind: 'states.take',
        turn: holder.turn,
        attempt,
        ...wanted,
        ...(readsPatches && { readsPatches }),
      };
      const answer = await send(command, record, within).catch((error: unknown) => {
        if (record !== undefined && isUnsent(error)) record.isDoubtful = isDoubtful;
        throw error;
      });
      record.isDoubtful = isDoubtful;
      return resultOf(answer, record, holder);
    };
    const giveUp = (): void => {
      if (record?.isDoubtful === true) void record.release({ isUnfinished: true });
      else record?.drop();
    };
    return this.#store.client.retry(takeOnce, options).then(
      (result) => {
        if (result.outcome !== 'taken') giveUp();
        return result;
      },
      (error: unknown) => {
        giveUp();
        throw error;
      },
    );
  }

  async get(id: AgentId, options?: OrderingOptions): Promise<RecordInfo | undefined> {
    const answer = await this.#store.client.query({ kind: 'states.record', id }, options);
    const record = parseReply(v.optional(recordSchema), unwrap(answer));
    return record && infoOf(record);
  }

  async contentOf(id: AgentId, withState: boolean, options?: OrderingOptions): Promise<RecordContent> {
    const { client } = this.#store;
    const answer = await client.query({ kind: 'states.lists', id }, options);
    const lists = Object.fromEntries(parseReply(listsSchema, unwrap(answer)));
    while (withState) {
      const saves = parseReply(savesSchema, await querySaves(client, { kind: 'states.get', id }, options));
      const found = await this.#load(id, saves, { ...options }).then(
        ({ state }) => readVersioned(state),
        ignoring(isReleased),
      );
      if (found !== undefined) return { lists, state: found.state, stateVersion: found.version };
    }
    return { lists, state: undefined, stateVersion: undefined };
  }

  /** Reads a stored state without taking it. `version` changes with each save. `load` may find the state released. */
  async peek(
    id: AgentId,
    kind: string,
    { merge, signal }: TakeOptions,
  ): Promise<{ readonly version: string; load(): Promise<Value> }> {
    const answer = await querySaves(this.#store.client, { kind: 'states.get', id }, { signal });
    const saves = parseReply(savesSchema, answer).filter((save) => save.kind === kind);
    return {
      version: versionOf(saves),
      load: async () => (await this.#load(id, saves, { merge, signal })).state,
    };
  }

  /** Yields the records of a kind in the order of their ids. It reads all ids with the prefix, in pages. */
  async *list(
    kind: string,
    { prefix = '', after, ...options }: RecordListOptions = {},
  ): AsyncGenerator<RecordInfo, void> {
    const query = { kind: 'states.records', of: kind, prefix, after };
    for await (const { records } of this.#store.client.pages(query, recordsSchema, ({ next }) => next, options)) {
      yield* records.map(infoOf);
    }
  }

  /** Yields the stored states in the order of their ids, also those without a record. */
  async *saved(prefix: string, options?: OrderingOptions): AsyncGenerator<SavedAgent, void> {
    const query = { kind: 'states.page', prefix };
    for await (const { saves } of this.#store.client.pages(query, pageSchema, ({ next }) => next, options)) {
      for (const [id, kind, bytes] of saves) yield { id, kind, bytes };
    }
  }

  async count(kind: string, options?: OrderingOptions): Promise<number> {
    return parseReply(v.number(), unwrap(await this.#store.client.query({ kind: 'states.count', of: kind }, options)));
  }

  async *orphans(kind: string, options?: OrderingOptions): AsyncGenerator<Orphan, void> {
    const query = { kind: 'states.orphans', of: kind };
    for await (const { orphans } of this.#store.client.pages(query, orphansSchema, ({ next }) => next, options)) {
      for (const [id, crashes] of orphans) yield { id, crashes };
    }
  }

  /** Deletes a record even if it is held. The command is sent once, because a copy could delete the next agent. */
  async delete(id: AgentId, options?: OrderingOptions): Promise<boolean> {
    const before = this.#heldHere(id);
    const isTaken = (before?.token ?? 0) > 0;
    const answer = await this.#store.client.submit({ kind: 'states.delete', id }, options);
    const existed = parseReply(v.boolean(), unwrap(answer));
    if (isTaken) before?.lose('withdrawn');
    return existed;
  }

  /** Keeps a record although its agent stores nothing. */
  async keep(id: AgentId, kind: string, options: OrderingOptions): Promise<void> {
    const command = { kind: 'states.keep', id, of: kind };
    unwrap(await this.#store.client.repeat(command, options));
  }

  async deleteAll(kind: string, { prefix = '', ...options }: Omit<RecordListOptions, 'after'> = {}): Promise<number> {
    let all = 0;
    let after: string | undefined;
    do {
      const answer = await this.#store.client.submit({ kind: 'states.clear', of: kind, prefix, after }, options);
      const { deleted, next }: v.InferOutput<typeof clearedSchema> = parseReply(clearedSchema, unwrap(answer));
      all += deleted;
      after = next;
    } while (after !== undefined);
    return all;
  }

  /** Releases all records with one command, and takes no more. They do not become orphans. Never rejects. */
  async stop(): Promise<void> {
    this.#hasStopped = true;
    const records = [...(this.#holder?.members.values() ?? [])] as FencedStore[];
    await Promise.all(records.map(({ saving }) => saving));
    await this.#holder?.close('stopped');
  }

  #heldHere(id: AgentId): FencedStore | undefined {
    return this.#holder?.isOver === false ? (this.#holder.members.get(id) as FencedStore | undefined) : undefined;
  }

  #open(): RecordHolder {
    if (this.#hasStopped) throw stopped();
    if (this.#holder?.isOver !== false)
      this.#holder = new RecordHolder(this.#store, [this.#store.epoch, ++this.#turns]);
    return this.#holder;
  }

  /** Returns the state of the winning save, merged with the others. */
  async #load(id: AgentId, saves: readonly OrderedSave[], { merge, signal }: TakeOptions): Promise<LoadedState> {
    const { client, onError } = this.#store;
    const [winner, ...losers] = inRank(saves);
    if (winner?.state === undefined) return { state: undefined, weight: 0 };
    let { state, weight } = await loadState(client, id, winner, { signal });
    for (const loser of losers) {
      if (merge === undefined || loser.state === undefined) continue;
      const { state: other } = await loadState(client, id, loser, { signal });
      try {
        state = merge(decodeStored(encodeLarge('A merged state', state)), other);
      } catch (error) {
        onError(error, `merge of the kind '${winner.kind}'`);
      }
    }
    return { state, weight };
  }
}

const submitTake: SendTake = (take, { store }, options) => store.client.submit(take, options);

export const isUnsent = (error: unknown): boolean =>
  error instanceof QuorateError && ['NO_QUORUM', 'NO_VALIDATORS', 'REJECTED', 'WRONG_VERSION'].includes(error.code);

function resultOf(answer: Answer, record: FencedStore, holder: RecordHolder): HoldResult {
  const { id, kind } = record;
  if (!answer.ok && answer.code === 'CONFLICT') return { outcome: 'held', node: answer.data['node'] as NodeId };
  if (!answer.ok && answer.code === 'NOT_FOUND') return { outcome: 'absent' };
  const taken = answer.ok ? parseReply(takenSchema, answer.value) : undefined;
  if (taken !== undefined) holder.confirm(taken.session);
  if (!record.isHeld) {
    const text = `This node's lease ended while it took the record of agent '${id}'. Try again.`;
    throw new QuorateError('UNKNOWN_OUTCOME', text, { id });
  }
  unwrap(answer, {
    ALREADY_REGISTERED: (data) =>
      `Agent '${id}' cannot be started as '${kind}': the id has a state of the kind '${String(data['kind'])}'. Delete that, or choose another id.`,
    IDENTITY_IN_USE: () => 'A newer process runs agents with this node key. Give each process its own key.',
  });
  const { token, losses, saves, input, lists, hasExpired } = taken as NonNullable<typeof taken>;
  Object.assign(record, { token, crashes: losses, lists, hasExpired }).replace(
    saves,
    Math.max(0, ...saves.map(sizeOf)),
  );
  return { outcome: 'taken', record, saves, input };
}

export function encodeInput(id: AgentId, input: Value): Uint8Array | undefined {
  if (input === undefined) return undefined;
  const bytes = encodeLarge(`The input of agent '${id}'`, input);
  if (bytes.length <= maxRecordInputBytes) return bytes;
  const text = `The input of agent '${id}' takes ${bytes.length} bytes, and ${maxRecordInputBytes} is the limit. Store it elsewhere and pass a key.`;
  throw new QuorateError('PAYLOAD_TOO_LARGE', text, { id, bytes: bytes.length, limit: maxRecordInputBytes });
}

function infoOf([id, kind, bytes, stamp, node]: v.InferOutput<typeof recordSchema>): RecordInfo {
  return { id, kind, node, bytes, savedAt: stamp === 0 ? undefined : stampToMs(stamp) };
}
