import type { NodeId } from '../../../base/identity/node-id.ts';
import { ownerOf } from '../../../protocols/sharing/owner.ts';
import type { SupervisedAgent } from '../../api/placement.ts';
import type { Candidate } from './candidate.ts';

/** A node may have this many times its equal share, rounded up, before keyed agents skip it or leave it. */
const slack = 1.25;

export const mostOf = (total: number, nodes: number): number => Math.ceil((slack * total) / nodes);

/** Returns the number of agents per unit of free `cpu`, counting one more agent. */
export function loadOf({ agents, free }: Candidate): number {
  return (agents.size + 1) / Math.max(free.get('cpu') ?? 1, 0.01);
}

/** Returns how many agents of the kind run in the zone of each candidate. */
export function ofKindInZone(kind: string, candidates: readonly Candidate[]): (candidate: Candidate) => number {
  const zones = new Map<string, number>();
  for (const candidate of candidates)
    zones.set(candidate.node.zone, (zones.get(candidate.node.zone) ?? 0) + candidate.ofKind(kind));
  return ({ node }) => zones.get(node.zone) ?? 0;
}

/** Returns the best of the candidates that fit; the first one in a tie. */
export function choose(
  agent: SupervisedAgent,
  fitting: readonly Candidate[],
  all: readonly Candidate[],
): Candidate | undefined {
  const { avoid, near, spread, strategy = 'leastLoaded' } = agent;
  let best = fitting;
  if (avoid !== undefined) best = lowest(best, ({ node }) => (avoid.includes(node.id) ? 1 : 0));
  if (near !== undefined) best = lowest(best, (candidate) => (near.some((name) => candidate.runs(name)) ? 0 : 1));
  if (spread !== undefined) best = lowest(best, ofKindInZone(agent.kind, all));
  if (typeof strategy === 'function') return lowest(best, (candidate) => -strategy(candidate, agent))[0];
  switch (strategy) {
    case 'leastLoaded':
      return lowest(best, loadOf)[0];
    case 'spread':
      return lowest(best, (candidate) => candidate.ofKind(agent.kind))[0];
    case 'pack':
      return lowest(best, ({ agents }) => -agents.size)[0];
    case 'nearest':
      return lowest(best, ({ node }) => node.rttMs ?? Number.POSITIVE_INFINITY)[0];
    case 'keyed':
      return ownerWithRoom(agent, best);
  }
}

/** Returns the owner among the candidates that are not full: bounded loads (Mirrokni, Thorup and Zadimoghaddam, 2016). */
function ownerWithRoom({ id, kind }: SupervisedAgent, candidates: readonly Candidate[]): Candidate | undefined {
  const total = candidates.reduce((sum, candidate) => sum + candidate.ofKind(kind), 1);
  const most = mostOf(total, candidates.length);
  const withRoom = new Map<NodeId, Candidate>();
  for (const candidate of candidates) if (candidate.ofKind(kind) < most) withRoom.set(candidate.node.id, candidate);
  const owner = ownerOf(id, withRoom.keys());
  return owner === undefined ? undefined : withRoom.get(owner);
}

/** Returns all candidates with the lowest cost, in order. */
export function lowest(
  candidates: readonly Candidate[],
  costOf: (candidate: Candidate) => number,
): readonly Candidate[] {
  let least = Number.POSITIVE_INFINITY;
  let found: Candidate[] = [];
  for (const candidate of candidates) {
    const cost = costOf(candidate);
    if (cost < least) found = [];
    if (cost <= least) {
      found.push(candidate);
      least = cost;
    }
  }
  // A function that scores with NaN has no preference.
  return found.length > 0 ? found : candidates;
}
