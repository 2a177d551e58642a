/** The service that reports on runs, and tells other nodes of those and of this node's health. */

import { stepMs, surveyId } from '../../base/reporting/activity.ts';
import { every } from '../../base/runtime/clock.ts';
import type { OrderingStatus } from '../../protocols/store/status.ts';
import type { Home } from '../../work/homes/homes.ts';
import { Backlog } from '../reports/backlog.ts';
import { HaltWatch } from '../reports/halt-watch.ts';
import { HomeCounts } from '../reports/home-counts.ts';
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
    { options, clock, telemetry, lifecycle, checkHealth, onError },
    {
      platform,
      registry,
      messaging,
      homes,
      coordination,
    }: Needs<'platform' | 'registry' | 'messaging' | 'homes' | 'coordination'>,
    later,
  ) {
    const metrics = telemetry?.meter && new RunMetrics(telemetry);
    const reports = new RunReports({ clock, logger: options.logger, metrics });
    const queued = (): RunCounts => countByOwner(reports.queued.keys().map(({ run }) => run));
    const beforeSlots = new Backlog(platform.self);
    const inHomes: HomeCounts[] = [];
    const backlogs = (): Backlog[] => [...inHomes.map(({ backlog }) => backlog), beforeSlots];
    const halts = new HaltWatch({ clock, onError, logger: options.logger, running: reports.running });
    const { root, own, hasRoot, isAlone } = homes;
    const watch = (home: Home, status: () => OrderingStatus): void => {
      const { store } = home;
      const countRuns = (): void =>
        void inHomes.push(new HomeCounts({ clock, store, status, countsOpen: metrics !== undefined }));
      // A home has runs only once a kind has homes, but it may have queues before.
      if (home === root) countRuns();
      else homes.whenUsed(countRuns);
      halts.addGroup({ store, status, runs: () => later.workflows.at(home).reader });
    };
    if (hasRoot) watch(root, () => coordination.coordination.status());
    if (own !== undefined && !isAlone) watch(own, () => own.coordination.status());
    const stopCounting = every(clock, stepMs, () => {
      beforeSlots.add(queued());
      for (const counts of inHomes) void counts.look();
      void halts.look();
    });
    lifecycle.add('counts of runs', stopCounting);
    registry.serve(surveyId, {
      findings: checkHealth,
      haltedRuns: () => halts.runIds(),
      activity: () => activityOf(reports, backlogs(), clock.now()),
    });
    return {
      reports,
      backlogs,
      halts,
      survey: new MeshSurvey({ self: platform.self, membership: platform.membership, messaging }),
      runReadings: () => metrics?.read(inHomes, queued(), reports.retries, halts.groups),
    };
  },
  findings({ reports, backlogs, halts }) {
    const ofQueues = [...backlogs(), ...halts.groups.map(({ trends }) => trends)].flatMap((one) => one.findings());
    return [
      ...halts.findings(),
      ...reports.failures.findings(),
      ...(reports.retries?.findings() ?? []),
      ...Map.groupBy(ofQueues, ({ check }) => check)
        .values()
        .flatMap((same) => same.slice(0, 1)),
    ];
  },
});
