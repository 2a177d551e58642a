/** A page keeps no reports of its runs. It logs what their code throws, and tells other nodes its health. */
import { surveyId } from '../../../base/reporting/activity.ts';
import { stacksTo } from '../../../base/reporting/log.ts';
import { defineService } from '../../../node/service.ts';
import type { Needs } from '../../../node/service-parts.ts';

export const reportsService = defineService({
  name: 'reports',
  logsAs: 'coordination',
  start({ options, checkHealth }, { registry }: Needs<'registry'>): Needs<'reports'> {
    const log = stacksTo(options.logger);
    registry.serve(surveyId, {
      findings: checkHealth,
      activity: () => ({ ended: [], backlogs: [], errors: [] }),
    });
    return { reports: { onThrown: ({ id }, thrown) => log(thrown, `Run '${id}'`) } };
  },
});
