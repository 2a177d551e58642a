/**
 * The rows by which sleeping agents are found.
 *
 * What the agents of a kind share is stored once, as the kind's *description*. An agent's zone and metadata are its
 * *listing*, with a *posting* for each of its terms. The command that stores a state brings its listing.
 *
 * An *edition* names the code that makes a kind's metadata, and 0 stands for none. A new edition starts a *sweep*, in
 * which a host lists all agents anew. An agent that other code saves afterwards is marked as *stale*, for that host.
 *
 * Invariant: the listing of an agent follows from its stored state by the edition of its kind, unless the agent is stale,
 * or lies beyond the cursor of a sweep.
 */

import { type RowCommandContext, type RowReader, table } from '../../../protocols/store/declare.ts';
import { type Listing, staleTopic } from './commands.ts';
import { decodeMetadata, defaultZone, type Metadata, termsOf } from './terms.ts';

/** The cursor is the last id that the sweep has passed, or '' at its start. Without one, there is no sweep. */
export const editions = table<[kind: string], readonly [edition: number, cursor?: string]>('states.edition');
export const stale = table<[kind: string, id: string]>('states.stale');
export const postings = table<[kind: string, term: string, id: string]>('states.posting');
const listings = table<[kind: string, id: string], Listed>('states.listing');

export type Listed = readonly [zone: string, metadata: string];

/** An agent with this listing has no row. */
const unlisted: Listed = [defaultZone, ''];

export const listedOf = (rows: RowReader, kind: string, id: string): Listed =>
  rows.get(listings, [kind, id]) ?? unlisted;

/** The schema of the commands has checked the metadata. */
const termsIn = ([zone, metadata]: Listed): Set<string> => termsOf(zone, decodeMetadata(metadata) as Metadata);

/** Writes only what has changed. */
export function putListed(kind: string, id: string, listed: Listed, { rows, client }: RowCommandContext): void {
  const isSame = ([zone, metadata]: Listed): boolean => zone === listed[0] && metadata === listed[1];
  const before = listedOf(rows, kind, id);
  if (isSame(before)) return;
  const payer = { node: client, name: kind };
  const were = termsIn(before);
  const are = termsIn(listed);
  for (const term of were.difference(are)) rows.delete(postings, [kind, term, id]);
  for (const term of are.difference(were)) rows.put(postings, [kind, term, id], true, payer);
  if (isSame(unlisted)) rows.delete(listings, [kind, id]);
  else rows.put(listings, [kind, id], listed, payer);
}

/** Call it when an agent was created, or has saved. Without a listing, the code that did so has no metadata. */
export function list(kind: string, id: string, listing: Listing | undefined, context: RowCommandContext): void {
  if (!id.startsWith(`${kind}/`)) return;
  const { rows, client } = context;
  const [edition] = rows.get(editions, [kind]) ?? [0];
  const [zone, madeBy, metadata] = listing ?? [defaultZone, 0, ''];
  // Code without metadata leaves the last that is known, until a host has made the right one.
  const isKept = madeBy === 0 && edition !== 0;
  putListed(kind, id, [zone, isKept ? listedOf(rows, kind, id)[1] : metadata], context);
  if (madeBy === edition) {
    if (rows.has(stale, [kind, id])) rows.delete(stale, [kind, id]);
  } else if (!rows.has(stale, [kind, id])) {
    rows.put(stale, [kind, id], true, { node: client, name: kind });
    context.emit(staleTopic(kind), undefined);
  }
}

/** Call it when an agent no longer exists. */
export function unlist(kind: string, id: string, context: RowCommandContext): void {
  putListed(kind, id, unlisted, context);
  if (context.rows.has(stale, [kind, id])) context.rows.delete(stale, [kind, id]);
}
