/** The maps of an adapter whose threads or sessions may have a home. */
import { invalid } from '../base/checks/arguments.ts';
import type { Mesh, StrongMap } from '../index.ts';

/** Only the option `home` needs more than `coordination`. */
export type MeshOfMaps = Pick<Mesh, 'coordination'> & Partial<Pick<Mesh, 'homes' | 'status'>>;

export interface Maps<V> {
  /** Returns the map that keeps a thread or a session. Throws `NOT_FOUND` if its id names no home. */
  of(id: string): StrongMap<V>;
  all(): StrongMap<V>[];
}

/** With `home: 'byKey'`, the id `HOME/…` is kept in the map `zone/HOME/NAME`. */
export function mapsOf<V>(taker: string, mesh: MeshOfMaps, name: string, home: unknown): Maps<V> {
  const { coordination, homes } = mesh;
  if (home !== undefined && home !== 'byKey')
    throw invalid(`Cannot create a ${taker}`, { home: "must be 'byKey'. The name of the home begins each id" });
  // One process keeps all homes in its one store, as it does for agents.
  if (home === undefined || mesh.status?.().mode === 'local') {
    const map = coordination.map<V>(name);
    return { of: () => map, all: () => [map] };
  }
  if (homes === undefined) throw invalid(`Cannot create a ${taker}`, { mesh: 'must be a whole mesh to have homes' });
  const made = new Map<string, StrongMap<V>>();
  const at = (zone: string): StrongMap<V> =>
    made.getOrInsertComputed(zone, () => homes.at(zone).coordination.map<V>(`zone/${zone}/${name}`));
  return {
    of(id) {
      const [zone = ''] = id.split('/', 1);
      if (zone !== '') return at(zone);
      throw invalid(`The ${taker} cannot use this id`, { id: "must begin with a home, as in 'shop-7/ada'" });
    },
    all: () => homes.list().flatMap(({ name: zone }) => (zone === '' ? [] : [at(zone)])),
  };
}
