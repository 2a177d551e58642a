/**
 * The rows of saves. They are the record of an agent too: one that sleeps and has no input is a single row.
 *
 * An agent *exists* while it has a row that is no deletion. One that has never saved has a row without a state.
 */

import { isNamedAfter } from '../../../base/access/owned-ids.ts';
import { encodeReference } from '../../../base/encoding/value-reference.ts';
import { userIn } from '../../../base/links/users.ts';
import {
  type ChargedRows,
  type Payer,
  type RangeOptions,
  type RowCommandContext,
  type RowContext,
  type RowDeadline,
  type RowReader,
  shareOf,
  table,
} from '../../../protocols/store/declare.ts';
import { resetIdleTime } from '../../../work/expiring-kinds.ts';
import { forgetOrphan } from '../../../work/holds.ts';
import { type OrderedSave, savedTopic, sizeOf } from './commands.ts';
import { blockBytes, filterBytes, hasBits, positionOf, setBits } from './id-filter.ts';
import { unlist } from './listing-rows.ts';
import { chains, dropPatches, minPatchedBytes } from './patch-rows.ts';
import { agentRules } from './rules.ts';
import { fencedAfter, fencedBranch, type VersionVector } from './version-vector.ts';

/** How long a deletion is remembered, so that an earlier save that arrives late stays deleted. Milliseconds. */
export const deletionMs = 24 * 60 * 60_000;

export interface StoredSave extends OrderedSave {
  /** The time until which this save is remembered, if it is a deletion. */
  readonly until?: number | undefined;
  /** The deletion was an expiry. */
  readonly hasExpired?: true;
}

type Row = readonly [
  kind: string,
  savedAt: number,
  state?: Uint8Array,
  lineage?: VersionVector,
  until?: number,
  hasExpired?: true,
];

const saves = table<readonly [id: string, branch: number], Row>('states.save');
export const inputs = table<[id: string], Uint8Array>('states.input');
/** How many agents of a kind exist. */
const counts = table<[kind: string], number>('states.count');
const filter = table<[block: number], Uint8Array>('states.filter');
/** The number of changes of the filter. */
const filterVersion = table<[], number>('states.version');

export const exists = ({ until }: StoredSave): boolean => until === undefined;

/** The short key of the fenced branch. */
const fencedKey = -1;
const keyOf = (id: string, { lineage }: StoredSave) =>
  [id, lineage?.branch === fencedBranch ? fencedKey : (lineage?.branch ?? 0)] as const;

/** The lineage of an agent that has only fenced saves follows from its timestamp, and is left out. */
function pack({ kind, savedAt, state, lineage, until, hasExpired }: StoredSave): Row {
  const isPlain =
    lineage?.branch === fencedBranch &&
    lineage.seen.length === 0 &&
    lineage.claimedAt === savedAt &&
    lineage.claim === Number.MAX_SAFE_INTEGER;
  const row = [kind, savedAt, state, isPlain ? undefined : lineage, until, hasExpired];
  return row.slice(0, row.findLastIndex((field) => field !== undefined) + 1) as unknown as Row;
}

function unpack(branch: number, [kind, savedAt, state, given, until, hasExpired]: Row): StoredSave {
  const lineage = given ?? (branch === fencedKey ? fencedAfter([], savedAt).lineage : undefined);
  return {
    kind,
    savedAt,
    ...(lineage && { lineage }),
    ...(state && { state }),
    ...(until !== undefined && { until }),
    ...(hasExpired && { hasExpired }),
  };
}

const noHash = '0'.repeat(64);

/** Returns the save that a row stands for. The base of a patched one is hidden, so nothing can take it for the state. */
function saveIn(rows: RowReader, id: string, branch: number, row: Row): StoredSave {
  const save = unpack(branch, row);
  const chain = branch === fencedKey && sizeOf(save) >= minPatchedBytes ? rows.get(chains, [id]) : undefined;
  if (chain === undefined) return save;
  const state = encodeReference({ hash: noHash, bytes: chain.size });
  return { ...save, ...fencedAfter([save], chain.savedAt), state, isPatched: true };
}

/** Returns the last fenced save that was stored whole. */
export function baseOf(rows: RowReader, id: string): StoredSave | undefined {
  const row = rows.get(saves, [id, fencedKey]);
  return row && unpack(fencedKey, row);
}

export const subjectOfBase = (rows: ChargedRows, id: string): string | undefined =>
  rows.subjectOf(saves, [id, fencedKey]);

export function putBase(id: string, base: StoredSave, payer: Payer, { rows }: RowContext): void {
  rows.put(saves, [id, fencedKey], pack(base), payer);
}

export const savesOf = (rows: RowReader, id: string): readonly StoredSave[] => [
  ...rows.range(saves, [id]).map(([[, branch], row]) => saveIn(rows, id, branch, row)),
];

/** Returns the saves as clients get them. */
export const published = (kept: readonly StoredSave[]) =>
  kept
    .filter(({ savedAt }) => savedAt > 0)
    .map(({ until: _, hasExpired: __, ...save }) => ({ ...save, lineage: save.lineage as never }));

export const countOf = (rows: RowReader, kind: string): number => rows.get(counts, [kind]) ?? 0;

/** Yields the names of the kinds that have agents. */
export const kindsFrom = (rows: RowReader, after: string | undefined): Iterable<string> =>
  rows.range(counts, [], { after: after === undefined ? undefined : [after] }).map(([[kind]]) => kind);

/** Returns the first id from this one on that has a save or a deletion. */
export const firstIdFrom = (rows: RowReader, id: string): string | undefined =>
  rows.first(saves, [], { from: [id] })?.[0][0];

export const hasSaves = (rows: RowReader): boolean => rows.first(saves, []) !== undefined;

/** Returns the saves of at most `most` ids with a prefix, and the last of those ids if more follow. */
export function pageOfSaves(rows: RowReader, prefix: string, after: string | undefined, most: number) {
  const found = new Map<string, StoredSave[]>();
  const range: RangeOptions<[string, number]> = { from: [prefix], after: after === undefined ? undefined : [after] };
  for (const [[id, branch], row] of rows.range(saves, [], range)) {
    if (!id.startsWith(prefix)) break;
    if (found.size === most && !found.has(id)) return { found, next: [...found.keys()].at(-1) };
    found.set(id, [...(found.get(id) ?? []), saveIn(rows, id, branch, row)]);
  }
  return { found, next: undefined };
}

/** Returns whether a subject is that of a stored link. An application's own subjects may also begin with `link:`. */
export type IsOfLink = (rows: RowReader, subject: string | undefined) => boolean;

/** The subject whose call has changed a state. */
export interface Writer {
  /** The subject of each call whose changes the save has, in their order. */
  readonly subjects: readonly (string | undefined)[];
  readonly isOfLink: IsOfLink;
}

/**
 * Returns the subject that pays for a state after a change. Nobody pays for what others may have added: a state is a
 * subject's only while no one else has saved it, or if the agent is named after that subject.
 */
export function payerAfter(
  rows: RowReader,
  id: string,
  former: string | undefined,
  { subjects, isOfLink }: Writer,
): string | undefined {
  // A link that names no user counts as the server.
  const userOf = (one: string | undefined): string | undefined => (isOfLink(rows, one) ? userIn(one) : one);
  return subjects.reduce((payer, writer) => {
    if (writer === payer) return writer;
    const subject = userOf(writer) === undefined ? payer : writer;
    const user = userOf(subject);
    return user !== undefined && isNamedAfter(id, user) ? subject : undefined;
  }, former);
}

interface Replacing {
  readonly before: readonly StoredSave[];
  readonly stay?: readonly StoredSave[];
  readonly subject?: string | undefined;
}

/** Replaces the saves `before` of an agent by `save` and those of them that `stay`. */
export function putSave(
  id: string,
  save: StoredSave,
  { before, stay = [], subject }: Replacing,
  context: RowCommandContext,
): void {
  const { rows, client: node } = context;
  const payer = { node, name: save.kind, share: shareOf(subject, 'agent', id) };
  const key = keyOf(id, save);
  const isElsewhere = (other: StoredSave): boolean => keyOf(id, other)[1] !== key[1];
  for (const other of before) {
    if (stay.includes(other) && isElsewhere(other)) continue;
    if (isElsewhere(other)) rows.delete(saves, keyOf(id, other));
    if (other.isPatched) dropPatches(id, other.savedAt, context);
  }
  rows.put(saves, key, pack(save), payer);
  if (save.savedAt > 0) announceSave(id, save.kind, context);
  if (save.until !== undefined) context.schedule({ at: save.until, key: id, kind: 'retention' }, payer);
  const isAlike = (other: StoredSave): boolean => exists(other) && other.kind === save.kind;
  if (before.length > 0 && exists(save) && before.every(isAlike)) return;
  const kindsIn = (all: readonly StoredSave[]): Set<string> => new Set(all.filter(exists).map(({ kind }) => kind));
  const were = kindsIn(before);
  const are = kindsIn([save, ...stay.filter(isElsewhere)]);
  for (const kind of were.symmetricDifference(are)) addToCount(kind, are.has(kind) ? 1 : -1, context);
  resetIdleTime(id, context);
  for (const kind of were.difference(are)) {
    rows.delete(inputs, [id]);
    forgetOrphan(kind, id, context);
    unlist(kind, id, context);
  }
}

export function announceSave(id: string, kind: string, context: RowContext): void {
  if (context.follows(agentRules.saveEvents) && id.startsWith(`${kind}/`)) context.emit(savedTopic(kind), id);
}

export function removeOnlySave(id: string, save: StoredSave, context: RowCommandContext): void {
  context.rows.delete(saves, keyOf(id, save));
  addToCount(save.kind, -1, context);
  unlist(save.kind, id, context);
  resetIdleTime(id, context);
}

function addToCount(kind: string, by: number, { rows, client: node }: RowCommandContext): void {
  const count = countOf(rows, kind) + by;
  if (count === 0) rows.delete(counts, [kind]);
  else rows.put(counts, [kind], count, { node, name: kind });
}

export function forgetDeletion({ key, at }: RowDeadline, { rows }: RowContext): void {
  for (const [row, [, , , , until]] of rows.range(saves, [key as string])) if (until === at) rows.delete(saves, row);
}

export function addToFilter(texts: readonly string[], payer: Payer, { rows }: RowContext): void {
  for (const text of texts) {
    const { block, bits } = positionOf(text);
    const stored = rows.get(filter, [block]) ?? new Uint8Array(blockBytes);
    if (hasBits(stored, bits)) continue;
    const bytes = new Uint8Array(stored);
    setBits(bytes, bits);
    rows.put(filter, [block], bytes, payer);
    rows.put(filterVersion, [], (rows.get(filterVersion, []) ?? 0) + 1, payer);
  }
}

/** Returns the filter's version, and its bytes unless that is `known`. */
export function filterOf(rows: RowReader, known: number): { version: number; bytes?: Uint8Array } {
  const version = rows.get(filterVersion, []) ?? 0;
  if (version === known || version === 0) return { version };
  const bytes = new Uint8Array(filterBytes);
  for (const [[block], bits] of rows.range(filter, [])) bytes.set(bits, block * blockBytes);
  return { version, bytes };
}
