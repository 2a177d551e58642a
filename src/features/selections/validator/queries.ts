/** The queries behind `workflows.select`, and their answers. */

import * as v from 'valibot';
import { bytes, integer, since, whole } from '../../../protocols/store/declare.ts';

export const bulkWorkflow = 'quorate.bulk';
/** The most ids, agents or workflows that one query looks up. */
export const maxKeys = 64;

const maybeText = v.optional(v.string());

/** The fields of a run that the validators can compare. Errors are grouped by the reader, whose rules may change. */
const factsSchema = v.object({
  id: v.string(),
  workflow: v.string(),
  agent: maybeText,
  kind: maybeText,
  action: maybeText,
  state: v.string(),
  open: v.boolean(),
  owed: v.boolean(),
  rerun: v.boolean(),
  child: v.boolean(),
  subject: maybeText,
  release: maybeText,
  origin: v.string(),
  depth: integer,
  startedAt: v.number(),
  changedAt: v.number(),
  endedAt: v.optional(v.number()),
});
export type RunFacts = v.InferOutput<typeof factsSchema>;

const field = v.keyof(factsSchema);
const plain = v.union([v.string(), v.number(), v.boolean(), v.null()]);
const test = v.union([
  v.strictTuple([field, v.array(plain), v.picklist(['in', 'notIn'])]),
  v.strictTuple([field, plain, v.picklist(['gt', 'gte', 'lt', 'lte', 'contains'])]),
]);

/** The runs that pass all tests, among those whose numbers lie between `above` and `below`. */
const select = v.strictObject({
  kind: since(10, v.literal('journal.select')),
  tests: v.pipe(v.array(test), v.maxLength(128)),
  above: whole(),
  below: whole(),
  oldestFirst: v.boolean(),
  /** Asks for the heads too, and for at most so many runs. */
  heads: v.optional(whole(1)),
  /** Gives only these facts of each run. */
  fields: v.optional(v.pipe(v.array(field), v.maxLength(32))),
  inputs: since(11, v.optional(v.literal(true))),
  /** Asks for the open approvals too. With `required`, runs without one are left out. */
  approvals: since(11, v.optional(v.picklist(['required', 'optional']))),
  /** Includes the runs of bulk changes. */
  bulk: since(11, v.optional(v.literal(true))),
});
export type SelectQuery = v.InferOutput<typeof select>;

export const selectionQueries = [
  select,
  /** A number above those of all runs so far. */
  v.strictObject({ kind: since(10, v.literal('journal.end')) }),
] as const;
export type SelectionQuery = v.InferOutput<(typeof selectionQueries)[number]>;

/** `at` is the date at which a run got its number. The runs of several homes are merged by it. */
const place = { number: integer, at: v.number() };

export const selectedSchema = v.object({
  runs: v.array(
    v.object({
      ...place,
      facts: v.record(field, v.optional(plain)),
      error: v.optional(bytes()),
      head: v.optional(v.any()),
      input: v.optional(bytes()),
      /** Each has its id, name and date, and its question if that is short. The oldest comes first. */
      approvals: v.optional(v.array(v.tuple([v.string(), v.string(), v.number(), v.optional(bytes())]))),
    }),
  ),
  /** The last run that was passed, unless the range has ended. */
  next: v.optional(v.object(place)),
});
