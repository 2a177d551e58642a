/** Starts the parts with which validators carry news from one group to another. */
import { MeshCarrier } from '../../agents/shared/homes/carrier.ts';
import type { KnownHomes } from '../../agents/shared/homes/known-homes.ts';
import type { Membership } from '../../protocols/membership/membership.ts';
import { ChannelDriver } from '../../work/channels/driver.ts';
import { type Groups, type Home, servedBy } from '../../work/homes/homes.ts';
import { ZoneTicks } from '../../work/schedules/zone-ticks.ts';
import { BarrierWatch } from '../../work/workflows/proxies/barrier-watch.ts';
import { InviteeDriver } from '../../work/workflows/proxies/invitee-driver.ts';
import { AbsentWorkers } from '../../work/workflows/worker/absent-workers.ts';
import type { Assembly } from '../parts.ts';

interface Part {
  stop(): void;
}

/** Returns the drivers of the channels of the groups that this node validates at the time, by the name of the home. */
export function connectHomes<Custom>(
  { lifecycle }: Assembly<Custom>,
  homes: KnownHomes,
  groups: Groups,
  membership: Membership,
): ReadonlyMap<string, ChannelDriver> {
  const hasHomes = (): boolean => groups.announced().length > 0;
  const whileValidator = (home: Home, start: () => Part | undefined): void => {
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
  const drivers = new Map<string, ChannelDriver>();
  const driveChannels = (home: Home): Part => {
    const driver = new ChannelDriver(home, new MeshCarrier(homes, home));
    drivers.set(home.name, driver);
    return {
      stop() {
        driver.stop();
        drivers.delete(home.name);
      },
    };
  };
  // A mesh without homes pays only for its barriers, and for the channels, which also keep its delayed messages.
  whileValidator(homes.root, () => (hasHomes() ? new ZoneTicks(groups) : undefined));
  for (const home of servedBy(homes)) {
    whileValidator(home, () => (hasHomes() ? new InviteeDriver(homes, home) : undefined));
    whileValidator(home, () => (hasHomes() ? new AbsentWorkers(home.store, membership) : undefined));
    whileValidator(home, () => new BarrierWatch(homes, home));
    whileValidator(home, () => driveChannels(home));
  }
  return drivers;
}
