/**
 * Scopes: an object is agreed on either in the whole mesh or in one home or zone.
 *
 * Intuition: a zone's objects are named `zone/<zone>/<name>`. In a single process and in a cluster, the same validators
 * serve all zones, so only the names differ. A zone that is also a home, as that of a hybrid node, has its own
 * validators. They keep working while the link to the rest of the mesh is down.
 */

import { QuorateError } from '../../base/errors.ts';
import { latest } from '../../base/forwarding.ts';
import type { Rng } from '../../base/runtime/clock.ts';
import type { ExclusiveNames } from '../registry/exclusive-names.ts';
import { newId } from '../store/store.ts';
import type { Coordination } from './coordination.ts';
import { locks } from './primitives/locks/primitive.ts';
import { scopedMethods } from './primitives.ts';

export interface Scopes {
  readonly zone: string;
  /** A node without a home has its zone in place of one. */
  readonly home?: string | undefined;
  readonly ofCluster: Coordination;
  /** Undefined if one group of validators serves all zones. */
  readonly ofZone?: Coordination | undefined;
  /** `ofCluster` is across a link, so what asks all groups leaves it out. */
  readonly isRootless?: boolean;
  readonly rng: Rng;
  /** Returns the validators of another zone, if it is a home that this node can reach. */
  readonly homeOf?: (zone: string) => Coordination | undefined;
  /** Throws if the validators of the mesh do not serve a name of another zone than this node's. */
  readonly checkZone?: (name: string, zone: string) => void;
}

const routing: unique symbol = Symbol.for('quorate.routing');

/** Returns the `Coordination` of the group to which one that is `scoped` sends a name. */
export const groupOfName = (coordination: Coordination, name: string): Coordination =>
  Reflect.get(coordination, routing)(name);

/** Returns a `Coordination` that routes each call to the validators of its scope. */
export function scoped(scopes: Scopes): Coordination {
  const { zone, ofCluster, ofZone = ofCluster, rng, homeOf, checkZone } = scopes;
  const prefixes = { cluster: '', home: `zone/${scopes.home ?? zone}/`, zone: `zone/${zone}/` };
  const ownerOf = (name: unknown): Coordination => {
    if (typeof name !== 'string' || !name.startsWith('zone/')) return ofCluster;
    if (name.startsWith(prefixes.zone)) return ofZone;
    const home = homeOf?.(zoneIn(name));
    if (home === undefined) checkZone?.(name, zoneIn(name));
    return home ?? ofCluster;
  };
  const widest = scopes.isRootless ? ofZone : ofCluster;
  const all = [...new Set([widest, ownerOf(prefixes.home)])];
  const listed = [...new Set([widest, ofZone])];
  const groups = { prefixes, newId: () => newId({ rng }), all, ownerOf };
  // A node may have a home's name as its zone without belonging to that home. What it has stored for its zone stays in
  // the root, but a lock has one group that grants it.
  const granterOf = (name: unknown): Coordination =>
    (typeof name === 'string' && name.startsWith(prefixes.zone) && homeOf?.(zone)) || ownerOf(name);
  return {
    ...ofCluster,
    ...scopedMethods(groups),
    ...locks.scoped({ ...groups, ownerOf: granterOf }),
    ...{ [routing]: ownerOf },
    [latest]: async (options) => (await Promise.all(listed.map((one) => one[latest]?.(options) ?? []))).flat(),
    storage: (options) => ownerOf(prefixes[options?.scope ?? 'cluster']).storage(options),
  };
}

/**
 * Returns an `ExclusiveNames` that routes ids starting with `zone/<zone>/` to that zone's validators. If another zone
 * has its own validators, only its nodes can verify its leases. On all other nodes the earliest claim wins, as it does
 * without a lease.
 */
export function scopedNames(
  zone: string,
  ofCluster: ExclusiveNames,
  { ofZone, checkZone }: { readonly ofZone?: ExclusiveNames | undefined } & Pick<Scopes, 'checkZone'>,
): ExclusiveNames {
  const prefix = `zone/${zone}/`;
  const namesOf = (id: string): ExclusiveNames => {
    return (id.startsWith(prefix) && ofZone) || ofCluster;
  };
  return {
    async claim(id, options) {
      if (id.startsWith('zone/') && !id.startsWith(prefix)) checkZone?.(id, zoneIn(id));
      return namesOf(id).claim(id, options);
    },
    release: async (id) => namesOf(id).release(id),
    verify(id, ...proof) {
      if (ofZone !== undefined && id.startsWith(prefix)) return ofZone.verify(id, ...proof);
      const isProved = ofCluster.verify(id, ...proof);
      return isProved === false && id.startsWith('zone/') ? undefined : isProved;
    },
  };
}

const zoneIn = (name: string): string => name.split('/', 2)[1] ?? '';

export function otherZone(name: string, zone: string): QuorateError {
  const text = `'${name}' belongs to another zone, and this node is in '${zone}'. Ask a node of that zone, or use a name of the whole mesh.`;
  return new QuorateError('NOT_PERMITTED', text, { name, zone });
}
