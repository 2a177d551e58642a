/** The lists that the validators keep for one instance of an agent. The instance is their only writer, so it can cache them. */
import { ignoring } from '../../../base/catching.ts';
import { freezeAll } from '../../../base/collections/frozen.ts';
import { encodeLarge } from '../../../base/encoding/codec.ts';
import { valueBytes } from '../../../base/encoding/value-reference.ts';
import { QuorateError } from '../../../base/errors.ts';
import type { Value } from '../../../base/value.ts';
import { isReleased, parseReply, unwrap } from '../../../protocols/store/store.ts';
import { type ListEdit, segmentsSchema } from '../states/commands.ts';
import { type FencedStore, resentUntil } from '../states/fenced-store.ts';
import type { ListChanges } from './list-changes.ts';

/** Beyond this many encoded bytes, the next read or write empties the cache of an agent. */
const maxCachedBytes = 16 << 20;

export class StoredLists {
  readonly lengths: Map<string, number>;
  /** Rises whenever stored items are replaced. */
  revision = 0;
  readonly #store: FencedStore;
  readonly #cache = new Map<string, Map<number, Value>>();
  #cachedBytes = 0;

  constructor(store: FencedStore) {
    this.#store = store;
    this.lengths = new Map(store.lists);
  }

  lengthOf(name: string): number {
    return this.lengths.get(name) ?? 0;
  }

  /** Throws `PAYLOAD_TOO_LARGE`. */
  editsFor(changes: ListChanges): ListEdit[] {
    return [...changes]
      .filter(([name, { from, items }]) => items.length > 0 || from < this.lengthOf(name))
      .map(([name, { from, items }]) => {
        const subject = `What one save adds to the list '${name}' of agent '${this.#store.id}'`;
        return [name, from, items.length, encodeLarge(subject, items.flat())];
      });
  }

  onStored(changes: ListChanges, edits: readonly ListEdit[]): void {
    for (const [name, from, count, bytes] of edits) {
      if (from < this.lengthOf(name)) this.revision += 1;
      this.lengths.set(name, from + count);
      this.#remember(name, from, changes.get(name)?.items.flat() ?? [], bytes.length);
    }
  }

  /** Resolves with undefined if stored items were replaced meanwhile. */
  async read(name: string, start: number, end: number, needsArchive = false): Promise<Value[] | undefined> {
    const { revision } = this;
    const found: Value[] = [];
    for (let at = start; at < end; at = start + found.length) {
      const cached = this.#cache.get(name);
      if (cached?.has(at)) {
        found.push(cached.get(at));
        continue;
      }
      const page = await this.#fetch(name, at, end, needsArchive).catch(ignoring(isReleased));
      // The page may show a save whose answer is still on its way.
      await this.#store.saving;
      if (page === undefined || revision !== this.revision) return undefined;
      if (page.length === 0) throw this.#lost();
      for (const [first, items, bytes] of page) {
        this.#remember(name, first, items, bytes);
        for (const item of items.slice(Math.max(0, at - first), end - first)) found.push(item);
      }
    }
    return found;
  }

  async #fetch(list: string, start: number, end: number, needsArchive: boolean) {
    const { client } = this.#store.store;
    const { id, token, signal } = this.#store;
    return client.retry(
      async (within) => {
        const answer = await client.query({ kind: 'states.items', id, token, list, start, end }, within);
        if (!answer.ok && answer.code === 'STALE_TOKEN') throw this.#lost();
        const loading = parseReply(segmentsSchema, unwrap(answer)).map(async ([first, count, stored]) => {
          const items = await client.loadValue<Value[]>(stored, within);
          return [first, freezeAll(items.slice(0, count)), valueBytes(stored)] as const;
        });
        return Promise.all(loading);
      },
      { ...resentUntil(signal), needsArchive },
    );
  }

  #remember(name: string, start: number, items: readonly Value[], bytes: number): void {
    if (this.#cachedBytes > maxCachedBytes) {
      this.#cache.clear();
      this.#cachedBytes = 0;
    }
    const cached = this.#cache.get(name) ?? new Map<number, Value>();
    for (const [at, item] of items.entries()) cached.set(start + at, item);
    this.#cache.set(name, cached);
    this.#cachedBytes += bytes;
  }

  #lost(): QuorateError {
    const { id: agent } = this.#store;
    const text = `Agent '${agent}' cannot read its lists here any more: it has moved, or was deleted.`;
    return new QuorateError('GRANT_LOST', text, { agent });
  }
}
