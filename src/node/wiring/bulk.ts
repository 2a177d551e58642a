/** The service of bulk changes. Their code loads when this node begins one, or validates one that nobody serves. */

import { reportUnless } from '../../base/catching.ts';
import { type Following, isExpected } from '../../protocols/store/store.ts';
import { readBulkFacts } from '../../work/bulk/facts.ts';
import { widestOf } from '../../work/homes/homes.ts';
import { bulkTopic } from '../../work/workflows/journal/commands.ts';
import { journalRules } from '../../work/workflows/journal/rules.ts';
import type { NodeBulkChanges } from '../bulk/node-changes.ts';
import type { BulkParts } from '../bulk/verb.ts';
import { defineService } from '../service.ts';

let loading: Promise<typeof import('../bulk/node-changes.ts')> | undefined;

/** A simulation calls this before its time begins to run. */
export const loadBulkChanges = (): NonNullable<typeof loading> => (loading ??= import('../bulk/node-changes.ts'));

/** An event tells of a change that nobody serves. This reading of the validator's own state makes up for a lost one. */
const rereadMs = 20_000;

export const bulkService = defineService({
  name: 'bulk changes',
  logsAs: 'coordination',
  start({ lifecycle }, parts: BulkParts) {
    const { store, coordination, onRoleChange } = widestOf(parts.homes);
    const { client } = store;
    let changes: NodeBulkChanges | undefined;
    let following: Following | undefined;
    let hasStopped = false;
    /** The replica's progress when it last had no change to serve. */
    let idleAt: number | undefined;
    const load = async (): Promise<NodeBulkChanges> => {
      const code = await loadBulkChanges();
      changes ??= new code.NodeBulkChanges(parts);
      return changes;
    };
    const read = async (signal: AbortSignal): Promise<void> => {
      const options = { signal, consistency: 'local' } as const;
      const executed = coordination.status().replica?.executed;
      if (executed !== undefined && executed === idleAt) return;
      if (!(await client.supports(journalRules.bulkChanges, options))) return;
      if ((await readBulkFacts(client, undefined, options)).isUnserved) (await load()).serve();
      else idleAt = executed;
    };
    const onError = reportUnless(store.onError, 'looking for bulk changes', isExpected);
    const update = (): void => {
      if (hasStopped || !coordination.status().validators.includes(store.self)) {
        following?.stop();
        following = undefined;
      } else following ??= client.follow({ topics: [bulkTopic], everyMs: rereadMs, read, onError });
    };
    lifecycle.add('bulk changes', () => {
      hasStopped = true;
      update();
      changes?.stop();
    });
    onRoleChange?.(update);
    update();
    parts.workflows.loadBulkChanges = load;
  },
});
