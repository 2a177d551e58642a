/** The streams of one home, and those of its agents. */
import * as v from 'valibot';
import { checkCall, checked, custom } from '../../base/checks/arguments.ts';
import { within } from '../../base/runtime/waiting.ts';
import type { OrderingOptions } from '../../protocols/store/options.ts';
import { orderingOptions, parseReply, type Store } from '../../protocols/store/store.ts';
import { acrossHomes } from '../homes/listing.ts';
import type { OwnedResources } from '../owned-resources.ts';
import {
  accepted,
  type Depth,
  deletedStreams,
  foundGap,
  type Gap,
  maxStreamName,
  streamsPage,
  subscriptionsPage,
  unlimited,
} from './commands.ts';
import { Feed } from './feed.ts';
import { type HandleParts, isShown, StreamHandle, statusOf, textOf, viewerOption } from './handle.ts';
import { Sender } from './sender.ts';
import type { ListStreamsOptions, Stream, StreamRetention, StreamStatus, TopicSubscription } from './streams.ts';
import { Writing } from './writing.ts';

/** How long a node that stops waits for its last items and positions to be stored. */
const drainMs = 3_000;

const isLimit = (given: unknown): boolean =>
  given === Number.POSITIVE_INFINITY || (Number.isSafeInteger(given) && (given as number) > 0);
const limit = v.optional(
  custom<number>((given) => (isLimit(given) ? undefined : 'must be a whole number above 0, or Infinity')),
);
const getArguments = v.object({ name: textOf(1, maxStreamName), keepMs: limit, keepBytes: limit });
const ownName = v.object({
  name: v.pipe(textOf(1, maxStreamName), v.excludes('/', "must have no slash: the agent's id is put before it")),
});
export const prefixArguments = v.object({ prefix: textOf(1, maxStreamName), ...orderingOptions });
export const listArguments = v.object({
  ...viewerOption,
  prefix: v.optional(textOf(0, maxStreamName), ''),
  after: v.optional(textOf(0, maxStreamName)),
  ...acrossHomes,
  ...orderingOptions,
});
export const subscriptionsArguments = v.omit(listArguments, ['after']);

export interface StreamsParts extends Pick<HandleParts, 'store' | 'coordination'> {
  /** As in `Sender`. */
  readonly defer: (run: () => void) => void;
}

/** One instance of an agent. */
export interface StreamOwner extends NonNullable<HandleParts['owner']> {
  readonly token: number | undefined;
}

export class MeshStreams {
  readonly #shared: Omit<HandleParts, 'name' | 'config'>;

  constructor({ store, coordination, defer }: StreamsParts) {
    const sender = new Sender(store, defer);
    const writing = new Writing(store, sender);
    this.#shared = { store, coordination, sender, writing, feed: new Feed(store), positions: new Set() };
  }

  /** A stream belongs to the agent whose id is its name up to the last slash. */
  readonly resources: OwnedResources = {
    delete: async (id, options) => (await this.deleteAll(`${id}/`, 'flat', options)) > 0,
    deleteAll: async (prefix, options) => void (await this.deleteAll(prefix, 'nested', options)),
  };

  async stop(): Promise<void> {
    const { store, writing, sender, feed, positions } = this.#shared;
    const pending = [...writing.stop(), ...[...positions].map((position) => position.flush())];
    feed.stop();
    if (pending.length > 0) await within(store.clock, drainMs, Promise.allSettled(pending));
    sender.stop();
  }

  get<T>(given: string, retention?: StreamRetention, owner?: StreamOwner): Stream<T> {
    const name = owner === undefined ? given : `${owner.id}/${checked(ownName, { name: given }).name}`;
    const { keepMs, keepBytes } = checkCall('get', getArguments, retention, { name });
    const config = {
      ...(keepMs !== undefined && { keepMs: Math.min(keepMs, unlimited) }),
      ...(keepBytes !== undefined && { keepBytes: Math.min(keepBytes, unlimited) }),
      ...(owner?.token !== undefined && { token: owner.token, agentToken: owner.token }),
    };
    return new StreamHandle({ ...this.#shared, name, config, owner });
  }

  async *list(options: ListStreamsOptions = {}, owner?: StreamOwner): AsyncGenerator<StreamStatus, void> {
    const base = owner === undefined ? '' : `${owner.id}/`;
    const { prefix, after, shows, ...waiting } = checkCall('list', listArguments, options);
    const { client } = this.#shared.store;
    const range = { prefix: base + prefix, after: after === undefined ? undefined : base + after };
    const query = { kind: 'streams.list', ...range, depth: base === '' ? 'any' : 'flat' };
    for await (const { streams } of client.pages(query, streamsPage, ({ next }) => next, waiting))
      yield* streams.filter((one) => isShown(one, shows)).map(statusOf);
  }

  async *subscriptions(prefix: string, options: OrderingOptions): AsyncGenerator<TopicSubscription, void> {
    const { client } = this.#shared.store;
    const query = { kind: 'streams.subscribers', prefix };
    for await (const page of client.pages(query, subscriptionsPage, ({ next }) => next, options))
      yield* page.subscriptions;
  }

  async deleteAll(prefix: string, depth: Depth, options: OrderingOptions | undefined): Promise<number> {
    const { client } = this.#shared.store;
    let count = 0;
    let after: string | undefined;
    do {
      const answer = await client.repeat({ kind: 'streams.deleteAll', prefix, after, depth }, options);
      const { deleted, next } = parseReply(deletedStreams, accepted(answer));
      count += deleted;
      after = next;
    } while (after !== undefined);
    return count;
  }
}

/** Reads from a validator's own copy whether a reader holds items back, or has recently missed some. */
export async function firstGapIn({ client }: Pick<Store, 'client'>): Promise<Gap | undefined> {
  const options = { consistency: 'local' } as const;
  return parseReply(foundGap, accepted(await client.query({ kind: 'streams.gap' }, options)));
}
