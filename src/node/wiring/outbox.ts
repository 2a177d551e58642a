/** Delivers and receives what outboxes still hold (`migrate/outbox`). */

import { reportUnless } from '../../base/catching.ts';
import { QuorateError, stopped } from '../../base/errors.ts';
import { delay } from '../../base/runtime/clock.ts';
import type { DrainParts, OutboxDrain } from '../../migrate/outbox/drain.ts';
import { SharedReceipts } from '../../migrate/outbox/receipts.ts';
import { deleteNotes, restoreNotes, unsentIn } from '../../migrate/outbox/stored.ts';
import { listQueues } from '../../protocols/coordination/primitives/tasks/lists.ts';
import { defineService } from '../service.ts';
import type { Needs, Parts } from '../service-parts.ts';

/** How often the zone's outboxes are counted, and how soon again until that has succeeded once. Milliseconds. */
const lookMs = 60_000;
const retryMs = 1_000;

export const receiptsService = defineService({
  name: 'receipts',
  logsAs: 'outbox',
  start({ onError }, { platform, entries, settled }: Needs<'platform' | 'entries' | 'settled'>) {
    // The health checks report a full disk, and a store that is down.
    const report = reportUnless(onError, 'writing receipts', 'DATA_DIR_UNUSABLE', 'ARCHIVE_UNAVAILABLE', 'STOPPED');
    const flush = (): void => void settled().catch(report);
    const outbox: Parts['outbox'] = { links: undefined, mayHaveEntries: restoreNotes(entries, platform.former) };
    return { receipts: new SharedReceipts({ entries, former: platform.former, flush, onError }), outbox };
  },
});

type Needed = Needs<'outbox' | 'coordination' | 'registry' | 'messaging' | 'entries' | 'settled'>;

export const outboxDrainService = defineService({
  name: 'outbox',
  logsAs: 'outbox',
  start({ options, clock, lifecycle, onError }, { outbox, registry, messaging, entries, settled, ...needed }: Needed) {
    const { coordination, store } = needed.coordination;
    const stopping = new AbortController();
    const { signal } = stopping;
    const shared = { outbox, messaging, entries, settled, coordination, store, signal };
    const parts: DrainParts = { ...shared, registry: registry.forSenders, logger: options.logger };
    const isHybrid = options.mode === 'hybrid';
    let drain: OutboxDrain | undefined;
    // A hybrid node keeps looking, because a device of its zone may still run 0.6.0, and then be lost.
    const look = async (): Promise<void> => {
      const report = reportUnless(onError, 'looking for outboxes', QuorateError);
      for (let pauseMs = retryMs; !signal.aborted; await delay(clock, pauseMs, signal)) {
        const queues = await coordination.queues({ scope: 'zone', signal }).catch(report);
        if (queues === undefined || signal.aborted) continue;
        pauseMs = lookMs;
        const unsent = unsentIn(queues);
        if (unsent.size > 0) drain ??= new (await import('../../migrate/outbox/drain.ts')).OutboxDrain(parts);
        else deleteNotes(entries);
        drain?.update(unsent);
        if (unsent.size === 0 && !isHybrid) return;
      }
    };
    if (isHybrid || outbox.mayHaveEntries) look().catch(reportUnless(onError, 'looking for outboxes', 'STOPPED'));
    lifecycle.add('outbox', async () => {
      await drain?.finish();
      stopping.abort(stopped());
    });
    return { outboxFindings: () => drain?.findings() ?? [] };
  },
  findings: ({ outboxFindings }) => outboxFindings(),
  unsent: {
    async inGroup({ client }) {
      const counts = unsentIn(await listQueues(client, '')).values();
      return { noun: 'message', count: counts.reduce((sum, count) => sum + count, 0) };
    },
  },
});
