/** Connects the homes with health: this node reports on the one that it validates, and reads the reports on all. */
import type { KindHosts } from '../../agents/shared/hosts/kind-hosts.ts';
import type { Links } from '../../base/links/links.ts';
import type { Finding } from '../../base/reporting/finding.ts';
import type { ChannelDriver } from '../../features/messages/channels/driver.ts';
import type { SharedEntries } from '../../protocols/sharing/shared-entries.ts';
import type { Groups, Home, Homes } from '../../work/homes/homes.ts';
import type { FailingCalls } from '../../work/schedules/schedules.ts';
import type { ReaderStore } from '../../work/workflows/handles/delay-reader.ts';
import { channelFindings } from '../health/channels.ts';
import { HomeDirectory } from '../health/home-directory.ts';
import { HomeReporter } from '../health/home-report.ts';
import { ofAlarms, type StuckWork } from '../health/stuck-work.ts';
import type { Assembly } from '../parts.ts';
import { watchStuckWork } from './stuck-work.ts';

interface WatchedHomes {
  readonly homes: Homes;
  readonly links: Links;
  readonly groups: Groups;
  readonly entries: SharedEntries;
  readonly hosts: KindHosts | undefined;
  readonly runStoreOf: (home: Home) => ReaderStore;
  readonly channels: ReadonlyMap<string, ChannelDriver>;
  /** Those of this node's own home. */
  readonly alarmsFailing: () => FailingCalls | undefined;
}

export function watchHomes<Custom>(assembly: Assembly<Custom>, parts: WatchedHomes): HomeDirectory {
  const { options, clock, lifecycle } = assembly;
  const { homes, entries, runStoreOf, channels, alarmsFailing } = parts;
  const isEdge = options.mode === 'hybrid';
  let stuck: StuckWork | undefined;
  const work = (): Finding[] => {
    const alarms = alarmsFailing();
    const sent = (homes.own && channels.get(homes.own.name)?.statuses) ?? [];
    return [
      ...(stuck?.findings() ?? []),
      ...(alarms === undefined ? [] : [ofAlarms(alarms)]),
      ...channelFindings(sent),
    ];
  };
  const report = (home: Home): void => {
    stuck = watchStuckWork(assembly, { store: runStoreOf(home), entries, status: () => home.coordination.status() });
    const reporter = new HomeReporter({ home, isEdge, clock, entries, work });
    lifecycle.add('report on the home', () => reporter.stop());
  };
  const { own } = homes;
  if (own !== undefined && isEdge) homes.whenUsed(() => report(own));
  else if (own !== undefined) report(own);
  return new HomeDirectory({ ...parts, isEdge, work });
}
