/** Starts the parts with which validators carry news from one group to another. */
import { type Groups, type Home, type Homes, servedBy } from '../../work/homes/homes.ts';
import { ZoneTicks } from '../../work/schedules/zone-ticks.ts';
import { InviteeDriver } from '../../work/workflows/proxies/invitee-driver.ts';
import type { Assembly } from '../parts.ts';

interface Part {
  stop(): void;
}

/** A mesh without homes pays nothing for them. */
export function connectHomes<Custom>({ lifecycle }: Assembly<Custom>, homes: Homes, groups: Groups): void {
  const whileValidator = (home: Home, start: () => Part): void => {
    let part: Part | undefined;
    let isStopped = false;
    const update = (): void => {
      if (isStopped || !home.coordination.status().validators.includes(home.store.self)) {
        part?.stop();
        part = undefined;
      } else if (part === undefined && groups.announced().length > 0) part = start();
    };
    home.onRoleChange?.(update);
    groups.onAnnounced(update);
    lifecycle.add('work between homes', () => {
      isStopped = true;
      update();
    });
    update();
  };
  whileValidator(homes.root, () => new ZoneTicks(groups));
  for (const home of servedBy(homes)) whileValidator(home, () => new InviteeDriver(homes, home));
}
