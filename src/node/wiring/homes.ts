/** The services that know where each agent lives, and how each home is doing. */

import { unguarded } from '../../agents/shared/guard/guard.ts';
import { homesFindings } from '../../agents/shared/homes/findings.ts';
import { KnownHomes } from '../../agents/shared/homes/known-homes.ts';
import { HomesReducer } from '../../agents/shared/homes/reducer.ts';
import type { Finding } from '../../base/reporting/finding.ts';
import type { Home } from '../../work/homes/homes.ts';
import { HomeDirectory } from '../health/home-directory.ts';
import { HomeReporter } from '../health/home-report.ts';
import type { StuckWork } from '../health/stuck-work.ts';
import { defineService } from '../service.ts';
import type { Needs } from '../service-parts.ts';
import { watchStuckWork } from './stuck-work.ts';

/** `joiningService` stops the homes. */
export const homesService = defineService({
  name: 'homes',
  logsAs: 'agents',
  reducers: () => [new HomesReducer()],
  // The reducer itself refuses the kinds that name their hosts.
  guards: unguarded('homes'),
  start({ options, clock, onError }, parts: Needs<'links' | 'coordination' | 'entries' | 'registry' | 'policies'>) {
    const { links, entries, registry, policies } = parts;
    const { groups } = parts.coordination;
    const isEdge = options.mode === 'hybrid';
    return { homes: new KnownHomes({ links, clock, groups, isEdge, entries, registry, policies, onError }) };
  },
  findings: ({ homes }) => homesFindings(homes),
});

type Needed = Needs<
  | 'homes'
  | 'links'
  | 'coordination'
  | 'entries'
  | 'hosts'
  | 'runStoreOf'
  | 'channels'
  | 'homeFindings'
  | 'workWatchesOf'
>;

/** This node reports on the home that it validates, and reads the reports on all. */
export const homeDirectoryService = defineService({
  name: 'directory of homes',
  logsAs: 'coordination',
  start(assembly, parts: Needed) {
    const { options, clock, lifecycle } = assembly;
    const { homes, coordination, entries, runStoreOf, homeFindings } = parts;
    const isEdge = options.mode === 'hybrid';
    let stuck: StuckWork | undefined;
    const work = (): Finding[] => [...(stuck?.findings() ?? []), ...homeFindings()];
    const report = (home: Home): void => {
      stuck = watchStuckWork(assembly, parts, runStoreOf(home), () => home.coordination.status());
      const reporter = new HomeReporter({ home, isEdge, clock, entries, work });
      lifecycle.add('report on the home', () => reporter.stop());
    };
    const { own } = homes;
    if (own !== undefined && isEdge) homes.whenUsed(() => report(own));
    else if (own !== undefined) report(own);
    return { homeDirectory: new HomeDirectory({ ...parts, groups: coordination.groups, isEdge, work }) };
  },
});
