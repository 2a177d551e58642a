/** The platform of a single-process mesh: the same registry and messaging cores, without other nodes. */
import { OwnStore } from '../../agents/supervised/saves/own-store.ts';
import { createIdentity } from '../../base/identity/identity.ts';
import { defaultNodeName } from '../../base/identity/node-name.ts';
import { formats } from '../../base/version.ts';
import { MeshDocuments } from '../../protocols/documents/mesh-documents.ts';
import { LocalMembership } from '../../protocols/membership/local-membership.ts';
import { LocalMessaging } from '../../protocols/messaging/local.ts';
import { LocalRegistry } from '../../protocols/registry/local-registry.ts';
import { LocalEntries } from '../../protocols/sharing/local-entries.ts';
import { MemoryChunkStore } from '../../storage/chunk-store.ts';
import type { Assembly } from '../parts.ts';
import type { Platform } from '../platform.ts';
import { localCoordination } from './local-coordination.ts';

export function localPlatform<Custom>(assembly: Assembly<Custom>): Platform<Custom> {
  const { options, clock, onError } = assembly;
  const identity = createIdentity();
  const { id } = identity;
  const membership = new LocalMembership(id, {
    addresses: [],
    name: options.name ?? defaultNodeName(id),
    zone: options.zone,
    ...(options.home !== undefined && { home: options.home }),
    roles: options.roles,
    capacity: options.capacity,
    version: assembly.version,
    ...(assembly.commit !== undefined && { commit: assembly.commit }),
    ...(options.release && { release: options.release }),
    formats,
    incarnation: 0,
    startedAt: clock.wallNow(),
  });
  const nameOf = (node: string): string => membership.nameOf(node);
  const store = (): LocalEntries => new LocalEntries({ self: id, zone: options.zone, nameOf, onError });
  return {
    self: id,
    membership,
    registry: (parts) => new LocalRegistry<Custom>(parts),
    stores: () => ({ variables: store(), entries: store() }),
    documents: (parts) => new MeshDocuments({ ...parts, member: undefined }),
    messaging: (parts) => new LocalMessaging(parts),
    coordination: (directory) => localCoordination(assembly, identity, nameOf, directory),
    join: async () => undefined,
    former: [],
    states: { store: new OwnStore(clock, async () => new MemoryChunkStore()), peers: undefined },
    keep: () => undefined,
    settled: async () => undefined,
    replicationLag: undefined,
    report: {
      dataDir: undefined,
      addresses: () => [],
      peers: () => [],
      feeds: () => [],
      lag: () => ({ eventLoopMs: 0, feedsBehind: 0 }),
      traffic: () => ({ bytesSent: 0, bytesReceived: 0 }),
      joinFailures: () => [],
      refused: () => ({}),
      lastRefused: () => [],
      pendingCalls: () => 0,
      isolation: () => undefined,
      lookAtDisk: undefined,
    },
  };
}
