/** One auction as the ordered state stores it, and its public view. */
import * as v from 'valibot';
import type { NodeId } from '../../../../base/identity/node-id.ts';
import type { Value } from '../../../../base/value.ts';
import { bytes, node, whole as wholeFrom } from '../../../store/declare.ts';
import type { NamedQuery, Naming } from '../named.ts';
import type { Bidder, BidReceipt } from './auctions.ts';
import { copiesSchema, idSchema } from './commands.ts';
import { agentSchema, amountSchema, configSchema } from './config.ts';
import { ranked, type StandingBid } from './outcome.ts';

const whole = wholeFrom();
const bidderSchema = v.strictObject({ agent: agentSchema, node });
const receiptSchema = v.strictObject({ ...bidderSchema.entries, amount: amountSchema });
const phaseSchema = v.picklist(['bidding', 'revealing', 'closed']);

const entrySchema = v.strictObject({
  ...bidderSchema.entries,
  /** The position of this bid in the log. It breaks ties. */
  order: whole,
  number: whole,
  /** Only for a sealed bid. */
  commitment: v.exactOptional(bytes()),
  sealed: v.exactOptional(bytes()),
  copies: v.exactOptional(copiesSchema),
  /** Absent until a sealed bid is revealed. */
  amount: v.exactOptional(amountSchema),
  /** The amount of a sealed bid that the validators keep. No query shows it. */
  deposit: v.exactOptional(amountSchema),
});
export type Entry = v.InferOutput<typeof entrySchema>;

export const resultSchema = v.strictObject({
  sold: v.boolean(),
  winner: v.exactOptional(bidderSchema),
  price: v.exactOptional(amountSchema),
  bids: v.array(receiptSchema),
  unrevealed: v.array(bidderSchema),
  token: v.exactOptional(whole),
  closedAt: whole,
});
export type OrderedResult = v.InferOutput<typeof resultSchema>;

/** The fields that are both stored and public. */
const shownEntries = {
  id: idSchema,
  opening: whole,
  terms: configSchema,
  openedAt: whole,
  phase: phaseSchema,
  endsAt: whole,
  result: v.exactOptional(resultSchema),
};

/** A run that waits for the result, that answers the invitation of `agent`, or that waits to bid at `most` for it. */
const runSchema = v.strictObject({
  call: v.strictTuple([whole, v.number()]),
  hasOpened: v.exactOptional(v.literal(true)),
  agent: v.exactOptional(agentSchema),
  most: v.exactOptional(amountSchema),
});
export type WaitingRun = v.InferOutput<typeof runSchema>;

const recordSchema = v.strictObject({
  ...shownEntries,
  opener: node,
  /** Turns `openedAt` and `endsAt`, which are stored as agreed times, into dates. */
  dateOffset: v.exactOptional(v.number()),
  /** The current price of a Dutch auction. */
  price: whole,
  nextOrder: whole,
  entries: v.array(entrySchema),
  /** A closed auction counts as finished only when no run waits for its result. */
  runs: v.exactOptional(v.array(runSchema)),
  /** The bidders that will bid no more. */
  passed: v.exactOptional(v.array(agentSchema)),
});
type StoredRecord = v.InferOutput<typeof recordSchema>;

export interface AuctionRecord extends Omit<StoredRecord, 'entries'> {
  /** The current bid of each bidder, oldest first. Cleared on closing, when the result replaces it. */
  entries: Map<string, Entry>;
}

/** Identifies a bidder by node and agent, because a node may bid only for its own agents. */
export const bidderKey = (node: NodeId, agent: string): string => `${node}/${agent}`;

export const bidderOf = ({ agent, node }: Bidder): Bidder => ({ agent, node });
export const receiptOf = ({ agent, node, amount }: BidReceipt): BidReceipt => ({ agent, node, amount });

export function standing(record: AuctionRecord): StandingBid[] {
  return [...record.entries.values()].flatMap(({ agent, node, order, amount }) =>
    amount === undefined ? [] : [{ agent, node, order, amount }],
  );
}

/** Yields the invited and the actual bidders of each unfinished auction. The records are in opening order. */
export function* biddersIn(records: Iterable<AuctionRecord>, { after }: NamedQuery): Naming {
  for (const { opening, phase, terms, entries } of records) {
    if (phase === 'closed' || opening <= (after?.[1] ?? -1)) continue;
    yield [['', opening, 0], (terms.bidders ?? [...entries.values()]).map(({ agent }) => agent)];
  }
}

export function leaderOf(record: AuctionRecord): StandingBid | undefined {
  return record.terms.mechanism === 'english' ? ranked(standing(record))[0] : undefined;
}

/** Returns the lowest amount that can lead or win now. */
export function minimumOf(record: AuctionRecord): number {
  const { terms } = record;
  if (terms.mechanism === 'dutch') return record.price;
  if (terms.mechanism !== 'english') return terms.reserve;
  const leader = leaderOf(record);
  return leader === undefined ? terms.startPrice : leader.amount + terms.increment;
}

export const viewSchema = v.strictObject({
  ...shownEntries,
  bids: v.array(v.strictObject({ ...bidderSchema.entries, amount: v.exactOptional(amountSchema) })),
  minimum: v.number(),
  leader: v.exactOptional(receiptSchema),
});
export type AuctionView = v.InferOutput<typeof viewSchema>;

export function viewOf(record: AuctionRecord): AuctionView {
  const {
    opener: _,
    price: __,
    nextOrder: ___,
    runs: _runs,
    passed: _passed,
    entries,
    dateOffset = 0,
    ...shown
  } = record;
  const leader = leaderOf(record);
  return {
    ...shown,
    openedAt: shown.openedAt + dateOffset,
    endsAt: shown.endsAt + dateOffset,
    bids: [...entries.values()].map((entry) => ({
      ...bidderOf(entry),
      ...(entry.amount === undefined ? {} : { amount: entry.amount }),
    })),
    minimum: minimumOf(record),
    ...(leader === undefined ? {} : { leader: receiptOf(leader) }),
  };
}

export function statementOf(record: AuctionRecord, result: OrderedResult): Value {
  const { id, opening, terms } = record;
  const { resource, mechanism, reserve } = terms;
  return { auction: id, opening, resource, mechanism, reserve, ...result };
}

export const snapshotSchema = v.strictObject({
  /** In opening order. */
  auctions: v.array(recordSchema),
  /** The ids of the closed auctions, in closing order. */
  finished: v.array(idSchema),
});

export const recordSnapshot = ({ entries, ...rest }: AuctionRecord): StoredRecord => ({
  ...rest,
  entries: [...entries.values()],
});

export const recordFrom = ({ entries, ...rest }: StoredRecord): AuctionRecord => ({
  ...rest,
  entries: new Map(entries.map((entry) => [bidderKey(entry.node, entry.agent), entry])),
});
