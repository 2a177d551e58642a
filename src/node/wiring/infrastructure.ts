/** Builds breakers, limits and monitors on the shared entries, and applies them to outgoing calls. */

import type { SleepingKinds } from '../../agents/durable/sleep/kinds.ts';
import { ignoring } from '../../base/catching.ts';
import { warnOnce } from '../../base/reporting/warn-once.ts';
import { OwnContext } from '../../base/runtime/own-context.ts';
import { equalValues } from '../../base/selection/criteria.ts';
import type { AgentId } from '../../base/value.ts';
import { kindOfId } from '../../base/value.ts';
import type { AgentRecord } from '../../crdt/registry/record.ts';
import { Breakers } from '../../protocols/infrastructure/breaker/breakers.ts';
import { Limiters } from '../../protocols/infrastructure/limiter/limiters.ts';
import { MeshInfrastructure } from '../../protocols/infrastructure/mesh-infrastructure.ts';
import { Monitors } from '../../protocols/infrastructure/monitor/monitors.ts';
import type { InfrastructureTools } from '../../protocols/infrastructure/tools.ts';
import { CapacityMeter } from '../../protocols/membership/capacity-meter.ts';
import { Repeats } from '../../protocols/messaging/repeats.ts';
import { isExpected } from '../../protocols/store/store.ts';
import { announceUnready } from '../health/health.ts';
import type { Assembly } from '../parts.ts';
import { defineService } from '../service.ts';
import type { Needs, Parts } from '../service-parts.ts';
import { metricSources } from './metrics.ts';

type Needed = Needs<'platform' | 'entries' | 'registry' | 'messaging' | 'variables' | 'coordination'>;

export const infrastructureService = defineService({
  name: 'infrastructure',
  logsAs: 'infrastructure',
  start: (assembly, parts: Needed, later) => ({ infrastructure: infrastructureOver(assembly, parts, later) }),
  fills: ({ infrastructure }) => infrastructure.fills(),
  stop: ({ infrastructure }) => infrastructure.stop(),
});

function infrastructureOver(
  { options, clock, rng, events, onError }: Assembly<unknown>,
  { platform, entries, registry, messaging, variables, coordination }: Needed,
  later: Parts,
): MeshInfrastructure {
  const { membership, replicationLag } = platform;
  const { client } = coordination.store;
  const kinds = () => ('sleepingKinds' in later.agents ? later.agents.sleepingKinds : undefined);
  // A breaker's wait for a run is no part of the step or the trace that has started it.
  const context = new OwnContext();
  const store: InfrastructureTools = {
    entries,
    clock,
    rng,
    liars: options.membership.liars,
    registry: registry.forSenders,
    sleeping: (id) => (messaging.sendQueues.waker?.known.mayWake(id) ? knownAsleep(id, kinds()) : undefined),
    resultOf: (run, signal) => context.run(() => later.workflows.get(run).result({ signal }), undefined),
    messaging,
    onError,
  };
  const metrics = metricSources({
    clock,
    mailboxes: () => messaging.status().mailboxes,
    variableSkewMs: () => largest(variables.status().map(({ skewMs }) => skewMs)),
    onCoordinationLatency: (listener) => client.onLatency(listener),
    replicationLag,
  });
  return new MeshInfrastructure(
    {
      breakers: new Breakers(store, (change) => events.emit('breaker', change)),
      limiters: new Limiters(
        {
          ...store,
          quotas: coordination.quotas,
          capacityOf: (node, name) => membership.get(node)?.capacity[name],
        },
        warnOnce(options.logger),
      ),
      monitors: new Monitors({ ...store, metrics, onAlert: (alert) => events.emit('alert', alert) }),
      repeats: new Repeats({
        mayBeDurable: (id) => kinds()?.mayBeDurable(kindOfId(id)) ?? messaging.sendQueues.takes(id),
        isStored: (id) => client.query({ kind: 'journal.get', id }).then(({ ok }) => ok, ignoring(isExpected)),
      }),
      clock,
      onError: (error) => onError(error, "listener of 'infrastructure.onCall'"),
    },
    (policy) => messaging.setPolicy(policy),
  );
}

/** The capabilities are known unless a deploy is changing them. */
function knownAsleep(id: AgentId, kinds: SleepingKinds | undefined): Partial<AgentRecord> {
  const kind = kindOfId(id);
  const [capabilities, ...others] = kinds?.hosts.of(kind).map((host) => host.capabilities) ?? [];
  const isKnown = capabilities !== undefined && others.every((other) => equalValues(other, capabilities));
  return { id, kind, ...(isKnown && { capabilities }) };
}

function largest(values: readonly number[]): number | undefined {
  return values.length === 0 ? undefined : Math.max(...values);
}

/** Tells the other members why this node is not ready and, with `measureCapacity`, what resources it has free. */
export const announcementsService = defineService({
  name: 'announcements',
  logsAs: 'capacity',
  start({ options, clock, events, lifecycle, onError }, { platform: { membership } }: Needs<'platform'>) {
    announceUnready(events, (unready) => membership.announce({ unready }));
    if (!options.measureCapacity) return;
    const announce = (capacity: Readonly<Record<string, number>>): void => membership.announce({ capacity });
    const meter = new CapacityMeter({ clock, fixed: options.capacity, announce, onError });
    lifecycle.add('capacity', () => meter.stop());
    meter.start();
  },
});
