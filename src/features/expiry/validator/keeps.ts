/**
 * A *keep* is a row which says that a wait in some home names an agent of this one, so that the agent must not expire.
 * Nodes store and release them in the background (`node/survey.ts`), so a wait itself pays nothing for expiry. A keep
 * has no lease: it lasts however long the waiting home is absent.
 */

import { exists, type StoredSave, savesOf } from '../../../agents/shared/states/saves.ts';
import { agentInIds, isLongId } from '../../../base/access/owned-ids.ts';
import { type RowReader, table } from '../../../protocols/store/declare.ts';
import { kindAbove } from '../../../work/host-lists.ts';
import { kindExpiries } from './uptime.ts';

/** `home` is the one that waits. `agent` may be shortened by `agentInIds`, since a delayed call knows no more of a long id. */
export type Keep = [agent: string, home: string];

export const keeps = table<Keep>('expiry.keep');

/** The most keeps of one agent, since they are exempt from the quota. A further home gets its keep when one of these is released. */
const maxHomes = 16;

/** Returns whether the agent exists and is of the kind that its id names. An agent of another kind may have an id that looks like `KIND/KEY`. */
export const isKeyedAgent = (id: string, saves: readonly StoredSave[]): boolean =>
  saves.some((save) => exists(save) && save.kind === kindAbove(id));

export const isKept = (rows: RowReader, id: string): boolean =>
  [...new Set([id, agentInIds(id)])].some((one) => rows.first(keeps, [one]) !== undefined);

export function* keepsOfKind(rows: RowReader, kind: string, after?: Keep): Generator<Keep, undefined> {
  const prefix = `${kind}/`;
  for (const [key] of rows.range(keeps, [], after === undefined ? { from: [prefix] } : { after })) {
    if (!key[0].startsWith(prefix)) return;
    yield key;
  }
}

export const hasKeeps = (rows: RowReader, kind: string): boolean => keepsOfKind(rows, kind).next().done !== true;

/** Returns those of the agents that could expire, and lack a keep of this home. */
export function unkeptAmong(
  rows: RowReader,
  { of: kind, home, ids }: { readonly of: string; readonly home: string; readonly ids: readonly string[] },
): string[] {
  if (rows.get(kindExpiries, [kind])?.afterMs === undefined) return [];
  return ids.filter(
    (id) =>
      kindAbove(id) === kind &&
      !rows.has(keeps, [id, home]) &&
      (isLongId(id) || isKeyedAgent(id, savesOf(rows, id))) &&
      rows.range(keeps, [id]).take(maxHomes).toArray().length < maxHomes,
  );
}
