/**
 * Places 1,000 agents of ten kinds on 100 nodes that each host seven kinds, and lets each node leave once.
 * `npm run bench -- placement [--json]`
 */

import type { HostNode, PlacementRules, PlacementView, SupervisedAgent } from '../src/agents/api/placement.ts';
import { plan } from '../src/agents/supervised/placement/plan.ts';
import { rebalance } from '../src/agents/supervised/placement/rebalance.ts';
import type { NodeId } from '../src/base/identity/node-id.ts';
import { benchArguments, quantile, report } from './harness.ts';

const { json } = benchArguments({});
const kinds = Array.from({ length: 10 }, (_, n) => `kind-${n}`);

const nodes: readonly HostNode[] = Array.from({ length: 100 }, (_, n) => ({
  id: `12D3KooWLZ6yWkYpYAfEp1UnyUYGvYcbDLz7TH1eKqYhNmFzx${n}` as NodeId,
  name: `node-${n}`,
  zone: `zone-${n % 5}`,
  roles: [],
  version: '0.1.0',
  capacity: { cpu: 0.9, memoryMB: 4_000 + 500 * (n % 7) },
  kinds: kinds.filter((_, kind) => (kind + n) % 10 < 7),
}));

const agentsWith = (rules: PlacementRules): SupervisedAgent[] =>
  Array.from({ length: 1_000 }, (_, n) => ({
    id: `agent-${n}`,
    kind: kinds[n % 10] as string,
    requires: { memoryMB: 100 + 50 * (n % 5) },
    ...rules,
  }));

/** The median of 50 plans, in milliseconds. */
function planMs(rules: PlacementRules): number | null {
  const agents = agentsWith(rules);
  const times = Array.from({ length: 50 }, () => {
    const started = performance.now();
    plan({ nodes, agents: [] }, agents);
    return performance.now() - started;
  });
  return quantile(times, 0.5);
}

/** Places the agents that are not running on any live node. */
function started({ nodes, agents }: PlacementView): SupervisedAgent[] {
  const alive = new Set<NodeId | undefined>(nodes.map(({ id }) => id));
  const left = agents.filter(({ node }) => alive.has(node));
  const lost = agents.filter(({ node }) => !alive.has(node)).map((agent) => ({ ...agent, node: undefined }));
  const placements = plan({ nodes, agents: left }, lost);
  return [...left, ...lost.map((agent, at) => ({ ...agent, node: placements[at]?.node }))];
}

/** How many agents more than the average the fullest node has, in percent. */
function imbalancePercent(agents: readonly SupervisedAgent[]): number {
  const counts = [...Map.groupBy(agents, ({ node }) => node).values()].map(({ length }) => length);
  return (Math.max(...counts) / (agents.length / nodes.length) - 1) * 100;
}

/** Repeats rebalancing until no agent moves. */
function movesUntilRest(view: PlacementView): { readonly moves: number; readonly agents: readonly SupervisedAgent[] } {
  const { moves } = rebalance(view);
  if (moves.length === 0) return { moves: 0, agents: view.agents };
  const targets = new Map(moves.map(({ agent, to }) => [agent, to]));
  const agents = view.agents.map((agent) => ({ ...agent, node: targets.get(agent.id) ?? agent.node }));
  const rest = movesUntilRest({ nodes: view.nodes, agents });
  return { moves: moves.length + rest.moves, agents: rest.agents };
}

const agents = started({ nodes, agents: agentsWith({}) });
let movesAfterLeaves = 0;
let movesAfterReturns = 0;
for (const gone of nodes) {
  const others = nodes.filter((node) => node !== gone);
  const after = movesUntilRest({ nodes: others, agents: started({ nodes: others, agents }) });
  movesAfterLeaves += after.moves;
  movesAfterReturns += movesUntilRest({ nodes, agents: after.agents }).moves;
}

report(
  'placement: 1,000 agents, 100 nodes',
  {
    plan1000Agents100NodesMs: planMs({}),
    planKeyedMs: planMs({ strategy: 'keyed' }),
    imbalancePercent: imbalancePercent(agents),
    imbalanceKeyedPercent: imbalancePercent(started({ nodes, agents: agentsWith({ strategy: 'keyed' }) })),
    imbalanceRandomPercent: imbalancePercent(started({ nodes, agents: agentsWith({ strategy: () => Math.random() }) })),
    movesPerLeave: movesAfterLeaves / nodes.length,
    movesPerReturn: movesAfterReturns / nodes.length,
  },
  json,
);
