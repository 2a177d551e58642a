/** The rows of a hub and of a site, and the real code between them, without nodes. */

import * as v from 'valibot';
import { decodeValue, encodeValue } from '../../../../src/base/encoding/codec.ts';
import type { NodeId } from '../../../../src/base/identity/node-id.ts';
import { MapSource } from '../../../../src/features/links/mirrors/hub/map-source.ts';
import { serveMaps } from '../../../../src/features/links/mirrors/hub/serve.ts';
import { MirroredMaps } from '../../../../src/features/links/mirrors/rows/reducer.ts';
import { catalogMap, copyOf, type Item, itemKey } from '../../../../src/features/links/mirrors/site/catalog.ts';
import { HubReader } from '../../../../src/features/links/mirrors/site/hub-reader.ts';
import { type CopyParts, MapCopy } from '../../../../src/features/links/mirrors/site/map-copy.ts';
import type { LinkContext, Links } from '../../../../src/features/links/wire/links.ts';
import { type MapPage, MapReducer } from '../../../../src/protocols/coordination/primitives/atoms/map-reducer.ts';
import { answerIn, decodeStored, unwrap } from '../../../../src/protocols/store/client/answers.ts';
import type { Answer } from '../../../../src/protocols/store/declare.ts';
import { CoordinationMachine, tokensPerMs } from '../../../../src/protocols/store/machine/machine.ts';
import type { CommandClient } from '../../../../src/protocols/store/store.ts';

const client = 'v' as NodeId;
const name = 'prices';
const answerOf = (bytes: Uint8Array): Answer => answerIn((decodeValue(bytes) as { value: unknown }).value);

class Group {
  readonly machine = new CoordinationMachine([new MirroredMaps(new MapReducer())]);
  time = 1_700_000_000_000;
  #seq = 0;

  readonly query = async (query: object): Promise<Answer> => answerOf(this.machine.query(encodeValue(query)));

  send(command: object): void {
    const context = { seq: ++this.#seq, time: ++this.time, dateOffset: 0, validators: [client], client };
    unwrap(answerOf(this.machine.apply(encodeValue(command), context)));
  }

  ask<Result>(query: object): Result {
    return unwrap(answerOf(this.machine.query(encodeValue(query)))) as Result;
  }

  contents(map: string, after?: string): [string, unknown][] {
    const { entries, next } = this.ask<MapPage>({ kind: 'map.page', name: map, prefix: '', limit: 1_000, after });
    const page = entries.map(([key, value]): [string, unknown] => [key, decodeStored(value)]);
    return next === undefined ? page : page.concat(this.contents(map, next));
  }
}

export class Pair {
  readonly hub = new Group();
  readonly site = new Group();
  /** The bytes of all requests and replies. */
  bytes = 0;
  /** Runs before each request and each write of the site, and may throw. */
  meanwhile = (): void => undefined;

  set(key: string, value: unknown, subject?: string): void {
    this.hub.send({ kind: 'map.set', name, key, value: encodeValue(value), ...(subject && { subject }) });
  }

  delete(key: string): void {
    this.hub.send({ kind: 'map.delete', name, key });
  }

  pass(days: number): void {
    this.hub.time += days * 86_400_000;
    this.hub.send({ kind: 'tick' });
  }

  restore(snapshot: Uint8Array): void {
    this.hub.machine.restore(snapshot);
    this.hub.machine.skipTo(++this.hub.time * tokensPerMs);
  }

  get original(): [string, unknown][] {
    return this.hub.contents(name);
  }

  get copy(): [string, unknown][] {
    return this.site.contents(copyOf(name));
  }

  /** Does what a site does for a listing, from its stored state alone. Resolves with the bytes that it took. */
  async sync(links = this.#links()): Promise<number> {
    const before = this.bytes;
    this.hub.send({ kind: 'map.track', names: [name] });
    const [listed] = this.hub.ask<{ heads: [string, number][] }>({
      kind: 'map.heads',
      start: name,
      isPrefix: false,
    }).heads;
    const place = { name: catalogMap, key: itemKey('maps', name) };
    const stored = () => this.site.ask<[Uint8Array, number] | undefined>({ kind: 'map.get', ...place }) ?? [];
    const write: CopyParts['catalog']['write'] = async (_key, record, along) => {
      this.meanwhile();
      const value = record && encodeValue(record);
      this.site.send({ kind: 'map.write', ...place, value, ifVersion: stored()[1] ?? 0, along });
    };
    const [bytes] = stored();
    const item: Item = bytes ? decodeStored(bytes) : { sort: 'maps', name, origin: '', head: 0, isReadable: false };
    const copy = new MapCopy(
      {
        hub: new HubReader({ ...links, grantAt: () => undefined }),
        catalog: { write, checkRoom: async () => undefined },
        client: this.site,
        signal: new AbortController().signal,
      },
      item,
    );
    await (listed === undefined ? copy.remove() : copy.update(listed[1]));
    return this.bytes - before;
  }

  #links(): Pick<Links, 'ask'> {
    const handlers = new Map<string, (input: never, context: LinkContext) => unknown>();
    const source = new MapSource(this.hub as unknown as CommandClient);
    serveMaps({ serve: (request, handler) => void handlers.set(request.name, handler) }, source);
    const context = { peer: { principal: { may: () => true } } } as unknown as LinkContext;
    return {
      ask: async (_peer, request, input) => {
        this.meanwhile();
        const reply = await handlers.get(request.name)?.(v.parse(request.input, input) as never, context);
        this.bytes += encodeValue([input, reply]).length;
        return v.parse(request.reply, reply);
      },
    };
  }
}
