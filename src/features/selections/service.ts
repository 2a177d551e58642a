/** The service behind `workflows.select` and `agents.select`. */

import type { Where } from '../../base/selection/conditions.ts';
import { defineService } from '../../node/service.ts';
import type { Needs } from '../../node/service-parts.ts';
import { scannersOf } from './node/scanners/scanners.ts';
import type { LoadSites } from './node/sites.ts';

/** Lets other features select within an `Extent` of their own. */
export interface Selections extends ReturnType<typeof scannersOf> {
  /** The service of links sets this. */
  loadSites?: LoadSites;
}

export const selectionsService = defineService({
  name: 'selections',
  start(_, parts: Needs<'homes' | 'workflows' | 'agents'>) {
    const selections: Selections = scannersOf(parts);
    for (const sort of ['workflows', 'agents'] as const) {
      const select = (where: Where) => selections[sort]({ loadSites: selections.loadSites }, where);
      Object.assign(parts[sort], { select });
    }
    return { selections };
  },
});
