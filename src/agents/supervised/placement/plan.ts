/**
 * Chooses nodes for agents. Unfit nodes are rejected with a reason, and a strategy chooses among the rest. Pure.
 *
 * Invariants: equal views give equal plans, whatever their order. Each agent of a plan accounts for the others.
 * No node gets more than it has free, and none runs two agents that must be apart.
 */
import { printable } from '../../../base/reporting/printable.ts';
import { ownerOf } from '../../../protocols/sharing/owner.ts';
import type { Placement, PlacementView, Refusal, SupervisedAgent } from '../../api/placement.ts';
import { type Candidate, candidatesOf } from '../../shared/placement/candidate.ts';
import { choiceInWords, refusalInWords } from '../../shared/placement/explain.ts';
import { byId } from '../../shared/placement/residents.ts';
import { choose } from '../../shared/placement/strategies.ts';

/**
 * Returns where each of the `requests` would run, in their order. Starts and moves nothing.
 * A request may be an agent of the view, which is then placed again, as when its node shuts down.
 * Nodes that share the work each compute the whole plan, and carry out their part.
 *
 * @example
 * const [placement] = plan({ nodes, agents }, [{ id: 'ada', kind: 'researcher', requires: { memoryMB: 500 } }]);
 * placement.text; // ada goes to node-4: least loaded (2 nodes fit).
 *                 // node-3 was refused: it has 200 MB free, and researcher needs 500 MB.
 */
export function plan(view: PlacementView, requests: readonly SupervisedAgent[]): Placement[] {
  const candidates = inTurn(candidatesOf(view, new Set(requests.map(({ id }) => id))), requests);
  const placements = new Map<SupervisedAgent, Placement>();
  for (const request of inOrder(requests, candidates)) placements.set(request, placeOne(request, candidates));
  return requests.map((request) => placements.get(request) as Placement);
}

/** Chooses a node for the agent, and records the choice in `candidates`. */
export function placeOne(agent: SupervisedAgent, candidates: readonly Candidate[]): Placement {
  const fitting: Candidate[] = [];
  const refusals = new Map<Candidate, Refusal>();
  for (const candidate of candidates) {
    const refusal = candidate.refusalOf(agent);
    if (refusal === undefined) fitting.push(candidate);
    else refusals.set(candidate, refusal);
  }
  const candidate = choose(agent, fitting, candidates);
  const choice =
    candidate === undefined ? noneInWords(agent, candidates) : choiceInWords(agent, candidate, fitting.length);
  candidate?.add(agent);
  if (candidate?.node.id !== agent.node) candidate?.take(agent);
  return {
    agent: agent.id,
    node: candidate?.node.id,
    fitting: fitting.length,
    refusals: [...refusals.values()],
    // Lazy, because the text of most plans is never read.
    get text() {
      const reasons = Array.from(
        refusals,
        ([{ node }, refusal]) => `${node.name} was refused: ${refusalInWords(refusal, agent.kind)}.`,
      );
      // Names of zones and nodes are untrusted.
      return [choice, ...reasons.sort()].map(printable).join('\n');
    },
  };
}

const noneInWords = ({ id, kind }: SupervisedAgent, candidates: readonly Candidate[]): string =>
  candidates.length > 0 ? `${id} fits on no node.` : `${id} fits on no node: no live node hosts the kind '${kind}'.`;

/** Rotates the candidates by the requested ids. Ties go to the first candidate, and concurrent plans should not all pick it. */
function inTurn(candidates: readonly Candidate[], requests: readonly SupervisedAgent[]): readonly Candidate[] {
  const [first = ''] = requests.map(({ id }) => id).sort();
  const owner = ownerOf(
    first,
    candidates.map(({ node }) => node.id),
  );
  const start = candidates.findIndex(({ node }) => node.id === owner);
  return [...candidates.slice(start), ...candidates.slice(0, start)];
}

/** Orders the requests: large agents first, while there is room, and agents with `near` last. */
function inOrder(requests: readonly SupervisedAgent[], candidates: readonly Candidate[]): SupervisedAgent[] {
  const mostFree = new Map<string, number>();
  for (const { free } of candidates) {
    for (const [name, amount] of free) mostFree.set(name, Math.max(amount, mostFree.get(name) ?? 0));
  }
  const sizeOf = ({ requires = {} }: SupervisedAgent): number =>
    Math.max(0, ...Object.entries(requires).map(([name, amount]) => amount / (mostFree.get(name) || amount || 1)));
  return requests
    .map((request) => ({ request, follows: request.near === undefined ? 0 : 1, size: sizeOf(request) }))
    .sort((a, b) => a.follows - b.follows || b.size - a.size || byId(a.request, b.request))
    .map(({ request }) => request);
}
