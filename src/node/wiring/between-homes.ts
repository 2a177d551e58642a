/** Starts the parts with which validators carry news from one group to another. */

import { originOf } from '../../agents/shared/homes/enrolment.ts';
import type { KnownHomes } from '../../agents/shared/homes/known-homes.ts';
import type { KindHosts } from '../../agents/shared/hosts/kind-hosts.ts';
import type { Links } from '../../base/links/links.ts';
import { loadMail } from '../../features/links/node/load-side.ts';
import type { Carrier, SendingGroup } from '../../features/messages/channels/carrier.ts';
import { ChannelDriver } from '../../features/messages/channels/driver.ts';
import { MeshCarrier } from '../../features/messages/node/carrier.ts';
import type { Membership } from '../../protocols/membership/membership.ts';
import { type Groups, type Home, servedBy } from '../../work/homes/homes.ts';
import { ZoneTicks } from '../../work/schedules/zone-ticks.ts';
import { BarrierWatch } from '../../work/workflows/proxies/barrier-watch.ts';
import { InviteeDriver } from '../../work/workflows/proxies/invitee-driver.ts';
import { AbsentWorkers } from '../../work/workflows/worker/absent-workers.ts';
import type { Assembly } from '../parts.ts';

interface Part {
  stop(): void;
}

interface Connected {
  readonly homes: KnownHomes;
  readonly groups: Groups;
  readonly membership: Membership;
  readonly links: Links;
  readonly hosts: KindHosts | undefined;
}

/** Returns the drivers of the channels of the groups that this node validates at the time, by the name of the home. */
export function connectHomes<Custom>(
  { lifecycle, clock, options }: Assembly<Custom>,
  { homes, groups, membership, links, hosts }: Connected,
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
  let carrierOf = (from: SendingGroup): Carrier => new MeshCarrier(homes, from);
  const driveChannels = (home: Home): Part => {
    const from = { name: home.name, origin: () => originOf(home) };
    drivers.get(home.name)?.stop();
    drivers.set(home.name, new ChannelDriver(home, carrierOf(from)));
    return {
      stop() {
        drivers.get(home.name)?.stop();
        drivers.delete(home.name);
      },
    };
  };
  links.whenUsed(async () => {
    carrierOf = (await loadMail?.())?.connectMail({ links, homes, hosts, clock }) ?? carrierOf;
    for (const name of drivers.keys()) driveChannels(homes.at(name));
  });
  // A mesh without homes pays only for its barriers, and for the channels, which also keep its delayed messages.
  whileValidator(homes.root, () => (hasHomes() ? new ZoneTicks(groups) : undefined));
  for (const home of servedBy(homes)) {
    whileValidator(home, () => (hasHomes() ? new InviteeDriver(homes, home) : undefined));
    whileValidator(home, () => (options.mode === 'local' ? undefined : new AbsentWorkers(home.store, membership)));
    whileValidator(home, () => new BarrierWatch(homes, home));
    whileValidator(home, () => driveChannels(home));
  }
  return drivers;
}
