/** Formats placement decisions as text. */

import type { Crowding, PlacementStrategy, Refusal, SupervisedAgent } from '../../api/placement.ts';
import type { Candidate } from './candidate.ts';

const merits: Readonly<Record<Extract<PlacementStrategy, string>, string>> = {
  leastLoaded: 'least loaded',
  spread: 'fewest agents of its kind',
  pack: 'most agents',
  nearest: 'nearest',
  keyed: 'first with room for its key',
};

/** `ada goes to node-4: near bob, least loaded (3 nodes fit).` Call it before `place` changes. */
export function choiceInWords(agent: SupervisedAgent, place: Candidate, fitting: number): string {
  const { id, near, spread, strategy = 'leastLoaded' } = agent;
  if (fitting === 1) return `${id} goes to ${place.node.name}, the only node that fits.`;
  const beside = near?.find((name) => place.runs(name));
  const reasons = [
    ...(beside === undefined ? [] : [`near ${beside}`]),
    ...(spread === undefined ? [] : [`fewest agents of its kind in the zone`]),
    typeof strategy === 'function' ? 'highest score' : merits[strategy],
  ];
  return `${id} goes to ${place.node.name}: ${reasons.join(', ')} (${fitting} nodes fit).`;
}

/** `it has 200 MB free, and researcher needs 500 MB` */
export function refusalInWords({ code, needs = '', has = '', resource }: Refusal, kind: string): string {
  switch (code) {
    case 'draining':
      return 'it takes no more agents, because it was drained or shuts down';
    case 'kind':
      return `it does not host ${needs}`;
    case 'zone':
      return `it is in zone ${has}, and ${kind} needs zone ${needs}`;
    case 'role':
      return `it does not have the role ${needs}`;
    case 'apart':
      return `${needs} runs there, and must be apart from ${kind}`;
    case 'resource': {
      const unit = resource === 'memoryMB' ? 'MB' : resource;
      return `it has ${has} ${unit} free, and ${kind} needs ${needs} ${unit}`;
    }
  }
}

/** `30 agents run there, and its equal part is 20` */
export function crowdingInWords({ place, kind, agents, equalPart }: Crowding): string {
  const who = kind === undefined ? 'agents' : `agents of the kind ${kind}`;
  return `${agents} ${who} run ${place === 'node' ? 'there' : 'in its zone'}, and its equal part is ${equalPart}`;
}
