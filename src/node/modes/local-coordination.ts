/**
 * Coordination for a single-process mesh: the same reducers, with a local ordering.
 * It is a separate file so that such a mesh does not load the agreement protocol.
 */

import type { Identity } from '../../base/identity/identity.ts';
import { reportLocations } from '../../protocols/coordination/primitives/barrier/location-reporter.ts';
import { RegistryNames } from '../../protocols/coordination/primitives/names/registry-names.ts';
import { declareMachines } from '../../protocols/coordination/primitives/state-machines/machine-handle.ts';
import { coordinationOver } from '../../protocols/coordination/primitives.ts';
import { scoped } from '../../protocols/coordination/scope.ts';
import { SignatureVerifier } from '../../protocols/pbft/driver/verifier.ts';
import { foundingGroup } from '../../protocols/pbft/group.ts';
import { localGroupId } from '../../protocols/store/certificates/certificate.ts';
import { LocalOrdering } from '../../protocols/store/client/local-ordering.ts';
import { LocalValidators } from '../../protocols/store/group/validators.ts';
import { CoordinationMachine } from '../../protocols/store/machine/machine.ts';
import { quotaFor } from '../../protocols/store/quota/quota-declaration.ts';
import { memoryBytes } from '../../storage/memory-room.ts';
import { usageLogger } from '../health/storage.ts';
import type { Assembly } from '../parts.ts';
import type { PlatformCoordination } from '../platform.ts';
import { createReducers } from '../reducers.ts';
import { type Directory, type NameOf, stateMachines, storeFor, verifyWith, watchDeclaration } from '../wiring/store.ts';

export function localCoordination<Custom>(
  assembly: Assembly<Custom>,
  identity: Identity,
  nameOf: NameOf,
  directory: Directory,
): PlatformCoordination {
  const verify = verifyWith(new SignatureVerifier());
  const machines = stateMachines(assembly);
  const room = { freeDiskBytes: Number.POSITIVE_INFINITY, memoryBytes: memoryBytes() };
  const { quotaBytes = quotaFor(room) } = assembly.options.coordination;
  const ordering = new LocalOrdering({
    identity,
    machine: new CoordinationMachine(createReducers(verify, machines), undefined, { quotaBytes }),
    clock: assembly.clock,
    onListenerError: assembly.onError,
  });
  // The state does not outlive the process, so the epoch is always 0.
  const store = storeFor(assembly, ordering, { identity, epoch: 0 }, nameOf, directory);
  const group = localGroupId(identity.id);
  const parts = coordinationOver(store, {
    validators: new LocalValidators(identity.id, group),
    onUsage: usageLogger(assembly.options.logger, assembly.clock, nameOf),
    status: () => ({
      group: group.toHex(),
      validators: [identity.id],
      present: [identity.id],
      quorum: 1,
      f: 0,
      epoch: 0,
      pending: 0,
      waitingMs: 0,
      replica: undefined,
      failure: undefined,
      rival: undefined,
    }),
  });
  if (machines.length > 0) watchDeclaration(store, declareMachines(store, machines));
  reportLocations(store);
  const alone = foundingGroup([identity.id], 0);
  const registryNames = new RegistryNames(parts.names, () => ({ id: group, groupAt: () => alone }));
  const root = { name: store.home, store, coordination: parts.coordination };
  const { zone, home } = assembly.options;
  return {
    ...parts,
    coordination: scoped({ zone, home, ofCluster: parts.coordination, rng: assembly.rng }),
    groups: {
      root,
      own: undefined,
      isAlone: true,
      at: () => root,
      across: () => root,
      announced: () => [],
      seatsOf: () => parts.coordination.status(),
      onAnnounced: () => () => undefined,
    },
    store,
    registryNames,
    async stop() {
      await parts.stop();
      ordering.stop();
    },
  };
}
