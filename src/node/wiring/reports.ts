/** The service that reports on runs, and tells other nodes of those and of this node's health. */

import { stepMs, surveyId } from '../../base/reporting/activity.ts';
import { every } from '../../base/runtime/clock.ts';
import type { Home } from '../../work/homes/homes.ts';
import { Backlog } from '../reports/backlog.ts';
import { HomeCounts, type HomeCountsParts } from '../reports/home-counts.ts';
import { MeshSurvey } from '../reports/mesh-survey.ts';
import { activityOf } from '../reports/node-activity.ts';
import { countByOwner, type RunCounts } from '../reports/report.ts';
import { RunMetrics } from '../reports/run-metrics.ts';
import { RunReports } from '../reports/run-reports.ts';
import { defineService } from '../service.ts';
import type { Needs } from '../service-parts.ts';

export const reportsService = defineService({
  name: 'reports',
  logsAs: 'coordination',
  start(
    { options, clock, telemetry, lifecycle, checkHealth },
    {
      platform,
      registry,
      messaging,
      homes,
      coordination,
    }: Needs<'platform' | 'registry' | 'messaging' | 'homes' | 'coordination'>,
  ) {
    const metrics = telemetry?.meter && new RunMetrics(telemetry);
    const reports = new RunReports({ clock, logger: options.logger, metrics });
    const queued = (): RunCounts => countByOwner(reports.queued.keys().map(({ run }) => run));
    const beforeSlots = new Backlog(platform.self);
    const inHomes: HomeCounts[] = [];
    const backlogs = (): Backlog[] => [...inHomes.map(({ backlog }) => backlog), beforeSlots];
    const watch = ({ store }: Home, status: HomeCountsParts['status']): void =>
      void inHomes.push(new HomeCounts({ clock, store, status, countsOpen: metrics !== undefined }));
    const { root, own, hasRoot, isAlone } = homes;
    if (hasRoot) watch(root, () => coordination.coordination.status());
    if (own !== undefined && !isAlone) homes.whenUsed(() => watch(own, () => own.coordination.status()));
    const stopCounting = every(clock, stepMs, () => {
      beforeSlots.add(queued());
      for (const counts of inHomes) void counts.look();
    });
    lifecycle.add('counts of runs', stopCounting);
    registry.serve(surveyId, {
      findings: checkHealth,
      activity: () => activityOf(reports, backlogs(), clock.now()),
    });
    return {
      reports,
      backlogs,
      survey: new MeshSurvey({ self: platform.self, membership: platform.membership, messaging }),
      runReadings: () => metrics?.read(inHomes, queued(), reports.retries),
    };
  },
  findings: ({ reports, backlogs }) => [
    ...reports.failures.findings(),
    ...(reports.retries?.findings() ?? []),
    ...backlogs()
      .flatMap((backlog) => backlog.findings())
      .slice(0, 1),
  ],
});
