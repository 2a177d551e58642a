/** The services of runs: their journal, their workers, and their stand-ins in the root. */

import {
  byAgent,
  byRun,
  internal,
  ofAdoption,
  ofName,
  ofRun,
  open,
  unlessValidator,
} from '../../agents/shared/guard/checks.ts';
import { guardsOf, unguarded } from '../../agents/shared/guard/guard.ts';
import { homeSchemes, listings } from '../../agents/shared/homes/rows.ts';
import { refused } from '../../agents/shared/policy/host-commands.ts';
import { reportUnless } from '../../base/catching.ts';
import { warnOnce } from '../../base/reporting/warn-once.ts';
import { drainClockOf } from '../../base/runtime/drain-clock.ts';
import { createJournal, declared } from '../../features/journal.ts';
import { verbs } from '../../features/verbs.ts';
import { waitKinds } from '../../features/waits.ts';
import { ofEndedStart, ofEndedWork } from '../../work/endings/refusal.ts';
import type { Home } from '../../work/homes/homes.ts';
import { Deadlocks } from '../../work/workflows/deadlocks/deadlocks.ts';
import type { FlowServices } from '../../work/workflows/flow-services.ts';
import { HoldUps } from '../../work/workflows/hold-ups.ts';
import { HomeWorkflows } from '../../work/workflows/home-workflows.ts';
import type { CleanupCommand } from '../../work/workflows/journal/cleanups.ts';
import type { JournalCommand } from '../../work/workflows/journal/commands.ts';
import type { HomesIn } from '../../work/workflows/journal/reclaims.ts';
import { findRun } from '../../work/workflows/journal/rows/run.ts';
import { StandInsReducer } from '../../work/workflows/journal/stand-ins.ts';
import type { WorkflowStore } from '../../work/workflows/mesh-workflows.ts';
import { defineStandIn } from '../../work/workflows/proxies/stand-in.ts';
import { StandInReconciler } from '../../work/workflows/proxies/stand-in-reconciler.ts';
import { ShardWork } from '../../work/workflows/shard-work.ts';
import { defineService } from '../service.ts';
import type { Needs, Parts } from '../service-parts.ts';
import { runData, taskData } from '../subjects/data.ts';
import { agentFactsIn } from './stuck-work.ts';

const guards = guardsOf<JournalCommand | CleanupCommand>({
  'journal.start': {
    hosts: ({ id, agent, parent }, sender) =>
      ofRun(id, sender) ??
      ofName(agent?.[0], sender) ??
      (parent && (ofRun(parent[0], sender) ?? ofAdoption(parent[0], id, sender))),
    creates: ({ id, agent }) => [agent?.[0] ?? id],
    ended: ofEndedStart,
  },
  // `joinGuards` checks the start of each of their calls.
  'journal.record': open,
  'journal.queue': open,
  'journal.append': byRun,
  'journal.hold': byRun,
  'journal.tell': byRun,
  'journal.delete': byRun,
  'journal.withdraw': byRun,
  'journal.rerun': {
    hosts: ({ id, as }, sender) => ofRun(id, sender) ?? ofRun(as, sender),
    creates: ({ as }) => [as],
    ended: ({ id }, sender) => ofEndedWork({ subject: findRun(sender.rows, id)?.subject }, sender),
  },
  'journal.follow': byAgent,
  'journal.drop': byAgent,
  'journal.cleanUp': internal,
  'journal.eraseCleanup': byRun,
  // The journal assigns the runs of an agent only to its hosts.
  'journal.attend': open,
  'journal.share': open,
  'journal.leave': open,
  'journal.rest': open,
  'journal.dismiss': (_, sender) => unlessValidator(sender, refused('NOT_PERMITTED')),
});

type Needed = Needs<
  'homes' | 'links' | 'registry' | 'messaging' | 'entries' | 'observe' | 'reports' | 'holdExplainers'
>;

/** `workersService` stops the runs, because they must end before the agents do. */
export const workflowsService = defineService({
  name: 'workflows',
  logsAs: 'coordination',
  reducers: () => [createJournal()],
  guards,
  start({ options }, parts: Needed, later) {
    const { homes, links, registry, messaging, entries, observe, reports, holdExplainers } = parts;
    const deadlocks = new Deadlocks(homes, { registry, messaging }, waitKinds);
    const services: FlowServices = {
      holdUps: new HoldUps(homes.root.store.clock),
      reports,
      homes,
      links,
      deadlocks,
      workflows: () => workflows,
      observe,
      find: (...search) => later.agents.find(...search),
    };
    const runStoreOf = ({ store }: Home): WorkflowStore => ({
      ...store,
      agents: agentFactsIn(entries, store.home),
      services,
      verbs,
      restsWhenIdle: options.mode === 'hybrid',
      deadlocks,
      waitKinds,
      reserved: declared.reserved,
      holdExplainers,
      storeOfRun: async (id, within) => runStoreOf(await homes.find(id, within)),
    });
    // Later services add the methods of features.
    const workflows = new HomeWorkflows(homes, runStoreOf, (text) => options.logger.warn(text)) as Parts['workflows'];
    return { workflows, runStoreOf, deadlocks, holdUps: services.holdUps, warn: warnOnce(options.logger) };
  },
  fills: ({ workflows }) => workflows.fills(),
  findings: ({ holdUps }) => holdUps.findings(),
});

/**
 * Agents stop after the tasks and steps that may call them. If those take longer than this, the agents that can move
 * begin to, so that they begin no steps which the stop would cut short. Milliseconds.
 */
const agentsStayMs = 5_000;

export const workersService = defineService({
  name: 'tasks and workflows',
  start: (
    _,
    {
      homes,
      entries,
      workflows,
      runStoreOf,
    }: Needs<'homes' | 'entries' | 'workflows' | 'runStoreOf' | 'coordination' | 'agents'>,
  ) => ({
    shardWork: new ShardWork({ homes, entries, worker: workflows.root.worker, storeOf: runStoreOf }),
  }),
  async stop({ coordination, workflows, shardWork, agents, entries }, { clock, onError }) {
    const moveAgents = (): void => {
      if (entries.nodes().length > 1) agents.drain().catch(reportUnless(onError, 'moving agents', 'STOPPED'));
    };
    const moving = drainClockOf(clock).after(agentsStayMs, moveAgents);
    await Promise.all([coordination.drain(), workflows.stop(), shardWork.stop()]).finally(() => moving.cancel());
  },
  subjectData: [runData, taskData],
});

/** Lists the homes whose runs may have stand-ins. There are none until some kind is given a home. */
const homesIn: HomesIn = (rows, after) =>
  rows
    .range(listings, [], { after: after === undefined ? undefined : [after] })
    .flatMap(([[home], { isForgotten }]) => (isForgotten || rows.first(homeSchemes, []) === undefined ? [] : [home]));

export const standInsService = defineService({
  name: 'stand-ins',
  reducers: () => [new StandInsReducer(homesIn)],
  guards: unguarded('standIns'),
  start({ options }, { homes, workflows }: Needs<'homes' | 'workflows'>) {
    const standIns = new StandInReconciler(homes, workflows);
    // Any node may have to end the stand-in of a home that is gone.
    if (options.mode !== 'local')
      homes.whenUsed(() => {
        defineStandIn(homes, workflows);
        standIns.start();
      });
    return { standIns };
  },
  stop: ({ standIns }) => standIns.stop(),
  findings: ({ standIns }) => standIns.findings(),
});
