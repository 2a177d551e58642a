/** Starts the parts with which validators carry news from one group to another. */

import { byRun, open, unlessValidator } from '../../agents/shared/guard/checks.ts';
import { guardsOf } from '../../agents/shared/guard/guard.ts';
import type { Lifecycle } from '../../base/runtime/lifecycle.ts';
import { type Groups, type Home, servedBy } from '../../work/homes/homes.ts';
import { ZoneTicks } from '../../work/schedules/zone-ticks.ts';
import { type InviteeCommand, InviteesReducer } from '../../work/workflows/journal/invitees.ts';
import { BarrierWatch } from '../../work/workflows/proxies/barrier-watch.ts';
import { InviteeDriver } from '../../work/workflows/proxies/invitee-driver.ts';
import { AbsentWorkers } from '../../work/workflows/worker/absent-workers.ts';
import { defineService } from '../service.ts';
import type { Needs } from '../service-parts.ts';

interface Part {
  stop(): void;
}

export const betweenHomesService = defineService({
  name: 'work between homes',
  reducers: () => [new InviteesReducer()],
  guards: guardsOf<InviteeCommand>({
    'invitees.add': open,
    'invitees.lose': open,
    'invitees.free': byRun,
    'invitees.answer': (command, sender) => unlessValidator(sender, byRun(command, sender)),
  }),
  start({ lifecycle, options }, { platform, homes, coordination }: Needs<'platform' | 'homes' | 'coordination'>) {
    const { groups } = coordination;
    const { membership } = platform;
    const hasHomes = (): boolean => groups.announced().length > 0;
    const whileValidator = validatorJobs(lifecycle, groups);
    // A mesh without homes pays only for its barriers.
    whileValidator(homes.root, () => (hasHomes() ? new ZoneTicks(groups) : undefined));
    for (const home of servedBy(homes)) {
      whileValidator(home, () => (hasHomes() ? new InviteeDriver(homes, home) : undefined));
      whileValidator(home, () => (options.mode === 'local' ? undefined : new AbsentWorkers(home.store, membership)));
      whileValidator(home, () => new BarrierWatch(homes, home));
    }
    return {};
  },
});

/**
 * Returns a function that keeps a part running while this node validates a home.
 * If `start` returns no part, it is called again when a home is announced.
 */
export function validatorJobs(
  lifecycle: Lifecycle,
  groups: Groups,
): (home: Home, start: () => Part | undefined) => void {
  return (home, start) => {
    let part: Part | undefined;
    let isStopped = false;
    const update = (): void => {
      if (isStopped || !home.coordination.status().validators.includes(home.store.self)) {
        part?.stop();
        part = undefined;
      } else if (part === undefined) part = start();
    };
    home.onRoleChange?.(update);
    groups.onAnnounced(update);
    lifecycle.add('work between homes', () => {
      isStopped = true;
      update();
    });
    update();
  };
}
