/** The services behind the `select` of workflows, agents, tasks and schedules. */

import type { Sort, Where } from '../../base/selection/conditions.ts';
import { defineService } from '../../node/service.ts';
import type { FeatureMesh } from '../api.ts';
import { type ScanParts, scannersOf } from './node/scanners/scanners.ts';
import type { LoadSites } from './node/sites.ts';

/** Lets other features select within an `Extent` of their own. */
export interface Selections extends ReturnType<typeof scannersOf> {
  /** The service of links sets this. */
  loadSites?: LoadSites;
  /** Returns the further methods of a selection. The service of bulk changes sets this. */
  methodsOf?: (sort: Sort, where: Where) => object;
}

function selectIn(selections: Selections, sort: Sort) {
  return (where: Where): object => {
    const selection = selections[sort]({ loadSites: selections.loadSites }, where);
    return { ...selection, ...selections.methodsOf?.(sort, selection.where) };
  };
}

export const selectionsService = defineService({
  name: 'selections',
  start(_, parts: ScanParts) {
    const selections: Selections = scannersOf(parts);
    for (const sort of ['workflows', 'agents'] as const)
      Object.assign(parts[sort], { select: selectIn(selections, sort) });
    return { selections, tasks: { select: selectIn(selections, 'tasks') } as FeatureMesh['tasks'] };
  },
});

/** Schedules start after the service of selections. */
export const scheduleSelectionsService = defineService({
  name: 'selections of schedules',
  start(_, { schedules, selections }: { readonly schedules: object; readonly selections: Selections }) {
    Object.assign(schedules, { select: selectIn(selections, 'schedules') });
    return {};
  },
});
