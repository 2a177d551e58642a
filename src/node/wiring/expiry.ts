/** The validators' side of `deleteAfterIdleMs`. */
import type { ExpiryCommand } from '../../agents/durable/expiry/commands.ts';
import { HomeSurveys } from '../../agents/durable/expiry/home-surveys.ts';
import { byKind, internal, open, unlessValidator } from '../../agents/shared/guard/checks.ts';
import { guardsOf } from '../../agents/shared/guard/guard.ts';
import { namingQueries as queries } from '../../features/waits.ts';
import { ConvertingExpiryReducer } from '../../migrate/expiry-tombstones.ts';
import { servedBy } from '../../work/homes/homes.ts';
import { defineService } from '../service.ts';
import type { Needs } from '../service-parts.ts';
import { validatorJobs } from './between-homes.ts';

export const expiryService = defineService({
  name: 'expiry',
  reducers: ({ agentRows }) => [new ConvertingExpiryReducer(agentRows)],
  guards: guardsOf<ExpiryCommand>({
    'expiry.tick': byKind,
    'expiry.reset': internal,
    // No group knows the validators of another, and a keep only delays a deletion.
    'expiry.keep': open,
    'expiry.release': (command, sender) => unlessValidator(sender, byKind(command, sender)),
  }),
  start({ lifecycle }, { homes, hosts, entries, coordination }: Needs<'homes' | 'hosts' | 'entries' | 'coordination'>) {
    if (hosts === undefined || homes.isAlone) return;
    const whileValidator = validatorJobs(lifecycle, coordination.groups);
    for (const home of servedBy(homes))
      whileValidator(home, () => new HomeSurveys({ homes, hosts, entries, queries }, home));
  },
});
