/** The service of bulk changes. Their code loads when this node begins one, or validates one that nobody serves. */

import { checkCall } from '../../base/checks/arguments.ts';
import { defineService } from '../../node/service.ts';
import { orderingArguments } from '../../protocols/store/store.ts';
import { widestOf } from '../../work/homes/homes.ts';
import type { LoadSites } from '../selections/node/sites.ts';
import type { NodeBulkChanges } from './node/bulk-changes.ts';
import { eraseBulkChanges } from './node/erasure.ts';
import { type BulkRequest, methodsOf } from './node/methods.ts';
import type { Sites } from './node/sites.ts';
import { watchUnserved } from './node/unserved.ts';
import type { BulkParts } from './node/verbs/verb.ts';

let loading: Promise<typeof import('./node/bulk-changes.ts')> | undefined;

/** A simulation calls this before its time begins to run. */
export const loadBulkChanges = (): NonNullable<typeof loading> => (loading ??= import('./node/bulk-changes.ts'));

export interface Bulk {
  load(): Promise<NodeBulkChanges>;
  /** The service of links sets this. */
  loadSites?: LoadSites<Sites>;
}

export const bulkService = defineService({
  name: 'bulk changes',
  logsAs: 'coordination',
  eraseMentions: eraseBulkChanges,
  start({ lifecycle }, parts: Omit<BulkParts, 'loadSites'>) {
    let changes: NodeBulkChanges | undefined;
    const load = async (): Promise<NodeBulkChanges> => {
      const code = await loadBulkChanges();
      changes ??= new code.NodeBulkChanges({ ...parts, loadSites: async (options) => bulk.loadSites?.(options) });
      return changes;
    };
    const bulk: Bulk = { load };
    const change = async (request: BulkRequest) => (await load()).change(request);
    parts.selections.methodsOf = (sort, where) => methodsOf(change, sort, where);
    parts.workflows.progress = async (id, options) =>
      (await load()).progress(id, checkCall('progress', orderingArguments, options));
    const stopWatching = watchUnserved(widestOf(parts.homes), async () => (await load()).serve());
    lifecycle.add('bulk changes', () => {
      stopWatching();
      changes?.stop();
    });
    return { bulk };
  },
});
