/** The service of the replicated store and its primitives: locks, votes, tasks, maps and the others. */

import { byId, type Check, ofName, ofPrefix, open, unlessValidator } from '../../agents/shared/guard/checks.ts';
import { guardsOf, unguarded } from '../../agents/shared/guard/guard.ts';
import type { NameCommand } from '../../protocols/coordination/primitives/names/reducer.ts';
import type { TaskCommand } from '../../protocols/coordination/primitives/tasks/commands.ts';
import { primitiveReducers } from '../../protocols/coordination/primitives.ts';
import { MeshMaps } from '../../work/endings/mesh-maps.ts';
import { ofEndedWork } from '../../work/endings/refusal.ts';
import { servedBy } from '../../work/homes/homes.ts';
import { alarmsQueue } from '../../work/schedules/commands.ts';
import { partOf } from '../parts.ts';
import { defineService } from '../service.ts';
import type { Needs } from '../service-parts.ts';
import { answerData, entryData } from '../subjects/data.ts';
import { sleepersOver } from './sleepers.ts';

/** Of all tasks, only the calls of alarms belong to agents. The key of such a call begins with its agent. */
const byTask: Check<{ readonly queue: string; readonly key: string }> = ({ queue, key }, sender) =>
  queue === alarmsQueue ? ofName(key, sender) : undefined;
const byRetry: typeof byTask = (command, sender) => unlessValidator(sender, byTask(command, sender));
const byQueue: Check<{ readonly queue: string }> = ({ queue }, sender) =>
  queue === alarmsQueue ? ofPrefix('', sender) : undefined;
const byWorker: typeof byQueue = (command, sender) => unlessValidator(sender, byQueue(command, sender));

const guards = guardsOf<NameCommand | TaskCommand>({
  'names.claim': byId,
  'names.open': open,
  'names.renew': open,
  'names.release': open,
  'names.close': open,

  'tasks.take': byWorker,
  'tasks.exchange': byWorker,
  'tasks.add': {
    hosts: byQueue,
    ended: ({ tasks }, sender) => tasks.map((task) => ofEndedWork(task, sender)).find((one) => one !== undefined),
  },
  'tasks.pause': byQueue,
  'tasks.limit': byQueue,
  'tasks.deleteEnded': byQueue,
  'tasks.answer': byTask,
  'tasks.cancel': byTask,
  'tasks.delete': byTask,
  'tasks.retry': byRetry,
  'tasks.hasten': byRetry,
  'tasks.leave': open,
  'tasks.renew': open,
  'tasks.finish': open,
  'tasks.fail': open,
  'tasks.giveBack': open,
  'tasks.ask': open,
});

export const coordinationService = defineService({
  name: 'coordination',
  reducers: (parts) => primitiveReducers(parts).map((one) => (one.name === 'map' ? new MeshMaps(parts.onBan) : one)),
  guards: [
    ...guards,
    // These keep nothing of an agent.
    ...unguarded('counter', 'grant', 'machines', 'map', 'quotas', 'sequence', 'totals'),
    // These check for themselves who speaks for an agent (`voiceOf`).
    ...unguarded('auction', 'barrier', 'proposals'),
  ],
  start: (
    assembly,
    { platform, registry, messaging, entries }: Needs<'platform' | 'registry' | 'messaging' | 'entries'>,
    later,
  ) => ({
    coordination: platform.coordination({
      locate: (agent) => registry.lookup(agent),
      isListed: (home) => later.homes.listed().some(({ name }) => name === home),
      isLinked: (home) => later.homes.isLinked(home),
      record: (change) => later.operationsLog.record(change),
      sleepers: sleepersOver({ messaging, entries, homes: () => later.homes }, partOf(assembly, 'agents')),
    }),
  }),
  stop: ({ coordination }) => coordination.stop(),
  fills: ({ coordination }) => servedBy(coordination.groups).flatMap(({ store }) => store.client.fills()),
  subjectData: [entryData, answerData],
});
