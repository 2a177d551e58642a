/**
 * The archive: the saved states of agents that the validators keep, until the application deletes them.
 *
 * Intuition: saves arrive late and twice, because they are accepted without a quorum. So their lineages order them, not
 * their arrival. A save replaces those that it includes. Saves that conflict are all kept, for the agent's next host.
 * A deletion is a save without a state.
 *
 * Invariant: no save of an agent includes another one that is kept.
 */
import * as v from 'valibot';
import { valueBytes } from '../../base/encoding/value-reference.ts';
import { type Answer, done, refused } from '../../protocols/coordination/machine/context.ts';
import { maxNameLength } from '../../protocols/coordination/machine/limits.ts';
import type {
  Need,
  RowCommandContext,
  RowContext,
  RowDeadline,
  RowReducer,
} from '../../protocols/coordination/machine/row-reducer.ts';
import { type RowReader, table } from '../../protocols/coordination/machine/rows.ts';
import { bytesOf, name, storedValue, whole } from '../../protocols/coordination/machine/shapes.ts';
import { blockBytes, filterBytes, placeOf, setBits } from './id-filter.ts';
import { includes, isSameSave, lineageSchema, type SaveName } from './lineage.ts';

/** The most conflicting saves of one agent. They fit into one answer. */
export const maxConflicts = 3;
/** How long a deletion is remembered, so that an earlier save that arrives late stays deleted. Milliseconds. */
export const deletionMs = 24 * 60 * 60_000;
/** The most saves in a page of the list. Their ids and kinds fit into one answer. */
const pageSaves = 100;

const save = v.strictObject({
  kind: name,
  savedAt: whole(1),
  lineage: v.optional(lineageSchema),
  /** Encoded, or a reference. */
  state: v.optional(storedValue),
});
const command = v.strictObject({
  kind: v.literal('states.save'),
  id: name,
  save,
  need: v.picklist(['new', 'open']),
});
const query = v.variant('kind', [
  v.strictObject({ kind: v.literal('states.get'), id: name }),
  v.strictObject({
    kind: v.literal('states.page'),
    prefix: v.pipe(v.string(), v.maxLength(maxNameLength)),
    after: v.optional(name),
  }),
  /** The answer has no bytes if `version` is still that of the filter. */
  v.strictObject({ kind: v.literal('states.filter'), version: whole() }),
]);

export interface ArchivedSave extends SaveName {
  readonly kind: string;
  readonly state?: Uint8Array | undefined;
}

type Command = v.InferOutput<typeof command>;
type Query = v.InferOutput<typeof query>;

/** `until` is set on a deletion. */
const saves = table<readonly [id: string, branch: number], readonly [save: Command['save'], until?: number]>(
  'states.save',
);
const filter = table<[block: number], Uint8Array>('states.filter');
/** The number of changes of the filter. */
const filterVersion = table<[], number>('states.version');

const deadlineOf = (id: string, at: number): RowDeadline => ({ at, key: id, kind: 'retention' });

export class ArchiveReducer implements RowReducer<Command, Query> {
  readonly name = 'states';
  readonly commands = command;
  readonly queries = query;

  needOf({ save, need }: Command): Need {
    return save.state === undefined ? 'end' : need;
  }

  apply({ id, save }: Command, context: RowCommandContext): Answer {
    const { rows } = context;
    const kept = [...rows.range(saves, [id])];
    if (kept.some(([, [other]]) => !isSameSave(other, save) && replaces(other, save))) return done();
    const rivals = kept.filter(([, [other]]) => !replaces(save, other));
    if (rivals.length >= maxConflicts) return refused('CONFLICT', { id });
    for (const row of kept) if (!rivals.includes(row)) rows.delete(saves, row[0]);
    const payer = { node: context.client, name: save.kind };
    const key = [id, save.lineage?.branch ?? 0] as const;
    if (save.state === undefined) {
      const until = context.time + deletionMs;
      rows.put(saves, key, [save, until], payer);
      context.schedule(deadlineOf(id, until), payer);
      return done();
    }
    rows.put(saves, key, [save], payer);
    for (const text of [id, kindMark(save.kind)]) {
      const { block, bits } = placeOf(text);
      const bytes = Uint8Array.from(rows.get(filter, [block]) ?? new Uint8Array(blockBytes));
      if (!setBits(bytes, bits)) continue;
      rows.put(filter, [block], bytes, payer);
      rows.put(filterVersion, [], (rows.get(filterVersion, []) ?? 0) + 1, payer);
    }
    return done();
  }

  query(query: Query, rows: RowReader): Answer {
    if (query.kind === 'states.get') return done([...rows.range(saves, [query.id]).map(([, [save]]) => save)]);
    if (query.kind === 'states.page') return done(page(rows, query));
    const version = rows.get(filterVersion, []) ?? 0;
    if (version === query.version || version === 0) return done({ version });
    const bytes = new Uint8Array(filterBytes);
    for (const [[block], bits] of rows.range(filter, [])) bytes.set(bits, block * blockBytes);
    return done({ version, bytes });
  }

  expire({ key, at }: RowDeadline, { rows }: RowContext): void {
    for (const [row, [, until]] of rows.range(saves, [key as string])) if (until === at) rows.delete(saves, row);
  }

  isBlank(rows: RowReader): boolean {
    return rows.first(saves, []) === undefined;
  }
}

/** Lists each id once, with the size of its conflicting saves together. */
function page(rows: RowReader, { prefix, after }: Query & { kind: 'states.page' }): v.InferOutput<typeof pageSchema> {
  const found = new Map<string, [id: string, kind: string, bytes: number]>();
  const listed = () => [...found.values()].filter(([, , bytes]) => bytes > 0);
  for (const [[id], [save]] of rows.range(saves, [], {
    from: [prefix],
    after: after === undefined ? undefined : [after],
  })) {
    if (!id.startsWith(prefix)) break;
    if (found.size === pageSaves && !found.has(id)) return { saves: listed(), next: [...found.keys()].at(-1) };
    found.set(id, [id, save.kind, (found.get(id)?.[2] ?? 0) + sizeOf(save)]);
  }
  return { saves: listed() };
}

/** An id has one kind at a time. */
const replaces = (a: ArchivedSave, b: ArchivedSave): boolean =>
  a.kind === b.kind ? includes(a, b) : a.savedAt > b.savedAt;

/** The filter also holds the kinds that have states. */
export const kindMark = (kind: string): string => `\n${kind}`;

export const sizeOf = ({ state }: ArchivedSave): number => (state === undefined ? 0 : valueBytes(state));

// Schemas for clients.

export const savesSchema = v.array(v.object(save.entries));
export const pageSchema = v.object({
  saves: v.array(v.tuple([v.string(), v.string(), whole()])),
  next: v.optional(v.string()),
});
export const filterSchema = v.object({ version: whole(), bytes: v.optional(bytesOf(filterBytes)) });
