/** The service that folds the patched states of agents, in each group that this node validates. */

import { StateFolder } from '../../agents/shared/states/folder.ts';
import { type Home, servedBy } from '../../work/homes/homes.ts';
import { defineService } from '../service.ts';
import type { Needs } from '../service-parts.ts';

export const foldingService = defineService({
  name: 'folding of states',
  logsAs: 'agents',
  start({ lifecycle }, { homes }: Needs<'homes'>) {
    const folders = new Map<Home, StateFolder>();
    let hasStopped = false;
    const update = (home: Home): void => {
      if (hasStopped || !home.coordination.status().validators.includes(home.store.self)) {
        folders.get(home)?.stop();
        folders.delete(home);
      } else if (!folders.has(home)) folders.set(home, new StateFolder(home.store));
    };
    lifecycle.add('folding of states', () => {
      hasStopped = true;
      for (const home of folders.keys()) update(home);
    });
    for (const home of servedBy(homes)) {
      home.onRoleChange?.(() => update(home));
      update(home);
    }
    return { folders };
  },
  findings: ({ folders }) =>
    folders
      .values()
      .flatMap((folder) => folder.findings())
      .take(1),
});
