/** The service of `mesh.agents`: supervised and durable agents, and their saved states. */

import type { StuckAgents } from '../../agents/api/agents.ts';
import { checkCallers } from '../../agents/durable/definition/callers.ts';
import { MeshAgents } from '../../agents/mesh-agents.ts';
import { alarmsOver } from '../../agents/shared/alarms/mesh-alarms.ts';
import { byId, byKind, type Check, internal, ofKind, ofName, open } from '../../agents/shared/guard/checks.ts';
import { guardsOf } from '../../agents/shared/guard/guard.ts';
import type { IndexCommand, Command as StatesCommand } from '../../agents/shared/states/commands.ts';
import { HomeRecords } from '../../agents/shared/states/home-records.ts';
import { StatesReducer } from '../../agents/shared/states/reducer.ts';
import { voiceOf } from '../../agents/shared/states/voice.ts';
import { noResumption } from '../../agents/supervised/resumption/resumption.ts';
import { type Surroundings, surroundings } from '../../base/forwarding.ts';
import { type Finding, unready, warn } from '../../base/reporting/finding.ts';
import { stacksTo } from '../../base/reporting/log.ts';
import { printable } from '../../base/reporting/printable.ts';
import { warnOnce } from '../../base/reporting/warn-once.ts';
import type { HomeStreams } from '../../work/streams/home-streams.ts';
import type { HomeWorkflows } from '../../work/workflows/home-workflows.ts';
import type { Assembly } from '../parts.ts';
import { defineService } from '../service.ts';
import type { Needs, Parts } from '../service-parts.ts';

const byRecord: Check<{ readonly id: string; readonly of: string }> = ({ id, of }, sender) =>
  ofName(id, sender) ?? ofKind(of, sender);

const guards = guardsOf<StatesCommand | IndexCommand>({
  'states.take': { hosts: byRecord, creates: ({ id }) => [id] },
  'states.keep': { hosts: byRecord, creates: ({ id }) => [id] },
  'states.save': {
    hosts: ({ id, save }, sender) => byRecord({ id, of: save.kind }, sender),
    creates: ({ id, save }) => (save.state === undefined ? [] : [id]),
  },
  'states.replace': internal,
  'states.delete': byId,
  'states.describe': byKind,
  'states.relist': byKind,
  'states.clear': ({ of, prefix }, sender) => byRecord({ id: prefix, of }, sender),
  // A node that a kind does not name as a host loses its records, so its fencing tokens are stale.
  'states.write': open,
  'states.trial': open,
  'states.release': open,
  'states.attend': open,
  'states.close': open,
  // The reducer decides whose fold counts, and a demand changes no row.
  'states.fold': open,
  'states.demand': open,
});

type Needed = Needs<'platform' | 'hlc' | 'registry' | 'entries' | 'settled' | 'policies' | 'updateLog' | 'messaging'> &
  Needs<'coordination' | 'homes' | 'infrastructure' | 'streams' | 'deadlocks' | 'workflows' | 'warn'> &
  Needs<'operationsLog' | 'agentRows'>;

export const agentsService = defineService({
  name: 'agents',
  logsAs: 'agents',
  reducers: ({ agentRows, isOfLink }) => [Object.assign(new StatesReducer(agentRows, isOfLink), { voiceOf })],
  guards,
  start(assembly, parts: Needed): Pick<Parts, 'agents' | 'hosts' | 'agentPlugins' | 'definitions'> {
    const { policies, registry, messaging } = parts;
    const { membership } = parts.platform;
    const warn = warnOnce(assembly.options.logger);
    const agentPlugins: Parts['agentPlugins'] = [];
    const agents = agentsOver(assembly, parts, warn, agentPlugins);
    const { hosts } = agents;
    const definitions = checkCallers({ hosts, policies, registry, membership, messaging, warn });
    // Later services add the methods of features.
    return { agents: agents as Parts['agents'], hosts, agentPlugins, definitions };
  },
  stop: ({ agents }) => agents.close(),
  findings: ({ platform, agents }) => agentFindings(platform.resumption?.warning, agents.stuck()),
});

/** `held` says why agents cannot run here yet, and what to do. */
export function agentFindings(held: string | undefined, stuck: StuckAgents | undefined): Finding[] {
  if (held !== undefined) return [unready('agents', 'agents wait for saved states that this node may lack', held)];
  if (stuck === undefined) return [];
  const found = stuck.count === 1 ? 'an agent cannot start' : `${stuck.count} agents cannot start`;
  return [warn('agents', found, printable(`Agent '${stuck.id}' does not run: ${stuck.why}`))];
}

function agentsOver(
  { options, clock, rng, events, load, fillNotes, onError }: Assembly<unknown>,
  parts: Needed,
  warn: Parts['warn'],
  plugins: Parts['agentPlugins'],
): MeshAgents {
  const { platform, hlc, policies, homes, messaging, coordination, infrastructure, deadlocks, workflows } = parts;
  const { membership } = platform;
  const alarms = alarmsOver(homes, (agent) => messaging.dispatcher.has(agent), parts.warn);
  const agents = new MeshAgents({
    hlc,
    policies,
    homes,
    messaging,
    membership,
    infrastructure,
    warn,
    deadlocks,
    workflows,
    plugins,
    agentRows: parts.agentRows,
    operationsLog: parts.operationsLog,
    entries: parts.entries,
    registry: parts.registry,
    settled: parts.settled,
    former: () => platform.former,
    resumption: platform.resumption ?? noResumption,
    ...platform.states,
    client: coordination.store.client,
    records: new HomeRecords(homes),
    fillNotes,
    suspects: coordination.store.suspects,
    status: () => coordination.coordination.status(),
    clock,
    rng,
    onError,
    onThrown: stacksTo(options.logger),
    isMeasured: options.measureCapacity,
    isSmallerSide: () => isSmallerSide(membership),
    isUnclear: () => membership.members().some(({ state }) => state === 'suspect'),
    // In a mesh of one process there are no other nodes to wait for.
    settleMs: options.mode === 'local' ? 0 : 1_000,
    features: {
      membersOf: (context) => ({ alarms: alarms.of(context), streams: parts.streams.of(context) }),
      resources: [alarms.resources, parts.streams.resources],
      documents: parts.updateLog.resources,
    },
    onFailed: (failed) => events.emit('agentFailed', failed),
  });
  messaging.managed.manager = agents.manager;
  parts.registry.replicasOf = (kind) => agents.manager.replicasOf(kind);
  const around: Surroundings<HomeWorkflows, HomeStreams> = {
    workflows: agents.runs,
    streams: parts.streams,
    clock,
    load,
  };
  return Object.assign(agents, { [surroundings]: around });
}

/** Reports whether at least half of the members are silent. Members that are known to have exited do not count. */
function isSmallerSide(membership: Parts['platform']['membership']): boolean {
  let balance = -(membership.missing ?? 0);
  for (const { id, state } of membership.members()) {
    if (state === 'alive' || state === 'suspect') balance += 1;
    else if (state !== 'left' && !membership.accusations(id).some(({ evidence }) => evidence === 'connection-reset'))
      balance -= 1;
  }
  return balance <= 0;
}
