import { QuorateError } from '../../base/errors.ts';
import { endOfId, type NodeId } from '../../base/identity/node-id.ts';
import { Alarm } from '../../base/runtime/alarm.ts';
import { FeedStore } from '../../crdt/feeds/feed-store.ts';
import type { RegistryHeads } from '../../protocols/messaging/cluster.ts';
import type { ClusterRegistry } from '../../protocols/registry/cluster-registry.ts';
import { erasedStores } from '../../protocols/replication/feed-journal.ts';
import type { Replication } from '../../protocols/replication/replication.ts';
import { eraseAfterMs } from '../../storage/erasure.ts';
import type { RefusalCounts } from '../health/status.ts';
import type { Host } from '../host.ts';
import type { Assembly } from '../parts.ts';

/** The minimum interval between warnings that the mesh is full, in milliseconds. A rejected node keeps sending. */
const warnFullEveryMs = 60_000;

interface FeedParts {
  readonly refusals: RefusalCounts;
  readonly makeRoom: () => boolean;
  readonly isExcluded: (author: NodeId) => boolean;
}

export function openFeeds<Custom>(
  assembly: Assembly<Custom>,
  host: Host,
  { refusals, makeRoom, isExcluded }: FeedParts,
): FeedStore {
  const { options, events, onError } = assembly;
  const { identity, epoch, network, verifier } = host;
  const allowed = options.allow === undefined ? undefined : new Set<NodeId>([...options.allow, identity.id]);
  const store = new FeedStore({
    mesh: options.mesh,
    identity,
    epoch,
    allowed: (author) => allowed?.has(author) !== false && !isExcluded(author),
    // `maxNodes` includes this node, and `maxAuthors` does not.
    limits: { maxAuthors: options.registry.maxNodes - 1 },
    makeRoom,
    verify: verifier && ((claim) => verifier.verify(claim)),
    onListenerError: onError,
  });
  store.on('quarantined', ({ author, reason }) => {
    events.emit('quarantined', { node: author, reason });
    network.ban(author, store.limits.quarantineMs, `quarantined, ${reason}`);
  });
  warnWhenFull(assembly, store);
  dropHistoryInTime(assembly, store);
  store.on('ownFeedConflict', () => {
    const { message } = sharedIdentity(identity.id);
    refusals.add('an entry signed with the key of this node, by another process');
    options.logger.error(message, { node: identity.id });
    events.emit('refused', { peer: identity.id, reason: message });
  });
  return store;
}

/** A node without a disk does this too, because others keep its feeds. */
function dropHistoryInTime<Custom>({ clock, lifecycle }: Assembly<Custom>, store: FeedStore): void {
  const alarm = new Alarm(clock, () => {
    for (const name of erasedStores) store.dropHistory(name);
  });
  const unsubscribe = store.on('head', ({ author }) => {
    if (author === store.self) alarm.setBy(clock.now() + eraseAfterMs);
  });
  lifecycle.add('history of feeds', () => {
    unsubscribe();
    alarm.cancel();
  });
}

/** Warns when `maxNodes` is exceeded. The surplus node warns too, because it reaches its own limit. */
function warnWhenFull<Custom>({ options, clock, events }: Assembly<Custom>, store: FeedStore): void {
  let toldAt = Number.NEGATIVE_INFINITY;
  store.on('full', ({ author }) => {
    if (clock.now() - toldAt < warnFullEveryMs) return;
    toldAt = clock.now();
    const { maxNodes } = options.registry;
    const reason = `The mesh has more nodes than registry.maxNodes (${maxNodes}) allows, so this node does not see ${endOfId(author)} and its agents. Raise registry.maxNodes on all nodes, or stop nodes.`;
    options.logger.warn(reason, { node: author, maxNodes });
    events.emit('refused', { peer: author, reason });
  });
}

export function registryHeads<Custom>(
  store: FeedStore,
  replication: Replication,
  registry: ClusterRegistry<Custom>,
): RegistryHeads {
  return {
    flush: () => replication.flushNow('registry'),
    head: () => store.head(store.self, 'registry'),
    reached(node, head, signal) {
      if (replication.has(node, 'registry', head)) return registry.caughtUp(node, signal);
      return replication.waitFor(node, 'registry', head, signal).then(() => registry.caughtUp(node, signal));
    },
  };
}

function sharedIdentity(self: NodeId): QuorateError {
  return new QuorateError(
    'IDENTITY_IN_USE',
    `Another process uses the identity of this node, ${self}: an entry signed with its key arrived that it has not written. Stop the other process, or give it a data directory of its own; if you know of none, the key was stolen.`,
    { node: self },
  );
}
