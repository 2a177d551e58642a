/** Schemas of auction commands and queries. `opening` distinguishes an auction from an earlier one with the same id. */
import * as v from 'valibot';
import { bytesOf, node, since, whole } from '../../../store/declare.ts';
import { namedQuery } from '../named.ts';
import { agentSchema, amountSchema, configSchema } from './config.ts';

export const idSchema = agentSchema;
const countSchema = whole();
const digestSchema = bytesOf(32);
/** Size of a sealed bid: the AES-GCM IV, the amount and nonce, and the tag. It is the same for every amount. */
export const sealedBytes = 12 + 40 + 16;

/** No kind has more hosts. */
const maxCopies = 32;
export const copiesSchema = v.pipe(v.array(v.strictTuple([node, bytesOf(sealedBytes)])), v.maxLength(maxCopies));

const bidding = { id: idSchema, opening: countSchema, agent: agentSchema };

export const commandSchema = v.variant('kind', [
  v.strictObject({ kind: v.literal('auction.open'), id: idSchema, terms: configSchema }),
  v.strictObject({
    kind: v.literal('auction.commit'),
    ...bidding,
    commitment: digestSchema,
    /** The amount and nonce, encrypted for the bidder's own node, so that it can reveal them after a restart. */
    sealed: bytesOf(sealedBytes),
    /** For an agent whose kind names its hosts: the same for each of those, so that any can reveal it. */
    copies: since(8, v.exactOptional(copiesSchema)),
    /** Increases with each bid of the agent, so that a delayed bid cannot replace a newer one. */
    number: countSchema,
  }),
  v.strictObject({ kind: v.literal('auction.reveal'), ...bidding, amount: amountSchema, nonce: digestSchema }),
  v.strictObject({ kind: v.literal('auction.bid'), ...bidding, amount: amountSchema }),
  /** A sealed bid that the validators keep, and reveal themselves. */
  v.strictObject({
    kind: since(8, v.literal('auction.deposit')),
    ...bidding,
    amount: amountSchema,
    number: countSchema,
  }),
  /** The bidder will bid no more. Once none will, bidding is over. */
  v.strictObject({ kind: since(8, v.literal('auction.pass')), ...bidding }),
  // From the journal: a run answers the invitation of this agent; it waits until a bid is due; it waits no longer.
  v.strictObject({ kind: since(8, v.literal('auction.attend')), ...bidding }),
  v.strictObject({ kind: since(8, v.literal('auction.await')), ...bidding, most: amountSchema }),
  v.strictObject({ kind: since(8, v.literal('auction.free')), id: idSchema }),
]);
export type AuctionCommand = v.InferOutput<typeof commandSchema>;
export type CommandOf<Kind extends AuctionCommand['kind']> = Extract<AuctionCommand, { kind: Kind }>;

export const querySchema = v.variant('kind', [
  namedQuery('auction.named'),
  v.strictObject({ kind: v.literal('auction.inspect'), id: idSchema, opening: v.exactOptional(countSchema) }),
  /** Returns a node's commitments that are not revealed yet. */
  v.strictObject({ kind: v.literal('auction.sealed'), id: idSchema, opening: countSchema, node }),
  /** Returns a page of the bids that are due to be revealed, and of which a node has a copy. `after` is a `next`. */
  v.strictObject({
    kind: since(8, v.literal('auction.copies')),
    node,
    after: v.optional(v.strictTuple([countSchema, countSchema])),
  }),
  /** Returns one page of unfinished auctions in opening order. With `node` or `agent`, only those open to it. */
  v.strictObject({
    kind: v.literal('auction.list'),
    after: countSchema,
    node: v.exactOptional(node),
    agent: since(8, v.exactOptional(agentSchema)),
  }),
  /** Returns the ids of the auctions that have closed last, the latest first. */
  v.strictObject({ kind: since(8, v.literal('auction.latest')) }),
]);
export type AuctionQuery = v.InferOutput<typeof querySchema>;

/** Event topics: changes in one auction, new auctions that invite a node, and new auctions open to all. */
export const topics = {
  auction: (id: string): string => `auction/id/${id}`,
  invited: (node: string): string => `auction/invited/${node}`,
  open: 'auction/open',
  /** Tells a node that it has a copy of a bid that is due to be revealed. */
  copies: (node: string): string => `auction/copies/${node}`,
};

/** Why a bid is refused with `NOT_PERMITTED`. */
export type Forbidden = 'not-invited' | 'bidding-is-over' | 'still-bidding';
