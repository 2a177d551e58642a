/** The service of `deleteAfterIdleMs`, by which the agents of a kind are deleted once nobody uses them. */
import { byKind, internal, open, unlessValidator } from '../../agents/shared/guard/checks.ts';
import { guardsOf } from '../../agents/shared/guard/guard.ts';
import { StatesReducer } from '../../agents/shared/states/reducer.ts';
import { defineService } from '../../node/service.ts';
import type { Needs } from '../../node/service-parts.ts';
import { validatorJobs } from '../../node/wiring/between-homes.ts';
import { servedBy } from '../../work/homes/homes.ts';
import { namingQueries, waitKinds } from '../waits.ts';
import { ConvertingExpiryReducer } from './migrate/tombstones.ts';
import { HomeSurveys } from './node/home-surveys.ts';
import { expiredCounter, expiryOf } from './node/reading.ts';
import { ExpiryTicker } from './node/ticker.ts';
import type { ExpiryCommand } from './validator/commands.ts';
import { expiryInBacklog } from './validator/uptime.ts';

type Needed = Needs<'homes' | 'hosts' | 'entries' | 'coordination' | 'agentPlugins'>;

export const expiryService = defineService({
  name: 'expiry',
  reducers: ({ agentRows }) => [new ConvertingExpiryReducer(agentRows)],
  extend: (reducer) => (reducer instanceof StatesReducer ? reducer.addToBacklog(expiryInBacklog) : undefined),
  guards: guardsOf<ExpiryCommand>({
    'expiry.tick': byKind,
    'expiry.reset': internal,
    // No group knows the validators of another, and a keep only delays a deletion.
    'expiry.keep': open,
    'expiry.release': (command, sender) => unlessValidator(sender, byKind(command, sender)),
  }),
  start({ lifecycle }, { homes, hosts, entries, coordination, agentPlugins }: Needed) {
    // Within one home only waits are looked up, because a delayed message keeps its agent by `agentRows`.
    const queries = waitKinds.flatMap(({ namedBy }) => namedBy ?? []);
    agentPlugins.push({
      detailsOf: (store, id, options) => expiryOf(store, queries, id, options),
      counterOf: (kind) =>
        hosts.of(kind).some((host) => host.deleteAfterIdleMs !== undefined) ? expiredCounter : undefined,
      startJob: (kind, { store, name }, isServing) =>
        new ExpiryTicker({ store, kind, queries, hosts: () => hosts.serving(kind, name), isServing }),
    });
    if (homes.isAlone) return;
    const whileValidator = validatorJobs(lifecycle, coordination.groups);
    for (const home of servedBy(homes))
      whileValidator(home, () => new HomeSurveys({ homes, hosts, entries, queries: namingQueries }, home));
  },
});
