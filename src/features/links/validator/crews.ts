/**
 * The rows of crews. A hub keeps each crew's grant and members, and a site keeps the newest roster that it has seen.
 *
 * Invariant: whatever changes a roster raises its revision, so two rosters of one revision are equal.
 */
import { encodeValue } from '../../../base/encoding/codec.ts';
import type { Value } from '../../../base/value.ts';
import { type Answer, done, type RowContext, type RowReader, table } from '../../../protocols/store/declare.ts';
import { defineRefusals } from '../../../protocols/store/store.ts';
import {
  bannedMember,
  digestOfRoster,
  maxCrewSize,
  maxForgottenSites,
  type RosterContent,
  readRoster,
} from '../wire/roster.ts';
import { type CommandOf, linksTopic, pageBytes } from './commands.ts';
import { bannedPeers, type Hub, keyOf, knownNeighbours, maxSuccessions, payer, type Site, seedRow } from './rows.ts';

export interface CrewRow {
  readonly grant: Uint8Array;
  readonly revision: number;
  readonly size: number;
  /** The latest members that an operator has given up, so that the others stop waiting for them. */
  readonly forgotten: readonly string[];
}

export const crews = table<[name: string], CrewRow>('links.crew');
/** The key of each member. It is `bannedMember` during a ban, and empty while the site has no device. */
const members = table<[crew: string, site: string], string>('links.crewMember');
export const keysOfCrews = table<[crew: string, enrolmentKey: string]>('links.crewKey');
/** The token of the last confirmed restore. Rosters that the restore has lost have lower revisions. */
export const leastRevision = table<[], number>('links.leastRevision');
/** The hub's earlier keys, while it has a crew. Couriers may still bring batches that were sealed to them. */
export const formerSeeds = table<[key: string], Uint8Array>('links.formerSeed');
export const rosterRow = table<[], Uint8Array>('links.roster');
/** It is apart, so that a device learns of a new roster without reading the old one. */
const rosterDigest = table<[], string>('links.rosterDigest');

const reasons = ['no-crew', 'crew-full', 'crew-in-use'] as const;
export type CrewReason = (typeof reasons)[number];
const { refused } = defineRefusals({ handled: reasons });

export const isFull = (rows: RowReader, crew: string | undefined): boolean =>
  crew !== undefined && (rows.get(crews, [crew])?.size ?? 0) >= maxCrewSize;

/** Returns a refusal unless the crew exists, and has room for the site if one is named. */
export function refuseCrew(rows: RowReader, crew: string | undefined, site?: string): Answer | undefined {
  if (crew === undefined) return undefined;
  if (!rows.has(crews, [crew])) return refused('NOT_FOUND', { reason: 'no-crew', name: crew });
  const isNew = site !== undefined && !rows.has(members, [crew, site]);
  if (isNew && isFull(rows, crew)) return refused('LIMIT_EXCEEDED', { reason: 'crew-full', name: crew });
  return undefined;
}

/** Call it before a site's row is saved. Returns whether the roster of its former or its present crew has changed. */
export function enlist(name: string, former: string | undefined, site: Partial<Site>, context: RowContext): boolean {
  const { rows } = context;
  const { crew, device, grant } = site;
  const revise = (of: string, by: number, forgotten: readonly string[]): void => {
    const row = rows.get(crews, [of]) as CrewRow;
    const others = row.forgotten.filter((one) => one !== name);
    const changed = { size: row.size + by, forgotten: [...others, ...forgotten].slice(-maxForgottenSites) };
    rows.put(crews, [of], { ...row, ...changed, revision: context.nextToken() }, payer);
  };
  const hasLeft = former !== undefined && former !== crew;
  if (hasLeft) {
    rows.delete(members, [former, name]);
    revise(former, -1, grant === undefined ? [name] : []);
  }
  if (crew === undefined) return hasLeft;
  const key = rows.has(bannedPeers, [name]) ? bannedMember : (device?.key ?? '');
  if (rows.get(members, [crew, name]) === key) return false;
  rows.put(members, [crew, name], key, payer);
  revise(crew, former === crew ? 0 : 1, []);
  return true;
}

/** Returns any member of the crew if its grant has changed. The hub's nodes follow only the rows of sites. */
export function defineCrew({ name, grant }: CommandOf<'defineCrew'>, context: RowContext): string | undefined {
  const { rows } = context;
  const row = rows.get(crews, [name]);
  if (row !== undefined && Buffer.compare(row.grant, grant) === 0) return undefined;
  rows.put(crews, [name], { size: 0, forgotten: [], ...row, grant, revision: context.nextToken() }, payer);
  return rows.first(members, [name])?.[0][1];
}

/** Call it before the hub's key is rotated. */
export function keepSeed(hub: Hub, { rows }: RowContext): void {
  const dropped = hub.successions.at(-maxSuccessions)?.key;
  if (dropped !== undefined && rows.has(formerSeeds, [dropped])) rows.delete(formerSeeds, [dropped]);
  if (rows.first(crews, []) !== undefined)
    rows.put(formerSeeds, [keyOf(hub)], rows.get(seedRow, []) as Uint8Array, payer);
}

export function onDeleteCrew({ name }: CommandOf<'deleteCrew'>, { rows }: RowContext): Answer {
  const site = rows.first(members, [name])?.[0][1];
  const user = site ?? rows.first(keysOfCrews, [name])?.[0][1];
  if (user !== undefined)
    return refused('CONFLICT', { reason: 'crew-in-use', name, sort: site === undefined ? 'key' : 'site', user });
  rows.delete(crews, [name]);
  return done();
}

/** Returns what the hub signs of a crew, with each key as text. */
export function contentOf(rows: RowReader, crew: string): Omit<RosterContent, 'hub'> | undefined {
  const row = rows.get(crews, [crew]);
  if (row === undefined) return undefined;
  return {
    crew,
    revision: Math.max(row.revision, rows.get(leastRevision, []) ?? 0),
    grant: row.grant,
    sites: Array.from(rows.range(members, [crew]), ([[, name], key]) => [name, key]),
    forgotten: [...row.forgotten],
  };
}

/** Returns what a device of a site in a crew reads with its link. */
export function crewOfSite(rows: RowReader): Record<string, Value> | undefined {
  const digest = rows.get(rosterDigest, []);
  if (digest === undefined) return undefined;
  const banned = rows.range(bannedPeers, []).flatMap(([[name]]) => (rows.has(knownNeighbours, [name]) ? [name] : []));
  return { rosterDigest: digest, banned: banned.toArray() };
}

export function onRemember({ name, addresses }: CommandOf<'remember'>, { rows }: RowContext): Answer {
  rows.put(knownNeighbours, [name], addresses, payer);
  return done();
}

/** Returns the addresses of as many members as fit into an answer. With usual names, that is all. */
export function rememberedIn(rows: RowReader): Value {
  const signed = rows.get(rosterRow, []);
  let room = pageBytes;
  return [...((signed && readRoster(signed)?.keys.keys()) ?? [])].flatMap((name) => {
    const entry = [name, rows.get(knownNeighbours, [name]) ?? []];
    room -= encodeValue(entry).length;
    return room < 0 ? [] : [entry];
  });
}

/** A compare-and-set at a site. The device that gives it has checked the signature. */
export function onKeepRoster({ former, roster }: CommandOf<'keepRoster'>, context: RowContext): Answer {
  const { rows } = context;
  if (former !== rows.get(rosterDigest, [])) return done(false);
  if (roster === undefined) {
    rows.delete(rosterRow, []);
    rows.delete(rosterDigest, []);
  } else {
    rows.put(rosterRow, [], roster, payer);
    rows.put(rosterDigest, [], digestOfRoster(roster), payer);
    for (const name of readRoster(roster)?.keys.keys() ?? [])
      if (!rows.has(knownNeighbours, [name])) rows.put(knownNeighbours, [name], [], payer);
  }
  context.emit(linksTopic, true);
  return done(true);
}
