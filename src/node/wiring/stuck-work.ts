/** Connects what the nodes share about agents with the statuses of runs, and both with health. */

import { unwakeable } from '../../agents/durable/sleep/wake-failures.ts';
import { kindKey } from '../../agents/shared/hosts/entries.ts';
import { agentInIds } from '../../base/access/owned-ids.ts';
import { fieldOf } from '../../base/thrown-fields.ts';
import { kindOfId } from '../../base/value.ts';
import { waitKinds } from '../../features/waits.ts';
import type { SharedEntries } from '../../protocols/sharing/shared-entries.ts';
import { rootName } from '../../work/homes/names.ts';
import { firstGapIn } from '../../work/streams/mesh-streams.ts';
import { Sweep } from '../../work/workflows/deadlocks/deadlocks.ts';
import type { AgentFacts, ReaderStore } from '../../work/workflows/handles/delay-reader.ts';
import { RunReader } from '../../work/workflows/handles/run-reader.ts';
import { StuckWork, type StuckWorkParts } from '../health/stuck-work.ts';
import type { Assembly } from '../parts.ts';
import { defineService } from '../service.ts';
import type { Needs } from '../service-parts.ts';

/** Watches the root. `homeDirectoryService` does the same for this node's own home. */
export const stuckWorkService = defineService({
  name: 'stuck work',
  logsAs: 'coordination',
  start(assembly, parts: Needs<'homes' | 'runStoreOf' | 'entries' | 'coordination' | 'workWatchesOf'>) {
    const status = () => parts.coordination.coordination.status();
    return { stuckWork: watchStuckWork(assembly, parts, parts.runStoreOf(parts.homes.root), status) };
  },
  findings: ({ stuckWork }) => stuckWork.findings(),
});

export const agentFactsIn = (entries: SharedEntries, home: string): AgentFacts => ({
  isHosted: (kind) =>
    entries
      .of(kindKey(kind))
      .values()
      .some((host) => home === rootName || fieldOf(host, 'servesHome') === home),
  whyUnwakeable: (agent) => unwakeable(entries).some.find(({ id }) => agentInIds(id) === agent)?.why,
  whyOthersFail(kind) {
    const { count, some } = unwakeable(entries);
    return count > some.length ? some.find(({ id }) => kindOfId(id) === kind)?.why : undefined;
  },
});

export function watchStuckWork<Custom>(
  { options: { logger }, clock, lifecycle }: Assembly<Custom>,
  { entries, workWatchesOf }: Needs<'entries' | 'workWatchesOf'>,
  store: ReaderStore,
  status: StuckWorkParts['status'],
): StuckWork {
  const { self, onError } = store;
  const runs = new RunReader(store, waitKinds, (text) => logger.warn(text));
  // The root's watch reports the agents of all homes that cannot wake.
  const agents = () => (store.home === rootName ? unwakeable(entries) : { count: 0, some: [] });
  const sweep = store.deadlocks && new Sweep(store.deadlocks, store);
  const firstGap = () => firstGapIn(store);
  const watch = new StuckWork({
    self,
    clock,
    logger,
    onError,
    status,
    runs,
    firstGap,
    watches: workWatchesOf(store),
    sweep,
    unwakeable: agents,
  });
  lifecycle.add('stuck work', () => watch.stop());
  return watch;
}
