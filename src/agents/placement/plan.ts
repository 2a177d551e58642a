/**
 * Chooses nodes for agents. Unfit nodes are rejected with a reason, and a strategy chooses among the rest. Pure.
 *
 * Invariants: equal views give equal plans, whatever their order. Each agent of a plan accounts for the others.
 * No node gets more than it has free, and none runs two agents that must be apart.
 */
import { printable } from '../../base/reporting/printable.ts';
import { ownerOf } from '../../protocols/sharing/owner.ts';
import { choiceInWords, refusalInWords } from './explain.ts';
import { type Place, placesOf } from './place.ts';
import type { Placement, PlacementView, Refusal, SupervisedAgent } from './placement.ts';
import { byId } from './residents.ts';
import { choose } from './strategies.ts';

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
  const places = inTurn(placesOf(view, new Set(requests.map(({ id }) => id))), requests);
  const placements = new Map<SupervisedAgent, Placement>();
  for (const request of inOrder(requests, places)) placements.set(request, placeOne(request, places));
  return requests.map((request) => placements.get(request) as Placement);
}

/** Chooses a node for the agent, and records the choice in `places`. */
export function placeOne(agent: SupervisedAgent, places: readonly Place[]): Placement {
  const fitting: Place[] = [];
  const refusals = new Map<Place, Refusal>();
  for (const place of places) {
    const refusal = place.refusalOf(agent);
    if (refusal === undefined) fitting.push(place);
    else refusals.set(place, refusal);
  }
  const place = choose(agent, fitting, places);
  const choice = place === undefined ? noneInWords(agent, places) : choiceInWords(agent, place, fitting.length);
  place?.add(agent);
  if (place?.node.id !== agent.node) place?.take(agent);
  return {
    agent: agent.id,
    node: place?.node.id,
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

const noneInWords = ({ id, kind }: SupervisedAgent, places: readonly Place[]): string =>
  places.length > 0 ? `${id} fits on no node.` : `${id} fits on no node: no live node hosts the kind '${kind}'.`;

/** Rotates the places by the requested ids. Ties go to the first place, and concurrent plans should not all pick it. */
function inTurn(places: readonly Place[], requests: readonly SupervisedAgent[]): readonly Place[] {
  const [first = ''] = requests.map(({ id }) => id).sort();
  const owner = ownerOf(
    first,
    places.map(({ node }) => node.id),
  );
  const start = places.findIndex(({ node }) => node.id === owner);
  return [...places.slice(start), ...places.slice(0, start)];
}

/** Orders the requests: large agents first, while there is room, and agents with `near` last. */
function inOrder(requests: readonly SupervisedAgent[], places: readonly Place[]): SupervisedAgent[] {
  const mostFree = new Map<string, number>();
  for (const { free } of places) {
    for (const [name, amount] of free) mostFree.set(name, Math.max(amount, mostFree.get(name) ?? 0));
  }
  const sizeOf = ({ requires = {} }: SupervisedAgent): number =>
    Math.max(0, ...Object.entries(requires).map(([name, amount]) => amount / (mostFree.get(name) || amount || 1)));
  return requests
    .map((request) => ({ request, follows: request.near === undefined ? 0 : 1, size: sizeOf(request) }))
    .sort((a, b) => a.follows - b.follows || b.size - a.size || byId(a.request, b.request))
    .map(({ request }) => request);
}
