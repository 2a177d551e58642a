/** Builds breakers, limits and monitors on the shared entries, and applies them to outgoing calls. */

import type { SleepingKinds } from '../../agents/durable/sleep/kinds.ts';
import { ignoring } from '../../base/catching.ts';
import { warnOnce } from '../../base/reporting/warn-once.ts';
import { OwnContext } from '../../base/runtime/own-context.ts';
import type { AgentId } from '../../base/value.ts';
import { equalValues } from '../../crdt/registry/criteria.ts';
import type { AgentRecord } from '../../crdt/registry/record.ts';
import { kindOfId } from '../../crdt/registry/record.ts';
import type { Quotas } from '../../protocols/coordination/primitives/quotas/quotas.ts';
import { Breakers } from '../../protocols/infrastructure/breaker/breakers.ts';
import { Limiters } from '../../protocols/infrastructure/limiter/limiters.ts';
import { MeshInfrastructure } from '../../protocols/infrastructure/mesh-infrastructure.ts';
import { Monitors } from '../../protocols/infrastructure/monitor/monitors.ts';
import type { InfrastructureTools } from '../../protocols/infrastructure/tools.ts';
import { CapacityMeter } from '../../protocols/membership/capacity-meter.ts';
import type { Membership } from '../../protocols/membership/membership.ts';
import type { LocalMessaging } from '../../protocols/messaging/local.ts';
import { Repeats } from '../../protocols/messaging/repeats.ts';
import type { Registry } from '../../protocols/registry/registry.ts';
import type { SharedEntries } from '../../protocols/sharing/shared-entries.ts';
import { type CommandClient, isExpected } from '../../protocols/store/store.ts';
import type { Variables } from '../../protocols/variables/variables.ts';
import type { Workflows } from '../../work/workflows/workflows.ts';
import type { Assembly } from '../parts.ts';
import { metricSources } from './metrics.ts';

export interface InfrastructureParts {
  readonly entries: SharedEntries;
  readonly registry: Pick<Registry, 'lookup' | 'query'>;
  readonly membership: Membership;
  readonly messaging: LocalMessaging;
  readonly variables: Variables;
  readonly client: CommandClient;
  /** These two are built later. A node that holds only its zone knows no kinds. */
  readonly workflows: () => Pick<Workflows, 'get'>;
  readonly kinds: () => SleepingKinds | undefined;
  readonly quotas: Quotas | undefined;
  /** Returns the number of neighbours whose feeds differ. Undefined in a single-process mesh. */
  readonly replicationLag: (() => number) | undefined;
}

export function infrastructureOver<Custom>(
  { options, clock, rng, events, onError }: Assembly<Custom>,
  parts: InfrastructureParts,
): MeshInfrastructure {
  const { entries, registry, membership, messaging, variables, quotas, replicationLag } = parts;
  // A breaker's wait for a run is no part of the step or the trace that has started it.
  const context = new OwnContext();
  const store: InfrastructureTools = {
    entries,
    clock,
    rng,
    liars: options.membership.liars,
    registry,
    sleeping: (id) => (messaging.sendQueues.waker?.known.mayWake(id) ? knownAsleep(id, parts.kinds()) : undefined),
    resultOf: (run, signal) => context.run(() => parts.workflows().get(run).result({ signal }), undefined),
    messaging,
    onError,
  };
  const metrics = metricSources({
    clock,
    mailboxes: () => messaging.status().mailboxes,
    variableSkewMs: () => largest(variables.status().map(({ skewMs }) => skewMs)),
    onCoordinationLatency: (listener) => parts.client.onLatency(listener),
    replicationLag,
  });
  return new MeshInfrastructure(
    {
      breakers: new Breakers(store, (change) => events.emit('breaker', change)),
      limiters: new Limiters(
        {
          ...store,
          quotas,
          capacityOf: (node, name) => membership.get(node)?.capacity[name],
        },
        warnOnce(options.logger),
      ),
      monitors: new Monitors({ ...store, metrics, onAlert: (alert) => events.emit('alert', alert) }),
      repeats: new Repeats({
        mayBeDurable: (id) => parts.kinds()?.mayBeDurable(kindOfId(id)) ?? messaging.sendQueues.takes(id),
        isStored: (id) => parts.client.query({ kind: 'journal.get', id }).then(({ ok }) => ok, ignoring(isExpected)),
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

/** With `measureCapacity`, keeps this node's announced free resources up to date. */
export function keepCapacityFresh<Custom>(
  { options, clock, lifecycle, onError }: Assembly<Custom>,
  membership: { announce(changes: { readonly capacity: Readonly<Record<string, number>> }): void },
): void {
  if (!options.measureCapacity) return;
  const announce = (capacity: Readonly<Record<string, number>>): void => membership.announce({ capacity });
  const meter = new CapacityMeter({ clock, fixed: options.capacity, announce, onError });
  lifecycle.add('capacity', () => meter.stop());
  meter.start();
}
