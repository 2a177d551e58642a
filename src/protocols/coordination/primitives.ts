/** Assembles the listed primitives: their reducers for a machine, and their clients for a node. */

import { latest } from '../../base/forwarding.ts';
import type { Reducers } from '../store/declare.ts';
import type { Validators } from '../store/group/validators.ts';
import { StorageWatch, type StorageWatchParts } from '../store/quota/storage-watch.ts';
import type { Store } from '../store/store.ts';
import type { Coordination, PrimitiveMethods } from './coordination.ts';
import { OrderedBarriers } from './primitives/barrier/ordered-barriers.ts';
import type { ZoneParts } from './primitives/barrier/zone-relay.ts';
import { readLatest } from './primitives/latest.ts';
import * as list from './primitives/list.ts';
import { NameClaims } from './primitives/names/name-claims.ts';
import type { ClientParts, Groups, Primitive, ReducerParts } from './primitives/primitive.ts';
import { OrderedQuotas, type Quotas } from './primitives/quotas/quotas.ts';
import { formatMachineName, topicOf } from './primitives/state-machines/reducer.ts';

const primitives: readonly Primitive<object>[] = Object.values(list);

/** Joins the methods of each primitive. */
const joined = (methods: readonly object[]): PrimitiveMethods => Object.assign({}, ...methods);

export const primitiveReducers = (parts: ReducerParts): Reducers =>
  primitives.flatMap((primitive) => primitive.reducers(parts));

export const scopedMethods = (groups: Groups<PrimitiveMethods>): PrimitiveMethods =>
  joined(primitives.map((primitive) => primitive.scoped(groups)));

/** The parts of coordination that a mesh owns. */
export interface CoordinationParts {
  readonly coordination: Coordination;
  /** For the registry's strong names. */
  readonly names: NameClaims;
  /** For strict rate limits, and for totals. */
  readonly quotas: Quotas;
  /** Keeps the storage in `coordination.status()` fresh. Call it every second or so. */
  lookAtStorage(): void;
  /** Stops taking tasks, and gives running tasks some time to finish. */
  drain(): Promise<void>;
  /** Releases what it can, and stops voting and bidding for agents. The owner of the ordering must stop that itself. */
  stop(): Promise<void>;
}

interface OfGroup extends Omit<StorageWatchParts, 'formatTopic'> {
  readonly zone?: ZoneParts;
  readonly validators: Validators;
}

export function coordinationOver(store: Store, ofGroup: OfGroup): CoordinationParts {
  const { zone, validators, status } = ofGroup;
  const storage = new StorageWatch(store, { ...ofGroup, formatTopic: topicOf(formatMachineName) });
  const instances = new Map<unknown, unknown>();
  const shared: ClientParts['shared'] = (Client) => {
    if (!instances.has(Client)) instances.set(Client, new Client(store, zone));
    return instances.get(Client) as InstanceType<typeof Client>;
  };
  const clients = primitives.map((primitive) => primitive.start({ store, shared }));
  return {
    coordination: {
      ...joined(clients.map(({ methods }) => methods)),
      validators,
      [latest]: async (options) => [await readLatest(store, options)],
      storage: (options) => storage.usage(options),
      status: () => ({ ...status(), ...storage.known, barriers: { ...shared(OrderedBarriers).counters } }),
    },
    names: shared(NameClaims),
    quotas: shared(OrderedQuotas),
    lookAtStorage: () => storage.look(),
    async drain() {
      await Promise.all(clients.map((client) => client.drain?.()));
    },
    async stop() {
      storage.stop();
      await Promise.all(clients.map((client) => client.stop?.()));
      store.sessions.closeIdle();
      store.client.stop();
    },
  };
}
