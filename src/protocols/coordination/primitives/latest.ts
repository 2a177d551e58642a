/** The votes and auctions that are open or have just ended. Most end long before a dashboard could see them open. */
import * as v from 'valibot';
import type { ReadOptions } from '../../store/options.ts';
import { parseReply, type Store, unwrap } from '../../store/store.ts';
import { stateFrom, viewFrom } from './auctions/answers.ts';
import type { AuctionState } from './auctions/auctions.ts';
import { type Decided, toDecided, toProposal } from './proposals/decisions.ts';
import type { Proposal } from './proposals/proposals.ts';
import { fetchRecord, listOpen } from './proposals/queries.ts';

export interface Latest {
  readonly votes: readonly { readonly proposal: Proposal; readonly decided: Decided | undefined }[];
  readonly auctions: readonly AuctionState[];
  /** Whether more are open than these. */
  readonly hasMore: boolean;
}

/** Each one costs a query. */
const maxOpen = 20;
const idsSchema = v.array(v.string());
const openAuctionsSchema = v.array(v.object({ id: v.string() }));

/** Reads the oldest that are open, and the latest that have ended. */
export async function readLatest(store: Store, options: ReadOptions): Promise<Latest> {
  const ask = async <Schema extends v.GenericSchema>(query: { readonly kind: string }, schema: Schema) =>
    parseReply(schema, unwrap(await store.client.query(query, options)));
  const ended = (kind: string): Promise<string[]> => ask({ kind }, idsSchema);
  const auctionsQuery = { kind: 'auction.list', after: 0 };
  const [openVotes, openAuctions] = await Promise.all([
    listOpen(store, {}, maxOpen + 1, options),
    ask(auctionsQuery, openAuctionsSchema).then((page) => page.map(({ id }) => id)),
  ]);
  // These are read second, so that one which ends meanwhile is in both lists, and not in neither.
  const [decided, closed] = await Promise.all([ended('proposals.latest'), ended('auction.latest')]);
  const shown = (open: string[], over: string[]): string[] => [...new Set([...open.slice(0, maxOpen), ...over])];
  const [records, views] = await Promise.all([
    Promise.all(shown(openVotes, decided).map((id) => fetchRecord(store, id, options))),
    Promise.all(shown(openAuctions, closed).map((id) => store.client.query({ kind: 'auction.inspect', id }, options))),
  ]);
  return {
    votes: records.flatMap((record) => (record ? [{ proposal: toProposal(record), decided: toDecided(record) }] : [])),
    auctions: views.filter((view) => view.ok || view.code !== 'NOT_FOUND').map((view) => stateFrom(viewFrom(view))),
    hasMore: Math.max(openVotes.length, openAuctions.length) > maxOpen,
  };
}
