/** The rows of this mesh's courier, as a node reads and writes them. It takes only what the present keys have signed. */
import type * as v from 'valibot';
import { QuorateError } from '../../../base/errors.ts';
import { hubName } from '../../../base/links/links.ts';
import { parseReply, type Store, unwrap } from '../../../protocols/store/store.ts';
import { loader } from '../../messages/channels/loading.ts';
import { type OwnSeries, type SealedDelivery, type SealedRun, sealedReceipt } from '../mail/sealed-mail.ts';
import type { Parties } from '../wire/parties.ts';
import { isPending, type Label, type Stream, type StreamKey, type Want } from './bag.ts';
import {
  batchOverhead,
  changesAnswer,
  type Holding,
  itemsAnswer,
  type Load,
  loadsAnswer,
  pageSize,
  type Query,
  streamsAnswer,
} from './commands.ts';
import { keysOf, open, readSealed, seal } from './sealed.ts';

export interface Item {
  readonly label: Label;
  readonly sealed: Uint8Array;
}

/** A stream that begins at this mesh, with the present keys of its ends. */
export interface OwnStream extends Pick<Stream, 'from' | 'to' | 'id' | 'fromKey' | 'toKey'> {
  readonly crew: string;
}

const keyOf = ({ from, to, id }: StreamKey): StreamKey => ({ from, to, id });

export class Mailbag {
  readonly #store: Store;
  readonly #parties: Parties;

  constructor(store: Store, parties: Parties) {
    this.#store = store;
    this.#parties = parties;
  }

  /** Whether both ends are in the crew with these keys. A batch for the hub may be older than the hub's key. */
  isCurrent(crew: string, given: Stream | Label): boolean {
    const { from, to, fromKey, toKey } = given;
    const isForHub = to === hubName && !('kind' in given && given.kind === 'receipt');
    return (
      from !== to &&
      fromKey === this.#parties.keyOf(crew, from) &&
      (isForHub || toKey === this.#parties.keyOf(crew, to))
    );
  }

  /** Resolves with a page of the streams that have changed after a token, in that order. */
  changes(crew: string, after: number, signal: AbortSignal): Promise<v.InferOutput<typeof changesAnswer>> {
    return this.#ask({ kind: 'couriers.changes', crew, after }, changesAnswer, signal);
  }

  holdings(crew: string, streams: readonly StreamKey[], signal: AbortSignal): Promise<Holding[]> {
    return this.#ask({ kind: 'couriers.streams', crew, streams: streams.map(keyOf) }, streamsAnswer, signal);
  }

  /** Resolves with whole values, or with undefined if the stream is gone. */
  async items(
    crew: string,
    stream: StreamKey,
    want: Want,
    signal: AbortSignal,
  ): Promise<v.InferOutput<typeof itemsAnswer>> {
    const page = await this.#ask({ kind: 'couriers.items', crew, stream: keyOf(stream), want }, itemsAnswer, signal);
    return loader(this.#store, signal)(page);
  }

  async loads(signal: AbortSignal): Promise<v.InferOutput<typeof loadsAnswer>> {
    const loads: Load[] = [];
    for (;;) {
      const last = loads.at(-1);
      const page = await this.#ask(
        { kind: 'couriers.loads', after: last && [last.from, last.to] },
        loadsAnswer,
        signal,
      );
      loads.push(...page.loads);
      if (page.loads.length < pageSize) return { ...page, loads };
    }
  }

  async readOwn(own: OwnStream, signal: AbortSignal): Promise<OwnSeries> {
    const keys = `${own.fromKey} ${own.toKey}`;
    const page = await this.items(own.crew, own, { receipt: true }, signal);
    if (page === undefined) return { keys };
    const { series, terms, end, through, isStuck } = page.stream;
    const hasMessages = page.stream.hasMessages && isPending(page.stream);
    const receipt = page.receipt && readSealed(page.receipt);
    const reader = await this.#parties.identity(own.fromKey);
    const answer = receipt && reader && open(receipt, reader, sealedReceipt);
    return { keys, sealed: { series, terms, end, through, isStuck, hasMessages }, answer };
  }

  /** Rejects with `LIMIT_EXCEEDED` if there is no room. */
  async putOwn(
    { crew, ...ends }: OwnStream,
    run: SealedRun,
    content: SealedDelivery,
    signal: AbortSignal,
  ): Promise<void> {
    const messages = content.delivery.batch?.rows.length ?? 0;
    const item = await this.seal({ kind: 'batch', ...ends, ...run, messages }, content);
    const [{ room = 0, bytes = 0 } = {}] = await this.holdings(crew, [ends], signal);
    // A command that finds no room would cost a write at each attempt.
    const mayFit = messages === 0 || item.sealed.length + batchOverhead <= room + (run.isFirst ? bytes : 0);
    if (mayFit && (await this.put(crew, [item], signal))) return;
    const text = 'Couriers carry as many as they have room for. The others follow when those have arrived.';
    throw new QuorateError('LIMIT_EXCEEDED', text, { reason: 'couriers' });
  }

  /** Signs a batch or a receipt of this mesh, and encrypts it to the other party. */
  async seal(label: Label, content: unknown): Promise<Item> {
    const author = await this.#parties.identity(keysOf(label)[0]);
    const sealed = author && seal(label, content, author, this.#store.rng.bytes(32));
    if (sealed === undefined) throw new QuorateError('CONFLICT', 'The key of the sender or the receiver has changed.');
    return { label, sealed };
  }

  /** Resolves with false if there was no room for all. */
  async put(crew: string, items: readonly Item[], signal: AbortSignal): Promise<boolean> {
    const command = { kind: 'couriers.put', crew, items };
    return unwrap(await this.#store.client.repeat(command, { signal, hasManyValues: true })) === true;
  }

  async drop(crew: string, stream: StreamKey, change: number, signal: AbortSignal): Promise<void> {
    unwrap(await this.#store.client.repeat({ kind: 'couriers.drop', crew, stream: keyOf(stream), change }, { signal }));
  }

  async #ask<Reply>(query: Query, schema: v.GenericSchema<unknown, Reply>, signal: AbortSignal): Promise<Reply> {
    return parseReply(schema, unwrap(await this.#store.client.query(query, { signal })));
  }
}
