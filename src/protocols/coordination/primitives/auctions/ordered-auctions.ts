/** Implements `Auctions` on top of any ordering. */
import * as v from 'valibot';
import { ignoring } from '../../../../base/catching.ts';
import { checkCall, checked, refuseUnknown } from '../../../../base/checks/arguments.ts';
import { QuorateError, stopped } from '../../../../base/errors.ts';
import { noNode } from '../../../../base/identity/node-id.ts';
import { OwnContext } from '../../../../base/runtime/own-context.ts';
import { Deadline, firstOf, untilAborted, within } from '../../../../base/runtime/waiting.ts';
import type { AgentId } from '../../../../base/value.ts';
import type { OrderingOptions } from '../../../store/options.ts';
import { namesIn, newId, orderingArguments, type Store } from '../../../store/store.ts';
import { refuseIgnoredFields } from '../ignored.ts';
import { idOf, invite, learnKinds, nodeOf, refuseLinked, roams } from '../voices.ts';
import { configFrom, stateFrom, viewFrom } from './answers.ts';
import type { Auction, AuctionOptions, AuctionState, AuctionSummary, Auctions, BidAnswer, Bidder } from './auctions.ts';
import { AutomaticBidder } from './automatic-bidder.ts';
import { idSchema } from './commands.ts';
import { agentSchema, configNames, longestMs, mechanismSchema } from './config.ts';
import { AuctionHandle } from './handle.ts';
import { pageSize } from './limits.ts';
import type { AuctionView } from './record.ts';
import { Revealer } from './revealer.ts';

/** The options of all mechanisms. `configFrom` rejects an option that belongs to another mechanism. */
export const auctionNames = { ...namesIn(orderingArguments), id: true, ...configNames } as const;

const bidderArguments = v.object({
  agent: agentSchema,
  answer: v.function('must be a function'),
  open: v.optional(v.boolean('must be true or false'), false),
});

const listArguments = v.object({ agent: v.optional(agentSchema), ...orderingArguments.entries });

const pageSchema = v.array(
  v.object({
    id: v.string(),
    opening: v.number(),
    mechanism: mechanismSchema,
    phase: v.picklist(['bidding', 'revealing']),
    endsAt: v.number(),
    named: v.boolean(),
  }),
);

export class OrderedAuctions implements Auctions {
  readonly #store: Store;
  readonly #revealer: Revealer;
  /** Bidders run in this asynchronous context, and not in that of the call that changed the auction. */
  readonly #context = new OwnContext();
  readonly #stopping = new AbortController();
  readonly #bidders = new Set<AutomaticBidder>();

  constructor(store: Store) {
    this.#store = store;
    this.#revealer = new Revealer(store);
  }

  async auction(options: AuctionOptions): Promise<Auction> {
    refuseUnknown('auction', options, auctionNames);
    const { id = newId(this.#store), bidders } = options;
    requireId(id);
    refuseIgnoredFields('An auction', bidders);
    const { signal, timeoutMs } = options;
    const { clock, client } = this.#store;
    const ids = bidders?.map(idOf) ?? [];
    refuseLinked(this.#store, ids);
    const learning = learnKinds(this.#store, ids);
    if (learning !== undefined) await untilAborted(within(clock, client.timeoutOf(timeoutMs), learning), signal);
    const terms = configFrom(
      options,
      bidders?.map((bidder) => locateBidder(this.#store, idOf(bidder))),
    );
    const view = viewFrom(await this.#store.client.repeat({ kind: 'auction.open', id, terms }, { signal, timeoutMs }));
    void this.#invite(view).catch(ignoring('STOPPED'));
    return this.#handle(view);
  }

  async #invite({ id, terms, phase }: AuctionView): Promise<void> {
    const agents = terms.bidders?.map(({ agent }) => agent).filter((agent) => this.#store.sleepers?.has(agent)) ?? [];
    if (phase !== 'bidding' || agents.length === 0) return;
    using late = new Deadline(this.#store.clock, longestMs(terms), stopped);
    await invite(this.#store, agents, 'bid', id, firstOf(late.signal, this.#stopping.signal));
  }

  async joinAuction(id: string, options: OrderingOptions = {}): Promise<Auction> {
    checkCall('joinAuction', orderingArguments, options);
    return this.#handle(await this.#view(id, options));
  }

  async inspectAuction(id: string, options: OrderingOptions = {}): Promise<AuctionState> {
    checkCall('inspectAuction', orderingArguments, options);
    return stateFrom(await this.#view(id, options));
  }

  async openAuctions(
    options: OrderingOptions & { readonly agent?: AgentId | undefined } = {},
    prefix = '',
  ): Promise<readonly AuctionSummary[]> {
    const { agent, ...how } = checkCall('openAuctions', listArguments, options);
    return (await this.#list(agent === undefined ? {} : { agent }, how)).filter(({ id }) => id.startsWith(prefix));
  }

  bidder(agent: AgentId, answer: BidAnswer, options: { readonly open?: boolean } = {}): () => void {
    const { open } = checkCall('bidder', bidderArguments, options, { agent, answer });
    const bidder = new AutomaticBidder({
      store: this.#store,
      revealer: this.#revealer,
      list: (signal) => this.#list(roams(this.#store, agent) ? {} : { node: this.#store.self }, { signal }),
      agent,
      answer: (auction, question) => this.#context.run(answer, undefined, auction, question),
      open,
    });
    this.#bidders.add(bidder);
    return () => {
      bidder.stop();
      this.#bidders.delete(bidder);
    };
  }

  stop(): void {
    this.#stopping.abort(stopped());
    for (const bidder of this.#bidders) bidder.stop();
    this.#bidders.clear();
    this.#revealer.stop();
  }

  #handle(view: AuctionView): Auction {
    return new AuctionHandle(this.#store, this.#revealer, view);
  }

  async #view(id: string, options: OrderingOptions): Promise<AuctionView> {
    requireId(id);
    return viewFrom(await this.#store.client.query({ kind: 'auction.inspect', id }, options));
  }

  async #list(
    which: { readonly node?: string; readonly agent?: AgentId },
    options: OrderingOptions,
  ): Promise<AuctionSummary[]> {
    const query = { kind: 'auction.list', after: 0, ...which };
    const next = (page: v.InferOutput<typeof pageSchema>): number | undefined =>
      page.length < pageSize ? undefined : page.at(-1)?.opening;
    const found: AuctionSummary[] = [];
    for await (const page of this.#store.client.pages(query, pageSchema, next, options)) {
      found.push(...page.map(({ opening: _, ...summary }) => summary));
    }
    return found;
  }
}

export function locateBidder(store: Store, agent: AgentId): Bidder {
  const node = nodeOf(store, agent) ?? (roams(store, agent) ? noNode : undefined);
  if (node !== undefined) return { agent, node };
  const message = `Agent '${agent}' is not registered, so it cannot be invited to bid. Register it first, or leave it out.`;
  throw new QuorateError('NOT_FOUND', message, { agent });
}

const requireId = (id: string): void => void checked(v.object({ id: idSchema }), { id });
