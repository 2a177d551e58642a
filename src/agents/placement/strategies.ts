import type { NodeId } from '../../base/identity/node-id.ts';
import { ownerOf } from '../../protocols/sharing/owner.ts';
import type { Place } from './place.ts';
import type { SupervisedAgent } from './placement.ts';

/** A node may have this many times its equal share, rounded up, before keyed agents skip it or leave it. */
const slack = 1.25;

export const mostOf = (total: number, nodes: number): number => Math.ceil((slack * total) / nodes);

/** Returns the number of agents per unit of free `cpu`, counting one more agent. */
export function loadOf({ agents, free }: Place): number {
  return (agents.size + 1) / Math.max(free.get('cpu') ?? 1, 0.01);
}

/** Returns how many agents of the kind run in the zone of each place. */
export function ofKindInZone(kind: string, places: readonly Place[]): (place: Place) => number {
  const zones = new Map<string, number>();
  for (const place of places) zones.set(place.node.zone, (zones.get(place.node.zone) ?? 0) + place.ofKind(kind));
  return ({ node }) => zones.get(node.zone) ?? 0;
}

/** Returns the best of the places that fit; the first one in a tie. */
export function choose(agent: SupervisedAgent, fitting: readonly Place[], all: readonly Place[]): Place | undefined {
  const { avoid, near, spread, strategy = 'leastLoaded' } = agent;
  let best = fitting;
  if (avoid !== undefined) best = lowest(best, ({ node }) => (avoid.includes(node.id) ? 1 : 0));
  if (near !== undefined) best = lowest(best, (place) => (near.some((name) => place.runs(name)) ? 0 : 1));
  if (spread !== undefined) best = lowest(best, ofKindInZone(agent.kind, all));
  if (typeof strategy === 'function') return lowest(best, (place) => -strategy(place, agent))[0];
  switch (strategy) {
    case 'leastLoaded':
      return lowest(best, loadOf)[0];
    case 'spread':
      return lowest(best, (place) => place.ofKind(agent.kind))[0];
    case 'pack':
      return lowest(best, ({ agents }) => -agents.size)[0];
    case 'nearest':
      return lowest(best, ({ node }) => node.rttMs ?? Number.POSITIVE_INFINITY)[0];
    case 'keyed':
      return ownerWithRoom(agent, best);
  }
}

/** Returns the owner among the places that are not full: bounded loads (Mirrokni, Thorup and Zadimoghaddam, 2016). */
function ownerWithRoom({ id, kind }: SupervisedAgent, places: readonly Place[]): Place | undefined {
  const total = places.reduce((sum, place) => sum + place.ofKind(kind), 1);
  const most = mostOf(total, places.length);
  const withRoom = new Map<NodeId, Place>();
  for (const place of places) if (place.ofKind(kind) < most) withRoom.set(place.node.id, place);
  const owner = ownerOf(id, withRoom.keys());
  return owner === undefined ? undefined : withRoom.get(owner);
}

/** Returns all places with the lowest cost, in order. */
function lowest(places: readonly Place[], costOf: (place: Place) => number): readonly Place[] {
  let least = Number.POSITIVE_INFINITY;
  let found: Place[] = [];
  for (const place of places) {
    const cost = costOf(place);
    if (cost < least) found = [];
    if (cost <= least) {
      found.push(place);
      least = cost;
    }
  }
  // A function that scores with NaN has no preference.
  return found.length > 0 ? found : places;
}
