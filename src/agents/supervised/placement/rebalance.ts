/**
 * Proposes moves: first of agents whose node violates their rules, then from crowded nodes to emptier ones. Pure.
 *
 * Invariants: only nodes above their equal share give agents away, and only nodes below the average receive them.
 * So each move evens out the load, and repeated calls converge. When a node leaves, only its own agents move.
 */
import { printable } from '../../../base/reporting/printable.ts';
import type { Crowding, Move, Placement, PlacementView, Rebalancing, SupervisedAgent } from '../../api/placement.ts';
import { type Candidate, candidatesOf } from '../../shared/placement/candidate.ts';
import { crowdingInWords, refusalInWords } from '../../shared/placement/explain.ts';
import { byId } from '../../shared/placement/residents.ts';
import { choose, loadOf, mostOf, ofKindInZone } from '../../shared/placement/strategies.ts';
import { placeOne } from './plan.ts';

/**
 * Returns the agents that should move now: at most `share` of all, rounded up (default 0.1).
 * Make the moves, and call again later. Agents that are `starting` stay.
 * So do agents whose node is not in the view: pass those to `plan`.
 *
 * @example
 * const { moves } = rebalance({ nodes, agents });
 * moves[0]?.text; // ada moves from node-1 to node-4: 30 agents run there, and its equal part is 20.
 */
export function rebalance(
  view: Omit<PlacementView, 'groups'>,
  { share = 0.1 }: { readonly share?: number } = {},
): Rebalancing {
  const candidates = candidatesOf(view);
  const most = Math.ceil(share * view.agents.length);
  const moves: Move[] = [];
  const stuck: Placement[] = [];
  const settled = candidates
    .flatMap((from) => [...from.agents.values()].map((agent) => ({ agent, from, crowd: from.agents.size })))
    .filter(({ agent }) => agent.starting !== true)
    .sort((a, b) => b.crowd - a.crowd || byId(a.agent, b.agent));
  for (const { agent, from } of settled) {
    if (moves.length >= most) break;
    from.remove(agent);
    const reason = from.refusalOf(agent);
    const placement = reason && placeOne(agent, candidates);
    const to = placement && candidates.find(({ node }) => node.id === placement.node);
    if (reason !== undefined && to !== undefined) {
      from.release(agent);
      moves.push(moveOf(agent, from, to, { reason, gain: 1, words: refusalInWords(reason, agent.kind) }));
      continue;
    }
    // The agent stays: its node is acceptable, or no other node fits.
    from.add(agent);
    if (placement !== undefined) stuck.push(placement);
  }
  for (const { agent, from } of settled) {
    if (moves.length >= most) break;
    const move = from.agents.has(agent.id) ? relieve(agent, from, candidates) : undefined;
    if (move !== undefined) moves.push(move);
  }
  return { moves, stuck };
}

/** Moves an agent out of a crowded zone or node. */
function relieve(agent: SupervisedAgent, from: Candidate, candidates: readonly Candidate[]): Move | undefined {
  // Agents that want to be near each other stay together.
  if (agent.near !== undefined || isSought(agent, from)) return undefined;
  const fitting = candidates.filter(
    (candidate) => candidate === from || (candidate.node.recent !== true && candidate.refusalOf(agent) === undefined),
  );
  for (const { place, kind, countOf } of measuresOf(agent, candidates)) {
    // Evening out the nodes leaves the zones as they are.
    const isWithinZone = place === 'node' && agent.spread === 'zone';
    const among = isWithinZone ? fitting.filter(({ node }) => node.zone === from.node.zone) : fitting;
    const counts = new Map(among.map((one) => [place === 'zone' ? one.node.zone : one.node.id, countOf(one)]));
    const total = counts.values().reduce((sum, count) => sum + count, 0);
    const agents = countOf(from);
    // A keyed agent leaves its node only if placement would skip that node.
    const equalPart = Math.ceil(total / counts.size);
    if (agents <= (agent.strategy === 'keyed' ? mostOf(total, counts.size) : equalPart)) continue;
    const emptier = among.filter(
      (one) => countOf(one) * counts.size < total && (kind !== undefined || loadOf(one) < loadOf(from)),
    );
    const to = choose(agent, emptier, candidates);
    if (to === undefined) continue;
    const gain = (agents - countOf(to) - 1) / agents;
    const reason: Crowding = { code: 'crowded', place, kind, agents, equalPart };
    from.remove(agent);
    to.add(agent);
    to.take(agent);
    return moveOf(agent, from, to, { reason, gain, words: crowdingInWords(reason) });
  }
  return undefined;
}

interface Measure {
  readonly place: 'zone' | 'node';
  /** Undefined: all agents count. */
  readonly kind: string | undefined;
  readonly countOf: (candidate: Candidate) => number;
}

/** Returns the counts that the agent's rules keep even. The strategies `pack` and `nearest` tolerate crowding. */
function measuresOf(agent: SupervisedAgent, candidates: readonly Candidate[]): Measure[] {
  const { kind, spread, strategy = 'leastLoaded' } = agent;
  const measures: Measure[] = [];
  if (spread === 'zone') measures.push({ place: 'zone', kind, countOf: ofKindInZone(kind, candidates) });
  if (strategy === 'spread' || strategy === 'keyed') {
    measures.push({ place: 'node', kind, countOf: (candidate) => candidate.ofKind(kind) });
  } else if (strategy === 'leastLoaded') {
    measures.push({ place: 'node', kind: undefined, countOf: ({ agents }) => agents.size });
  }
  return measures;
}

function isSought({ id, kind }: SupervisedAgent, { agents }: Candidate): boolean {
  return agents.values().some(({ near }) => near?.some((name) => name === id || name === kind) === true);
}

function moveOf(
  { id }: SupervisedAgent,
  from: Candidate,
  to: Candidate,
  { reason, gain, words }: Pick<Move, 'reason' | 'gain'> & { readonly words: string },
): Move {
  const text = printable(`${id} moves from ${from.node.name} to ${to.node.name}: ${words}.`);
  return { agent: id, from: from.node.id, to: to.node.id, reason, gain, text };
}
