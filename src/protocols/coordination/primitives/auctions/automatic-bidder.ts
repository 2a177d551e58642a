/** Bids automatically for an agent of this node: discovers auctions, asks the agent, and submits its bids. */
import * as v from 'valibot';
import { isQuorateError } from '../../../../base/errors.ts';
import { noNode } from '../../../../base/identity/node-id.ts';
import type { AgentId } from '../../../../base/value.ts';
import type { Store } from '../../../store/store.ts';
import { type Following, isRetryable } from '../../../store/store.ts';
import { roams } from '../voices.ts';
import { stateFrom } from './answers.ts';
import type { AuctionSummary, BidAnswer, Bidder } from './auctions.ts';
import { topics } from './commands.ts';
import { AuctionHandle } from './handle.ts';
import { maxOpen } from './limits.ts';
import type { AuctionView } from './record.ts';
import { followAuction, type Revealer } from './revealer.ts';

/** Polling interval for the list of auctions, in case events were lost. Milliseconds. */
const rereadMs = 10_000;

const openedSchema = v.object({ id: v.string() });

export interface AutomaticBidderParts {
  readonly store: Store;
  readonly revealer: Revealer;
  readonly list: (signal: AbortSignal) => Promise<readonly AuctionSummary[]>;
  readonly agent: AgentId;
  readonly answer: BidAnswer;
  readonly open: boolean;
}

export class AutomaticBidder {
  readonly #parts: AutomaticBidderParts;
  readonly #participations = new Map<string, Participation>();
  readonly #over = new AbortController();
  readonly #following: Following;

  constructor(parts: AutomaticBidderParts) {
    this.#parts = parts;
    const { client, self, onError } = parts.store;
    this.#following = client.follow({
      topics: [self, ...(roams(parts.store, parts.agent) ? [noNode] : [])]
        .map(topics.invited)
        .concat(parts.open ? [topics.open] : []),
      everyMs: rereadMs,
      read: (signal) => this.#readAll(signal),
      onEvent: (payload) => {
        if (v.is(openedSchema, payload)) this.#consider(payload.id);
      },
      onError: (error) => onError(error, `bidder '${parts.agent}'`),
    });
  }

  stop(): void {
    this.#over.abort();
    this.#following.stop();
    for (const participation of this.#participations.values()) participation.stop();
    this.#participations.clear();
  }

  async #readAll(signal: AbortSignal): Promise<void> {
    for (const { id, named } of await this.#parts.list(signal)) if (named || this.#parts.open) this.#consider(id);
  }

  #consider(id: string): void {
    if (this.#over.signal.aborted || this.#participations.has(id)) return;
    if (this.#participations.size >= maxOpen) return; // The next poll picks it up.
    this.#participations.set(id, new Participation(this.#parts, id, () => this.#participations.delete(id)));
  }
}

class Participation {
  readonly #parts: AutomaticBidderParts;
  readonly #id: string;
  readonly #onEnd: () => void;
  readonly #over = new AbortController();
  readonly #stopFollowing: () => void;
  #handle: AuctionHandle | undefined;
  #newest: AuctionView | undefined;
  #asking = false;
  /** The minimum bid at the last question. The agent is asked only once for each minimum. */
  #askedAt: number | undefined;
  #out = false;

  constructor(parts: AutomaticBidderParts, id: string, onEnd: () => void) {
    this.#parts = parts;
    this.#id = id;
    this.#onEnd = onEnd;
    this.#stopFollowing = followAuction(parts.store, id, undefined, {
      onView: (view) => void this.#onView(view),
      onEnd: (error) => {
        // An auction that was evicted before it was read has simply ended.
        if (error !== undefined && !isQuorateError(error, 'NOT_FOUND')) this.#report(error);
        this.stop();
      },
    });
  }

  stop(): void {
    this.#over.abort(new Error('The auction has ended, or the bidder was stopped.'));
    this.#stopFollowing();
    this.#onEnd();
  }

  async #onView(view: AuctionView): Promise<void> {
    const { store, revealer } = this.#parts;
    this.#newest = view;
    const mayBid = this.#mayBid(view);
    // Creating the handle also reveals the bids of an earlier process of this node.
    if (mayBid) this.#handle ??= new AuctionHandle(store, revealer, view);
    if (!mayBid || view.phase !== 'bidding') {
      this.#out = true;
      this.#over.abort(new Error('Bidding is over.'));
    }
    if (this.#asking) return;
    this.#asking = true;
    try {
      for (let now = this.#next(); now !== undefined; now = this.#next()) await this.#ask(now);
    } catch (error) {
      if (!this.#over.signal.aborted) this.#report(error);
    } finally {
      this.#asking = false;
    }
  }

  #mayBid({ terms }: AuctionView): boolean {
    return terms.bidders?.some((bidder) => this.#isMe(bidder)) ?? this.#parts.open;
  }

  #isMe({ agent, node }: Bidder): boolean {
    const { store } = this.#parts;
    // An agent that is about to be registered here is in no registry yet.
    const here = roams(store, agent) ? (store.locate(agent)?.node ?? store.self) : node;
    return agent === this.#parts.agent && [node, here].includes(store.self);
  }

  #next(): AuctionView | undefined {
    const view = this.#newest;
    if (view === undefined || this.#out || this.#over.signal.aborted || view.minimum === this.#askedAt)
      return undefined;
    const mine = (bidder: Bidder): boolean => this.#isMe(bidder);
    // The leader need not bid again. Neither does an agent with a sealed bid, even one from an earlier process.
    if (view.terms.mechanism === 'english') return view.leader !== undefined && mine(view.leader) ? undefined : view;
    return view.bids.some(mine) ? undefined : view;
  }

  async #ask(view: AuctionView): Promise<void> {
    const { agent, answer } = this.#parts;
    const handle = this.#handle as AuctionHandle;
    const { minimum, terms } = view;
    this.#askedAt = minimum;
    const { signal } = this.#over;
    const amount = await answer(handle, { minimum, state: stateFrom(view, handle.terms), signal });
    if (signal.aborted) return;
    if (amount === undefined || amount < minimum) {
      if (terms.mechanism !== 'dutch') this.#out = true;
      return;
    }
    try {
      await handle.bid(amount, { as: agent, signal });
    } catch (error) {
      // In an open auction, being outbid or too late is normal. The next view shows the new state.
      if (isRetryable(error)) this.#askedAt = undefined; // Ask again at the next view, if there is time.
      const outrun = isQuorateError(error, 'CONFLICT') || isQuorateError(error, 'NOT_PERMITTED');
      if (!(outrun && (terms.mechanism === 'english' || terms.mechanism === 'dutch'))) throw error;
    }
  }

  #report(error: unknown): void {
    this.#parts.store.onError(error, `bidder '${this.#parts.agent}' in auction '${this.#id}'`);
  }
}
