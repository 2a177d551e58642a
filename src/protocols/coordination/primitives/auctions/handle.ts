/** The caller's handle for one auction. */

import * as v from 'valibot';
import { checkCall } from '../../../../base/checks/arguments.ts';
import { isQuorateError, QuorateError } from '../../../../base/errors.ts';
import type { NodeId } from '../../../../base/identity/node-id.ts';
import { duration } from '../../../../base/reporting/figures.ts';
import { closable } from '../../../../base/runtime/closable.ts';
import type { Certificate } from '../../../store/certificates/certificate.ts';
import type { OrderingOptions } from '../../../store/options.ts';
import type { Sent, Store } from '../../../store/store.ts';
import { orderingArguments, orderingOptions, parseReply, signalArguments } from '../../../store/store.ts';
import { fetchVoice, isAway, requireHost, roams } from '../voices.ts';
import { errorMessages, publicTerms, stateFrom, viewFrom } from './answers.ts';
import type { Auction, AuctionResult, AuctionState, AuctionTerms, BidOptions, BidReceipt } from './auctions.ts';
import { topics } from './commands.ts';
import { agentSchema, amountSchema, longestMs } from './config.ts';
import { type AuctionView, resultSchema } from './record.ts';
import { accepted, refusalError } from './refusals.ts';
import type { Revealer } from './revealer.ts';
import { commitmentOf, sealBid, sharedBy } from './sealing.ts';

const bidArguments = v.object({ amount: amountSchema, as: agentSchema, ...orderingOptions });
const takenSchema = v.object({ amount: amountSchema });
const closedSchema = v.object({ opening: v.number(), result: resultSchema });

export class AuctionHandle implements Auction {
  readonly id: string;
  readonly terms: AuctionTerms;
  readonly #store: Store;
  readonly #revealer: Revealer;
  /** `opening` distinguishes the auction from an earlier one with the same id. */
  readonly #auction: { readonly id: string; readonly opening: number };
  readonly #longestMs: number;
  /** The number of each agent's last commitment made through this handle. */
  readonly #numbers = new Map<string, number>();

  constructor(store: Store, revealer: Revealer, view: AuctionView) {
    this.id = view.id;
    this.terms = publicTerms(view.terms);
    this.#store = store;
    this.#revealer = revealer;
    this.#auction = { id: view.id, opening: view.opening };
    this.#longestMs = longestMs(view.terms);
    const own = view.bids.some(({ node, amount }) => node === store.self && amount === undefined);
    if (own && view.phase !== 'closed') revealer.watch(this.#auction);
  }

  async bid(amount: number, given: BidOptions): Promise<BidReceipt> {
    const { as, amount: checkedAmount, ...options } = checkCall('bid', bidArguments, given, { amount });
    options.signal?.throwIfAborted();
    if (!roams(this.#store, as)) this.#requireHere(as);
    else if (isAway(this.#store, as) && this.#namedNodeOf(as) !== this.#store.self)
      await requireHost(this.#store, this.id, as, options);
    const { mechanism } = this.terms;
    const isOpen = mechanism === 'english' || mechanism === 'dutch';
    const taken = await (isOpen ? this.#bidOpenly(as, amount, options) : this.#commit(as, checkedAmount, options));
    return { agent: as, node: this.#store.self, amount: taken };
  }

  async result(options: OrderingOptions = {}): Promise<AuctionResult> {
    checkCall('result', orderingArguments, options);
    const { signal, timeoutMs = this.#longestMs + this.#store.timeoutMs } = options;
    return this.#store.client.until<AuctionResult>({
      topic: topics.auction(this.id),
      fromEvent: (payload) => {
        const closed = v.safeParse(closedSchema, payload);
        return closed.success && closed.output.opening === this.#auction.opening ? closed.output.result : undefined;
      },
      read: async (reading) => (await this.#inspect(reading)).result,
      signal,
      deadline: {
        afterMs: timeoutMs,
        error: () =>
          new QuorateError(
            'TIMED_OUT',
            `Auction '${this.id}' was not over within ${duration(timeoutMs)}. Raise timeoutMs, or watch the auction.`,
            { name: this.id, afterMs: timeoutMs },
          ),
      },
    });
  }

  watch(options: { readonly signal?: AbortSignal } = {}): AsyncIterable<AuctionState> {
    checkCall('watch', signalArguments, options);
    this.#store.client.assertRunning();
    return closable(options.signal, (over) => this.#watch(over));
  }

  async *#watch(signal: AbortSignal): AsyncGenerator<AuctionState, void> {
    const shown = ({ phase, endsAt, minimum, bids }: AuctionView): string =>
      JSON.stringify([phase, endsAt, minimum, bids]);
    const views = this.#store.client.watch<AuctionView>({
      topic: topics.auction(this.id),
      read: (over) => this.#inspect(over),
      isNews: (view, last) => shown(view) !== shown(last),
      signal,
    });
    for await (const view of views) {
      yield stateFrom(view, this.terms);
      if (view.phase === 'closed') return;
    }
  }

  async certificate(options: OrderingOptions = {}): Promise<Certificate> {
    checkCall('certificate', orderingArguments, options);
    return this.#store.client.certify({ kind: 'auction.inspect', ...this.#auction }, options);
  }

  async #bidOpenly(agent: string, amount: number, options: OrderingOptions): Promise<number> {
    const command = { kind: 'auction.bid', ...this.#auction, agent, amount };
    return parseReply(takenSchema, accepted(await this.#store.client.repeat(command, options), errorMessages)).amount;
  }

  /** Commits to a sealed bid. It replaces the agent's previous commitment, from any handle, if its number is higher. */
  async #commit(agent: string, amount: number, options: OrderingOptions): Promise<number> {
    const { clock } = this.#store;
    const voice = roams(this.#store, agent) ? await fetchVoice(this.#store, agent, options) : undefined;
    const isKeptByValidators = voice !== undefined && voice.hosts === undefined;
    const command = isKeptByValidators
      ? { kind: 'auction.deposit', ...this.#auction, agent, amount }
      : this.#seal(agent, amount, voice?.hosts);
    for (;;) {
      const number = Math.max(Math.floor(clock.wallNow()), (this.#numbers.get(agent) ?? 0) + 1);
      this.#numbers.set(agent, number);
      try {
        accepted(await this.#store.client.repeat({ ...command, number }, options), errorMessages);
        return amount;
      } catch (error) {
        // An earlier process or another handle of this node used a higher number. Retry above it.
        const standing = isQuorateError(error, 'CONFLICT') ? error.data['number'] : undefined;
        if (typeof standing !== 'number' || standing < number) throw error;
        this.#numbers.set(agent, Math.max(standing, this.#numbers.get(agent) ?? 0));
      }
    }
  }

  #seal(agent: string, amount: number, hosts: readonly NodeId[] | undefined): Sent {
    const { rng, sign, secretWith, self } = this.#store;
    // Start watching first, so that the bid is revealed even if the reply is lost. Hosts always watch for their copies.
    if (hosts === undefined) this.#revealer.watch(this.#auction);
    const binding = { ...this.#auction, agent, node: self };
    const opened = { amount, nonce: rng.bytes(32) };
    const secret = { commitment: commitmentOf(binding, opened), sealed: sealBid(sign, rng, binding, opened) };
    const copies = hosts?.flatMap((host) => {
      const shared = secretWith(host);
      return shared === undefined ? [] : [[host, sealBid(sharedBy(shared), rng, binding, opened)]];
    });
    return Object.assign({ kind: 'auction.commit', ...this.#auction, agent }, secret, copies && { copies });
  }

  async #inspect(signal: AbortSignal): Promise<AuctionView> {
    const query = { kind: 'auction.inspect', ...this.#auction };
    return viewFrom(await this.#store.client.query(query, { signal }));
  }

  #namedNodeOf(agent: string): NodeId | undefined {
    return this.terms.bidders?.find((bidder) => bidder.agent === agent)?.node;
  }

  /** Throws `NOT_PERMITTED` unless a plain agent bids from this node. */
  #requireHere(agent: string): void {
    const node = this.terms.bidders === undefined ? this.#store.locate(agent)?.node : this.#namedNodeOf(agent);
    if (node === this.#store.self) return;
    const reason = this.terms.bidders === undefined ? 'lives-elsewhere' : 'not-invited';
    throw refusalError({ code: 'NOT_PERMITTED', data: { reason, id: this.id, agent } }, errorMessages);
  }
}
