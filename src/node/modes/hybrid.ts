/**
 * Coordination for a hybrid node, which keeps working while disconnected. Its zone has its own validators, managed like
 * those of a cluster. The node is only a client of the mesh-wide validators, and fails fast when they are unreachable.
 */

import { whenSettled } from '../../base/catching.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import { delay } from '../../base/runtime/clock.ts';
import { scoped, scopedNames } from '../../protocols/coordination/scope.ts';
import { SignatureVerifier } from '../../protocols/pbft/driver/verifier.ts';
import { ownerOf } from '../../protocols/sharing/owner.ts';
import { defineGroup, idOf } from '../../protocols/store/group/definition.ts';
import { validatorRole } from '../../protocols/store/group/reconfiguration.ts';
import type { Host } from '../host.ts';
import type { ResolvedOptions } from '../options.ts';
import type { Assembly } from '../parts.ts';
import { entriesOf } from './coordination.ts';
import { type ClusterCoordination, type ClusterCoordinationParts, FollowedGroup } from './followed-group.ts';
import { groupsOf } from './groups.ts';

/** One device decides alone; three decide by majority. */
const defaultValidators = 3;
/** How long a zone's first node searches for an existing group, in milliseconds. Only on its very first start. */
const lookMs = 2_000;
/** How long to wait for a bootstrap address that neither accepts nor refuses, in milliseconds. */
const joinMs = 10_000;

/** Returns the name of a zone's validator group. */
const zoneGroup = ({ mesh, zone }: Pick<ResolvedOptions, 'mesh' | 'zone'>): string => `${mesh}/${zone}`;

export function hybridCoordination<Custom>(
  assembly: Assembly<Custom>,
  { verifier = new SignatureVerifier(), ...host }: Host,
  parts: ClusterCoordinationParts,
): ClusterCoordination {
  const { options, clock, rng } = assembly;
  const { coordination, zone, mesh } = options;
  const { zoneValidators } = coordination;
  // Any member can claim to be in this zone, so explicitly named validators are never extended automatically.
  const isOpen = zoneValidators === undefined;
  const { changes = isOpen ? 'trust' : 'vote', promoteUpTo = isOpen ? defaultValidators : 0 } = coordination;
  const { mayDecide = true } = assembly;
  const others = options.roles.filter((role) => role !== validatorRole);
  const together = { ...host, verifier };
  // Pin the group of named validators, so that no other member can displace it.
  const ids = zoneValidators?.map((id) => (id === 'self' ? host.identity.id : id));
  const named = ids && idOf(defineGroup(zoneGroup(options), ids, 0));
  const ofZone = new FollowedGroup(
    {
      ...assembly,
      options: {
        ...options,
        roles: mayDecide ? [...others, validatorRole] : others,
        coordination: { ...coordination, validators: zoneValidators, f: 0, group: named, changes, promoteUpTo },
      },
    },
    together,
    {
      ...parts,
      name: zoneGroup(options),
      home: zone,
      files: host.files,
      protocolSuffix: '/zone',
      entries: entriesOf(parts.entries, zone),
    },
  ).coordination();
  const ofCluster = new FollowedGroup(
    {
      ...assembly,
      options: {
        ...options,
        roles: others,
        coordination: { ...coordination, promoteUpTo: 0 },
      },
    },
    together,
    { ...parts, name: mesh, files: host.meshFiles ?? host.files, isOptional: true, ofZone: ofZone.ordering },
  ).coordination();
  const stopping = new AbortController();
  const silence = untilSearchEnds(host.identity.id, assembly);
  /** Founds the zone's group. Nodes take turns, so that those that start together found only one. */
  const found = async (): Promise<void> => {
    const { self } = host.network;
    const nodes = (): NodeId[] => parts.entries.nodes().filter((node) => parts.entries.zoneOf(node) === zone);
    // Without bootstrap addresses, no node can be starting concurrently: nodes on one machine start in sequence.
    const isTold = options.bootstrap.length > 0;
    if (!isTold) await whenSettled(parts.membership.whenJoined()); // The event `joinFailed` reports why it rejects.
    if (isTold || nodes().length > 1) await silence;
    for (let turn = 0; !stopping.signal.aborted && ofZone.coordination.status().group === undefined; turn++) {
      if (ownerOf(zoneGroup(options), nodes(), turn) === self) await ofZone.ordering.found();
      else await delay(clock, lookMs, stopping.signal);
    }
  };
  return {
    ...ofCluster,
    groups: groupsOf(ofCluster.groups.root, ofZone.groups.root),
    coordination: {
      ...scoped({ zone, ofCluster: ofCluster.coordination, ofZone: ofZone.coordination, rng }),
      status: () => ({ ...ofCluster.coordination.status(), zone: ofZone.coordination.status() }),
    },
    registryNames: scopedNames(zone, ofCluster.registryNames, { ofZone: ofZone.registryNames }),
    stepDown: ofZone.stepDown,
    lookAtStorage() {
      ofZone.lookAtStorage();
      ofCluster.lookAtStorage();
    },
    async start() {
      await ofZone.start();
      if (mayDecide && isOpen) clock.after(0, found);
      await ofCluster.start();
    },
    refused: () => [...ofCluster.refused(), ...ofZone.refused()],
    neededPeers: () => [...ofCluster.neededPeers(), ...ofZone.neededPeers()],
    async drain() {
      await Promise.all([ofZone.drain(), ofCluster.drain()]);
    },
    async stop() {
      stopping.abort();
      await Promise.all([ofZone.stop(), ofCluster.stop()]);
    },
  };
}

/** Resolves when no reachable node is left that could report the zone's validators, or after a timeout. */
function untilSearchEnds<Custom>(
  self: NodeId,
  { options, clock, events, neighbours = [] }: Assembly<Custom>,
): Promise<void> {
  const { promise, resolve } = Promise.withResolvers<void>();
  const left = new Set([...options.bootstrap, ...neighbours]);
  let timer = clock.after(left.size === 0 ? 0 : joinMs, resolve);
  let hasMet = false;
  const unsubscribes = [
    events.on('joinFailed', ({ address }) => {
      left.delete(address);
      if (left.size === 0) resolve();
    }),
    // Wait a little after the first contact, because other nodes of the zone may have joined at the same moment.
    events.on('member', ({ member }) => {
      if (hasMet || member.state !== 'alive' || member.id === self) return;
      hasMet = true;
      timer.cancel();
      timer = clock.after(lookMs, resolve);
    }),
  ];
  return promise.finally(() => {
    timer.cancel();
    for (const unsubscribe of unsubscribes) unsubscribe();
  });
}
