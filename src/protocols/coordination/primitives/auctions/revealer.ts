/**
 * Reveals this node's sealed bids when the reveal phase starts. That includes the bids of an earlier process, because
 * the encrypted amounts are in the ordered state.
 */
import * as v from 'valibot';
import { knownNode } from '../../../store/declare.ts';
import type { Following, Store } from '../../../store/store.ts';
import { isExpected, isRetryable, parseReply } from '../../../store/store.ts';
import { errorMessages, viewFrom } from './answers.ts';
import { topics } from './commands.ts';
import type { AuctionView } from './record.ts';
import { accepted } from './refusals.ts';
import { sharedBy, unsealBid } from './sealing.ts';

const sealedSchema = v.array(
  v.strictObject({ agent: v.string(), commitment: v.instance(Uint8Array), sealed: v.instance(Uint8Array) }),
);

export class Revealer {
  readonly #store: Store;
  /** For each followed auction, by its `opening`, the function that stops following it. */
  readonly #following = new Map<number, () => void>();

  constructor(store: Store) {
    this.#store = store;
  }

  watch({ id, opening }: { readonly id: string; readonly opening: number }): void {
    if (this.#following.has(opening)) return;
    let revealing = false;
    const stop = followAuction(this.#store, id, opening, {
      onView: (view) => {
        if (view.phase !== 'revealing' || revealing) return;
        revealing = true; // One attempt at a time. A failed attempt is retried after the next read.
        void this.#reveal(view).finally(() => {
          revealing = false;
        });
      },
      onEnd: (error) => {
        this.#following.delete(opening);
        if (error !== undefined) this.#store.onError(error, `revealing in auction '${id}'`);
      },
    });
    this.#following.set(opening, stop);
  }

  stop(): void {
    for (const stop of this.#following.values()) stop();
    this.#following.clear();
  }

  async #reveal({ id, opening, bids }: AuctionView): Promise<void> {
    const { client, self } = this.#store;
    if (!bids.some(({ node, amount }) => node === self && amount === undefined)) return;
    try {
      const answer = await client.query({ kind: 'auction.sealed', id, opening, node: self });
      const own = parseReply(sealedSchema, accepted(answer, errorMessages));
      await Promise.all(own.map((bid) => this.#revealOne(id, opening, bid)));
    } catch (error) {
      if (!isRetryable(error)) this.#store.onError(error, `revealing in auction '${id}'`);
    }
  }

  async #revealOne(
    id: string,
    opening: number,
    { agent, commitment, sealed }: v.InferOutput<typeof sealedSchema>[number],
  ): Promise<void> {
    const { client, self, sign } = this.#store;
    const opened = unsealBid(sign, { id, opening, agent, node: self }, sealed, commitment);
    // Another program with this node's key sealed the bid differently, so it cannot be decrypted here.
    if (opened === undefined) return;
    accepted(await client.repeat({ kind: 'auction.reveal', id, opening, agent, ...opened }), errorMessages);
  }
}

const copiesPage = v.object({
  bids: v.array(v.object({ ...sealedSchema.item.entries, id: v.string(), opening: v.number(), node: knownNode })),
  next: v.optional(v.tuple([v.number(), v.number()])),
});
/** Events announce the copies that are due. This interval only makes up for a lost one. Milliseconds. */
const copiesMs = 5_000;

/** Reveals the sealed bids of the agents that this node may host, whichever of their hosts has placed them. */
export function revealCopies({ client, self, secretWith, onError }: Store): Following {
  type Copy = v.InferOutput<typeof copiesPage>['bids'][number];
  const reveal = async ({ sealed, commitment, ...binding }: Copy, signal: AbortSignal): Promise<void> => {
    const shared = secretWith(binding.node);
    const opened = shared && unsealBid(sharedBy(shared), binding, sealed, commitment);
    if (opened === undefined) return;
    const { id, opening, agent } = binding;
    const answer = await client.repeat({ kind: 'auction.reveal', id, opening, agent, ...opened }, { signal });
    // The auction may have ended, or the hosts have changed.
    if (!answer.ok && answer.code !== 'NOT_PERMITTED' && answer.code !== 'NOT_FOUND') accepted(answer, errorMessages);
  };
  return client.follow({
    topics: [topics.copies(self)],
    everyMs: copiesMs,
    async read(signal) {
      const query = { kind: 'auction.copies', node: self };
      for await (const { bids } of client.pages(query, copiesPage, ({ next }) => next, { signal }))
        await Promise.all(bids.map((bid) => reveal(bid, signal)));
    },
    onError: (error) => isExpected(error) || onError(error, 'revealing sealed bids'),
  });
}

interface AuctionListener {
  /** Called after each read, even if nothing has changed. */
  onView(view: AuctionView): void;
  /** Called after the view of the closed auction, or with the error that prevents further reads. */
  onEnd(error?: unknown): void;
}

/**
 * Follows the auction `id`, restricted to `opening` if given. Returns a function that stops without calling `onEnd`.
 */
export function followAuction(
  { client }: Store,
  id: string,
  opening: number | undefined,
  listener: AuctionListener,
): () => void {
  const query = { kind: 'auction.inspect', id, ...(opening === undefined ? {} : { opening }) };
  const end = (error?: unknown): void => {
    following.stop();
    listener.onEnd(error);
  };
  const following = client.follow({
    topics: [topics.auction(id)],
    read: async (signal) => {
      const view = viewFrom(await client.query(query, { signal }));
      if (signal.aborted) return;
      listener.onView(view);
      if (view.phase === 'closed' && !signal.aborted) end();
    },
    onError: end,
  });
  return following.stop;
}
