/**
 * What the validators do for bulk changes. Such a run acts with the rights of a node, so no client may start, rerun or
 * serve one. The validators see to that, because a client's request may come through a node that does not check it.
 */

import type { NodeId } from '../../../base/identity/node-id.ts';
import type { Answer, RowReader } from '../../../protocols/store/declare.ts';
import { bulkId, bulkWorkflow } from './commands.ts';
import { refused } from './refusals.ts';
import type { Change } from './rows/change.ts';
import { findRun } from './rows/run.ts';
import { free, type Served } from './rows/tables.ts';
import { journalRules } from './rules.ts';

export const isBulk = ({ context }: Change, workflow: string): boolean =>
  workflow === bulkWorkflow && context.follows(journalRules.bulkChanges);

export const reserved = (id: string): Answer => refused('INVALID_ARGUMENT', { id, reason: 'bulk' });

export function withBulk(change: Change, served: readonly Served[], servesBulk = false): readonly Served[] {
  const own = served.filter(([workflow]) => !isBulk(change, workflow));
  return servesBulk ? [...own, [bulkWorkflow, 1, 1]] : own;
}

export function bulkFacts(rows: RowReader, id = ''): { isUnserved: boolean; starter: NodeId | undefined } {
  // A client could start a run with such an id before the name was reserved, but its id would not count as generated.
  const run = bulkId.test(id) ? findRun(rows, id) : undefined;
  return {
    isUnserved: rows.first(free, [bulkWorkflow]) !== undefined,
    starter: run?.isGenerated ? run.starter : undefined,
  };
}
