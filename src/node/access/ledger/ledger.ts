/** The public signing keys and the revocations of one home, as its validators store them in an ordered map. */

import * as v from 'valibot';
import { ignoring } from '../../../base/catching.ts';
import type { StrongMap } from '../../../protocols/coordination/primitives/atoms/atoms.ts';
import {
  accessMap,
  type MapPage,
  maxPageEntries,
  pageSchema,
} from '../../../protocols/coordination/primitives/atoms/map-reducer.ts';
import { integer } from '../../../protocols/store/declare.ts';
import type { ReadOptions } from '../../../protocols/store/options.ts';
import { type CommandClient, parseReply, type Sent, unwrap } from '../../../protocols/store/store.ts';
import type { Home } from '../../../work/homes/homes.ts';
import type { Reading } from './cache.ts';
import { type Entry, entryIn, isSameEntry, keyPrefix, retires } from './entries.ts';

/** The id of the validators' index of changes, and a version. */
export const positionSchema = v.tuple([v.number(), integer]);
export type Position = v.InferOutput<typeof positionSchema>;

const changedSchema = v.object({ keys: v.array(v.string()), next: v.optional(integer) });

export class Ledger {
  readonly map: StrongMap<unknown>;
  protected readonly client: CommandClient;
  protected readonly prefix: string;

  /** `prefix` sets this ledger's keys apart from the others in the map. `read` and `update` do not use `client`. */
  constructor({ coordination, store }: Home, prefix = '', client = store.client) {
    this.map = coordination.map(accessMap);
    this.client = client;
    this.prefix = prefix;
  }

  async read(key: string): Promise<Entry | undefined> {
    return entryIn((await this.map.get(this.prefix + key))?.value);
  }

  /** Reads up to `keysPerQuery` keys. The result has their order. */
  async readMany(keys: readonly string[], options?: ReadOptions): Promise<Reading[]> {
    const stored = keys.map((key) => this.prefix + key);
    return this.#readingsIn(await this.ask({ kind: 'ledger.get', keys: stored }, pageSchema, options), stored);
  }

  async *pages(prefix: string, options?: ReadOptions): AsyncGenerator<Reading[], void> {
    const query = { kind: 'map.page', name: accessMap, prefix: this.prefix + prefix, limit: maxPageEntries };
    for await (const page of this.client.pages(query, pageSchema, ({ next }) => next, options))
      yield this.#readingsIn(page);
  }

  async list(prefix: string): Promise<Entry[]> {
    return [...(await this.entries(prefix)).values()].filter((entry) => entry !== undefined);
  }

  async entries(prefix: string): Promise<Map<string, Entry | undefined>> {
    return new Map((await Array.fromAsync(this.pages(prefix))).flat().map(({ key, entry }) => [key, entry]));
  }

  /** Returns a position for `changedAfter`. It costs a command. */
  async position(): Promise<Position> {
    return parseReply(positionSchema, unwrap(await this.client.repeat({ kind: 'ledger.index' })));
  }

  /** Yields pages of the keys that were written after a position, and still exist. */
  async *changedAfter([, after]: Position): AsyncGenerator<string[], void> {
    const { client, prefix } = this;
    for await (const { keys } of client.pages({ kind: 'ledger.changed', after }, changedSchema, ({ next }) => next))
      yield keys.filter((key) => key.startsWith(prefix)).map((key) => key.slice(prefix.length));
  }

  /** Retires the signing keys, and then records the rotation under `name`. So one that was cut short is made again. */
  async rotate(name: string, rotation: Entry): Promise<void> {
    const retired = (entry: Entry | undefined): Entry | undefined => {
      if (entry === undefined || !retires(rotation, entry)) return undefined;
      const until = Math.min(entry.until, rotation.keysUntil ?? 0);
      return entry.isRetired && until === entry.until ? undefined : { ...entry, isRetired: true, until };
    };
    for await (const page of this.pages(keyPrefix))
      await Promise.all(page.filter(({ entry }) => retired(entry)).map(({ key }) => this.update(key, retired)));
    await this.update(name, () => rotation);
  }

  /** Changes an entry atomically, unless `change` returns undefined. Resolves with whether it did. */
  async update(key: string, change: (entry: Entry | undefined) => Entry | undefined): Promise<boolean> {
    for (let isStored = false; !isStored;) {
      const seen = await this.map.get(this.prefix + key);
      const entry = change(entryIn(seen?.value));
      if (entry === undefined) return false;
      isStored = (await this.map.compareAndSet(this.prefix + key, seen?.version ?? 0, entry)).ok;
    }
    await this.afterWrite?.();
    return true;
  }

  /** Makes an entry equal to that of `source`. The source is read second, so an older entry never replaces a newer one. */
  async copyFrom(source: Ledger, key: string): Promise<void> {
    const stored = this.prefix + key;
    for (let hasChanged = false; ; hasChanged = true) {
      const seen = await this.map.get(stored);
      const entry = await source.read(key);
      if (isSameEntry(entry, entryIn(seen?.value))) return hasChanged ? this.afterWrite?.() : undefined;
      const ifVersion = seen?.version ?? 0;
      if (entry === undefined) await this.map.delete(stored, { ifVersion }).catch(ignoring('CONFLICT'));
      else await this.map.compareAndSet(stored, ifVersion, entry);
    }
  }

  protected afterWrite?(): Promise<void>;

  protected async ask<S extends v.GenericSchema>(
    query: Sent,
    schema: S,
    options?: ReadOptions,
  ): Promise<v.InferOutput<S>> {
    return parseReply(schema, unwrap(await this.client.query(query, options)));
  }

  #readingsIn({ last, entries }: MapPage, asked = entries.map(([key]) => key)): Promise<Reading[]> {
    const values = new Map(entries.map(([key, value]) => [key, value]));
    const readingOf = async (stored: string): Promise<Reading> => {
      const value = values.get(stored);
      const entry = value && entryIn(await this.client.loadValue(value));
      return { key: stored.slice(this.prefix.length), entry, version: last };
    };
    return Promise.all(asked.map(readingOf));
  }
}
