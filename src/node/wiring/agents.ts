/** Builds the supervised agents on the shared entries, the registry and the members' announced capacities. */

import { MeshAgents, type MeshAgentsParts } from '../../agents/mesh-agents.ts';
import type { HomeAlarms } from '../../agents/shared/alarms/mesh-alarms.ts';
import { type Surroundings, surroundings } from '../../base/forwarding.ts';
import { stacksTo } from '../../base/reporting/log.ts';
import type { Runtime } from '../../base/runtime/runtime.ts';
import type { Membership } from '../../protocols/membership/membership.ts';
import type { LocalMessaging } from '../../protocols/messaging/local.ts';
import type { LocalRegistry } from '../../protocols/registry/local-registry.ts';
import type { OwnedResources } from '../../work/owned-resources.ts';
import type { HomeStreams } from '../../work/streams/home-streams.ts';
import type { HomeWorkflows } from '../../work/workflows/home-workflows.ts';
import type { Assembly } from '../parts.ts';

/** The parts that `agentsOver` adds. */
type Added = keyof Runtime | 'onThrown' | 'onFailed' | 'isMeasured' | 'isSmallerSide' | 'isUnclear' | 'settleMs';

export interface AgentsParts extends Omit<MeshAgentsParts, Added | 'features'> {
  readonly registry: LocalRegistry;
  readonly messaging: LocalMessaging;
  readonly membership: Membership & { readonly missing?: number };
  readonly alarms: HomeAlarms;
  readonly streams: HomeStreams;
  readonly documents: OwnedResources;
}

export function agentsOver<Custom>(
  { options, clock, rng, events, load, onError }: Assembly<Custom>,
  parts: AgentsParts,
): MeshAgents {
  const { messaging } = parts;
  const agents = new MeshAgents({
    ...parts,
    clock,
    rng,
    onError,
    onThrown: stacksTo(options.logger),
    isMeasured: options.measureCapacity,
    isSmallerSide: () => isSmallerSide(parts.membership),
    isUnclear: () => parts.membership.members().some(({ state }) => state === 'suspect'),
    // In a mesh of one process there are no other nodes to wait for.
    settleMs: options.mode === 'local' ? 0 : 1_000,
    features: {
      membersOf: (context) => ({ alarms: parts.alarms.of(context), streams: parts.streams.of(context) }),
      resources: [parts.alarms.resources, parts.streams.resources],
      documents: parts.documents,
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
function isSmallerSide(membership: AgentsParts['membership']): boolean {
  let balance = -(membership.missing ?? 0);
  for (const { id, state } of membership.members()) {
    if (state === 'alive' || state === 'suspect') balance += 1;
    else if (state !== 'left' && !membership.accusations(id).some(({ evidence }) => evidence === 'connection-reset'))
      balance -= 1;
  }
  return balance <= 0;
}
