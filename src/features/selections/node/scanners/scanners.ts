/** The table of all that can be selected. */

import type { Where } from '../../../../base/selection/conditions.ts';
import type { Needs } from '../../../../node/service-parts.ts';
import { refuse } from '../../../../node/wiring/zone-only.ts';
import type { Extent } from '../sites.ts';
import { selectAgents } from './agents.ts';
import { selectRuns } from './runs.ts';

export function scannersOf({ homes, workflows, agents }: Needs<'homes' | 'workflows' | 'agents'>) {
  return {
    workflows: (extent: Extent, where: Where) =>
      selectRuns({ ...extent, homes, readerAt: (home) => workflows.at(home).reader }, where),
    agents: (extent: Extent, where: Where) =>
      'search' in agents
        ? selectAgents({ ...extent, homes, search: agents.search, kinds: agents.sleepingKinds }, where)
        : refuse('select')(),
  };
}
