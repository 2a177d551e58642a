/** The services of the outbox. Its receipts are needed early, and it delivers only once the agents run. */

import { reportUnless } from '../../base/catching.ts';
import { listQueues } from '../../protocols/coordination/primitives/tasks/lists.ts';
import { MeshOutbox, type OutboxParts } from '../../work/outbox/mesh-outbox.ts';
import { OrphanedOutboxes } from '../../work/outbox/orphaned-outboxes.ts';
import { ownerOfOutbox } from '../../work/outbox/outbox-store.ts';
import { SharedReceipts } from '../../work/outbox/shared-receipts.ts';
import { defineService } from '../service.ts';
import type { Needs } from '../service-parts.ts';

export const receiptsService = defineService({
  name: 'receipts',
  logsAs: 'outbox',
  start({ onError }, { platform, entries, settled }: Needs<'platform' | 'entries' | 'settled'>) {
    // The health checks report a full disk, and a store that is down.
    const report = reportUnless(onError, 'writing receipts', 'DATA_DIR_UNUSABLE', 'ARCHIVE_UNAVAILABLE', 'STOPPED');
    const flush = (): void => void settled().catch(report);
    return { receipts: new SharedReceipts({ entries, former: platform.former, flush, onError }) };
  },
});

export const outboxService = defineService({
  name: 'outbox',
  start({ events }, parts: Needs<'platform' | 'coordination' | 'registry' | 'messaging' | 'entries' | 'settled'>) {
    const { platform, coordination, registry, messaging, entries, settled } = parts;
    const outboxParts: OutboxParts = {
      coordination: coordination.coordination,
      store: coordination.store,
      registry: registry.forSenders,
      messaging,
      maxMessageBytes: messaging.limits.maxMessageBytes,
      entries,
      former: platform.former,
      settled,
      onUndelivered: (lost) => events.emit('undelivered', lost),
    };
    return { outbox: new MeshOutbox(outboxParts), outboxParts };
  },
  unsent: {
    async inGroup({ client }) {
      const outboxes = (await listQueues(client, '')).filter(({ queue }) => ownerOfOutbox(queue) !== undefined);
      return { noun: 'message', count: outboxes.reduce((sum, { tasks }) => sum + tasks.ready, 0) };
    },
  },
});

export const outboxDeliveryService = defineService({
  name: 'delivery of the outbox',
  start({ options, lifecycle }, { outbox, outboxParts }: Needs<'outbox'> & { readonly outboxParts: OutboxParts }) {
    lifecycle.add('outbox', () => outbox.stop());
    // The outbox may hold items left by an earlier process.
    if (options.mode === 'hybrid' || outbox.isContinued) outbox.start();
    if (options.mode === 'hybrid') {
      const left = new OrphanedOutboxes({
        ...outboxParts,
        make: (owner) => new MeshOutbox({ ...outboxParts, owner, former: [], across: () => outbox.links }),
      });
      outbox.others = () => left.all();
      lifecycle.add('outboxes of others', () => left.stop());
    }
  },
});
