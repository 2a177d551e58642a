/** What the validators do for bulk changes: they reserve the workflow, and answer `journal.bulk`. */

import * as v from 'valibot';
import { name, since } from '../../../protocols/store/declare.ts';
import type { JournalPart } from '../../../work/workflows/journal/rows/change.ts';
import { findRun } from '../../../work/workflows/journal/rows/run.ts';
import { free } from '../../../work/workflows/journal/rows/tables.ts';
import { bulkWorkflow } from '../../selections/validator/queries.ts';
import { bulkRules } from './rules.ts';

export { bulkWorkflow };
export const bulkTopic = 'journal/bulk';
/** A digest, which in a client's change stands where `clientRunIdOf` has the key. */
const ids = /^(?:bulk-[\da-f]{24}|~[^:]+:[\da-f]{24}:quorate\.bulk)$/;

/** Says whether a bulk change waits for a node to serve it, and which node has begun the change `id`. */
const query = v.strictObject({ kind: since(10, v.literal('journal.bulk')), id: v.optional(name) });

export const bulkPart: JournalPart = {
  reserved: { name: bulkWorkflow, rule: bulkRules.bulkChanges, ids, topic: bulkTopic },
  queries: {
    schemas: [query],
    kinds: ['journal.bulk'],
    answer(rows, { id = '' }: v.InferOutput<typeof query>) {
      // A client could start a run with such an id before the name was reserved, but its id would not count as generated.
      const run = ids.test(id) ? findRun(rows, id) : undefined;
      return {
        isUnserved: rows.first(free, [bulkWorkflow]) !== undefined,
        starter: run?.isGenerated ? run.starter : undefined,
      };
    },
  },
};
