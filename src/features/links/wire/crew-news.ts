/**
 * How a site tells its hub of its crew (docs/protocol/link-reports.md). It names only the peers whose standing has
 * changed, so a flapping neighbour costs the same few bytes in a crew of any size. Pure.
 */
import { isDeepStrictEqual } from 'node:util';
import * as v from 'valibot';
import type { CrewReport } from '../../../base/links/crew-report.ts';
import { maxCrewSize } from './roster.ts';
import { count, label, listOf, siteName, word } from './shapes.ts';

const standingSchema = v.tuple([word, v.boolean(), count, count]);
export type Standing = readonly [peer: string, isReached: boolean, waiting: number, carried: number];

/** A peer of which there is nothing to say is left out. */
export const crewStateSchema = v.object({
  crew: label,
  via: v.optional(siteName),
  peers: listOf(standingSchema, maxCrewSize) as v.GenericSchema<unknown, Standing[]>,
});
export type CrewState = v.InferOutput<typeof crewStateSchema>;

export const crewNewsSchema = v.object({ ...crewStateSchema.entries, isWhole: v.boolean() });
export type CrewNews = v.InferOutput<typeof crewNewsSchema>;

export const isNotable = ([, isReached, waiting, carried]: Standing): boolean => isReached || waiting + carried > 0;

const byPeer = (peers: readonly Standing[]): Map<string, Standing> => new Map(peers.map((one) => [one[0], one]));

/** Returns undefined if nothing has changed. */
export function newsOf(told: CrewState | undefined, now: CrewState): CrewNews | undefined {
  const whole = { ...now, isWhole: true };
  if (told?.crew !== now.crew || told.via !== now.via) return whole;
  const [before, after] = [byPeer(told.peers), byPeer(now.peers)];
  const changed = now.peers.filter((one) => !isDeepStrictEqual(one, before.get(one[0])));
  const gone = told.peers.filter(([peer]) => !after.has(peer)).map(([peer]): Standing => [peer, false, 0, 0]);
  const peers = [...changed, ...gone];
  if (peers.length === 0) return undefined;
  return peers.length < now.peers.length ? { ...now, peers, isWhole: false } : whole;
}

export function withNews(known: CrewState | undefined, { isWhole, ...news }: CrewNews): CrewState {
  const kept = isWhole ? [] : (known?.peers ?? []);
  const peers = [...byPeer([...kept, ...news.peers]).values()].filter(isNotable);
  return { ...news, peers: peers.slice(0, maxCrewSize).sort(([a], [b]) => (a < b ? -1 : 1)) };
}

export function crewReportOf({ peers }: CrewState, at: number): CrewReport {
  return {
    at,
    reaches: peers.flatMap(([peer, isReached]) => (isReached ? [peer] : [])),
    waiting: peers.flatMap(([to, , messages]) => (messages > 0 ? [{ to, messages }] : [])),
    carried: peers.flatMap(([to, , , messages]) => (messages > 0 ? [{ to, messages }] : [])),
  };
}

/** What a node of the hub has heard from a site, and when. */
export const heardSchema = v.object({ site: siteName, at: v.number(), state: crewStateSchema });
export type Heard = v.InferOutput<typeof heardSchema>;
