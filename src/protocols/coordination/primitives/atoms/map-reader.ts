/** Reads entries with their values. A large value may be replaced while it is loaded; its entry is then read again. */
import { referenceIn } from '../../../../base/encoding/value-reference.ts';
import { QuorateError } from '../../../../base/errors.ts';
import type { ReadOptions } from '../../../store/options.ts';
import type { CommandClient } from '../../../store/store.ts';
import { isReleased, parseReply } from '../../../store/store.ts';
import type { MapEntry } from './atoms.ts';
import { type MapPage, storedSchema } from './map-reducer.ts';
import { accepted } from './refusals.ts';

const maxLoads = 10;

type Stored = readonly [bytes: Uint8Array, version: number];
type Loaded<V> = Omit<MapEntry<V>, 'key'> | undefined;

export class MapReader<V> {
  readonly #client: CommandClient;
  readonly #name: string;

  constructor(client: CommandClient, name: string) {
    this.#client = client;
    this.#name = name;
  }

  async get(key: string, options: ReadOptions | undefined): Promise<Loaded<V>> {
    return this.loaded(key, await this.#stored(key, options), options);
  }

  async *entriesOf(
    pages: AsyncIterable<MapPage>,
    { largeValues = true, ...options }: ReadOptions & { readonly largeValues?: boolean | undefined },
    limit: number,
  ): AsyncGenerator<MapEntry<V>, void> {
    let left = limit;
    for await (const { entries } of pages) {
      for (const [key, ...stored] of entries) {
        const omittedBytes = largeValues ? undefined : referenceIn(stored[0])?.bytes;
        const entry =
          omittedBytes === undefined
            ? await this.loaded(key, stored, options)
            : { value: undefined as V, version: stored[1], omittedBytes };
        if (entry === undefined) continue;
        yield { key, ...entry };
        if (--left === 0) return;
      }
    }
  }

  /** Returns the entry that was read, or a later one. Undefined if it was deleted meanwhile. */
  async loaded(key: string, first: Stored | undefined, options: ReadOptions | undefined): Promise<Loaded<V>> {
    let stored = first;
    for (let loads = 1; stored !== undefined; loads++) {
      try {
        return { value: await this.#client.loadValue<V>(stored[0], options), version: stored[1] };
      } catch (error) {
        if (!isReleased(error)) throw error;
        if (loads === maxLoads) throw tooHot(key);
      }
      // The release was found with the client's default consistency. A `local` read may not show it yet.
      stored = await this.#stored(key, { ...options, consistency: undefined });
    }
    return undefined;
  }

  async #stored(key: string, options: ReadOptions | undefined): Promise<Stored | undefined> {
    const found = accepted(await this.#client.query({ kind: 'map.get', name: this.#name, key }, options));
    return found === undefined ? undefined : parseReply(storedSchema, found);
  }
}

const tooHot = (key: string): QuorateError =>
  new QuorateError(
    'TIMED_OUT',
    `The value of '${key}' was replaced ${maxLoads} times before this node could load it. Write it less often, or under new keys.`,
    { key },
  );
