/** The schemas with which the clients of format 5 parse the journal's answers. */
import * as v from 'valibot';
import { entryRow, headSchema } from '../../../../src/migrate/format-5/journal/commands.ts';
import { bytes, integer } from '../../../../src/protocols/store/machine/shapes.ts';

/** `outcome` is the result of an ended run, or the reason why the run is stuck. */
export const foundSchema = v.strictObject({ head: headSchema, outcome: v.optional(bytes()) });
/** `next` is the cursor for the next page. */
export const entriesSchema = v.strictObject({ entries: v.array(entryRow.schema), next: v.optional(integer) });
export const listSchema = v.strictObject({ runs: v.array(headSchema), next: v.optional(integer) });
/** The names of the workflows that live nodes define. */
export const definedSchema = v.array(v.string());
export const ownedSchema = v.strictObject({
  /** [id, workflow, version, token, entries]. */
  runs: v.array(v.tuple([v.string(), v.string(), integer, integer, integer])),
  next: v.optional(integer),
});
