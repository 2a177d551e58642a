/** The table of all that can be selected. */

import type { Where } from '../../../../base/selection/conditions.ts';
import type { Needs } from '../../../../node/service-parts.ts';
import { widestOf } from '../../../../work/homes/homes.ts';
import { Changes } from '../changes.ts';
import { HaltedRuns } from '../halted-runs.ts';
import type { Extent } from '../sites.ts';
import { selectAgents } from './agents.ts';
import { selectRuns } from './runs.ts';
import { selectSchedules } from './schedules.ts';
import { selectTasks } from './tasks.ts';

export type ScanParts = Needs<'homes' | 'workflows' | 'agents' | 'operationsLog' | 'survey'>;

export function scannersOf({ homes, workflows, agents, operationsLog, survey }: ScanParts) {
  const halted = new HaltedRuns(survey, widestOf(homes).store.clock);
  const shared = { homes, halted, changes: new Changes({ homes, operationsLog }) };
  return {
    workflows: (extent: Extent, where: Where) =>
      selectRuns({ ...extent, ...shared, readerAt: (home) => workflows.at(home).reader }, where),
    agents: (extent: Extent, where: Where) =>
      selectAgents(
        { ...extent, ...shared, search: agents.search, kinds: agents.sleepingKinds, hosted: agents.hostedKinds },
        where,
      ),
    tasks: (extent: Extent, where: Where) => selectTasks({ ...extent, ...shared }, where),
    schedules: (extent: Extent, where: Where) => selectSchedules({ ...extent, ...shared }, where),
  };
}
