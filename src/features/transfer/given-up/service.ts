import { sharedRun } from '../../../base/runtime/shared-run.ts';
import { defineService } from '../../../node/service.ts';
import type { Needs } from '../../../node/service-parts.ts';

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
            const { exportGivenUp } = await import('./export.ts');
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
