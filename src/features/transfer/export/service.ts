/** The validators' side of exports. The code that makes lines is loaded by those who export. */

import { sharedRun } from '../../../base/runtime/shared-run.ts';
import type { Assembly } from '../../../node/parts.ts';
import { defineService } from '../../../node/service.ts';
import type { Needs } from '../../../node/service-parts.ts';
import type { Selections } from '../../selections/service.ts';
import { ExportsReducer } from '../validator/export-reducer.ts';

type Needed = Needs<'agents' | 'homes' | 'hosts'> & { readonly selections: Selections };
export type ExportParts = Needed & Pick<Assembly<unknown>, 'options' | 'clock'>;

/** `mesh.agents` has a function under this key, so that printing it cannot show the keys among the options. */
const exportParts: unique symbol = Symbol.for('quorate.exportParts');

export const exportPartsOf = ({ agents }: { readonly agents: object }): ExportParts =>
  Reflect.get(agents, exportParts)();

export const exportsService = defineService({
  name: 'exports',
  reducers: () => [new ExportsReducer()],
  start({ options, clock }, { agents, homes, hosts, selections }: Needed) {
    Object.assign(agents, { [exportParts]: (): ExportParts => ({ agents, homes, hosts, selections, options, clock }) });
  },
});

/** Exports each group that this node has left. The home of a site does that itself, with its unsent messages. */
export const givenUpService = defineService({
  name: 'groups that were given up',
  logsAs: 'coordination',
  start({ options, clock, rng, lifecycle, onError }, { homes }: Needs<'homes'>) {
    const groups = [homes.hasRoot ? homes.root : undefined, options.link === undefined ? homes.own : undefined];
    for (const { name, formerGroups } of groups.filter((home) => home !== undefined)) {
      if (formerGroups === undefined) continue;
      const stopping = new AbortController();
      const parts = { options, clock, rng, signal: stopping.signal };
      const look = sharedRun(async () => {
        try {
          for (const former of await formerGroups.list()) {
            const { exportGivenUp } = await import('./given-up.ts');
            await former.settle((state) => exportGivenUp(parts, name, former, state));
          }
        } catch (error) {
          // The group stays listed, so the next start tries again.
          if (!stopping.signal.aborted) onError(error, 'exporting a former group of validators');
        }
      });
      let looking = look();
      formerGroups.onLeft(() => {
        looking = look();
      });
      lifecycle.add('groups that were given up', () => {
        stopping.abort();
        return looking;
      });
    }
  },
});
