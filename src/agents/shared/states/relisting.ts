/** The commands by which a host describes its kind, and brings the listings of its agents up to date (`listing-rows.ts`). */

import { type Answer, done, type RowCommandContext, type RowReader } from '../../../protocols/store/declare.ts';
import { descriptions } from '../../../work/gone.ts';
import { cleaningKinds, setOnDelete } from './cleanup-rows.ts';
import { backlogIds, type CommandOf } from './commands.ts';
import { editions, listedOf, putListed, stale } from './listing-rows.ts';
import { countOf, exists, pageOfSaves, published, type StoredSave, savesOf } from './saves.ts';
import { versionOf } from './version-vector.ts';

const isOf =
  (kind: string) =>
  (save: StoredSave): boolean =>
    save.kind === kind && exists(save);

export function describeKind(command: CommandOf<'describe'>, context: RowCommandContext): Answer {
  const { of, description, edition, onDelete } = command;
  const { rows, client } = context;
  if (onDelete !== undefined) setOnDelete(of, onDelete, context);
  if (description === undefined) rows.delete(descriptions, [of]);
  else rows.put(descriptions, [of], description, { node: client, name: of });
  const [before] = rows.get(editions, [of]) ?? [0];
  if (edition !== before) putEdition(of, edition, countOf(rows, of) > 0 ? '' : undefined, context);
  return done();
}

function putEdition(kind: string, edition: number, cursor: string | undefined, context: RowCommandContext): void {
  const { rows, client: node } = context;
  if (edition === 0 && cursor === undefined) rows.delete(editions, [kind]);
  else rows.put(editions, [kind], cursor === undefined ? [edition] : [edition, cursor], { node, name: kind });
}

/** Reads the fields that a feature adds to the answer of `states.backlog`. */
export type BacklogFields = (rows: RowReader, kind: string) => object | undefined;

/** Returns what is stored of a kind, and the next agents to be listed anew: those of the sweep, and then stale ones. */
export function backlogOf(rows: RowReader, kind: string, added: readonly BacklogFields[]) {
  const [edition, cursor] = rows.get(editions, [kind]) ?? [0];
  const onDelete = rows.has(cleaningKinds, [kind]) && { onDelete: true };
  const stored = { description: rows.get(descriptions, [kind]), edition, ...onDelete };
  for (const fieldsOf of added) Object.assign(stored, fieldsOf(rows, kind));
  if (cursor === undefined) {
    const ids = rows.range(stale, [kind]).map(([[, id]]) => id);
    return { ...stored, ids: [...ids.take(backlogIds)] };
  }
  const { found, next } = pageOfSaves(rows, `${kind}/`, cursor === '' ? undefined : cursor, backlogIds);
  const ids = [...found].flatMap(([id, saves]) => (saves.some(isOf(kind)) ? [id] : []));
  return { ...stored, ids, step: { from: cursor, to: next } };
}

/** Changes nothing that has moved on since the host has read it: the edition, an agent's state, or the cursor. */
export function relist({ of, edition, agents, step }: CommandOf<'relist'>, context: RowCommandContext): Answer {
  const { rows } = context;
  const [current, cursor] = rows.get(editions, [of]) ?? [0];
  if (edition !== current) return done();
  for (const [id, version, metadata] of agents) {
    const saves = savesOf(rows, id).filter(({ kind }) => kind === of);
    if (!id.startsWith(`${of}/`) || !saves.some(exists) || versionOf(published(saves)) !== version) continue;
    if (metadata !== undefined) putListed(of, id, [listedOf(rows, of, id)[0], metadata], context);
    rows.delete(stale, [of, id]);
  }
  if (step !== undefined && step.from === cursor) putEdition(of, edition, step.to, context);
  return done();
}
