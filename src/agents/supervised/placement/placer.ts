/** Chooses nodes for agents, from this node's view of all nodes and its tallies of their agents. */

import type { NodeId } from '../../../base/identity/node-id.ts';
import type { Clock } from '../../../base/runtime/clock.ts';
import type { AgentId } from '../../../base/value.ts';
import type { Membership } from '../../../protocols/membership/membership.ts';
import type {
  AgentGroup,
  HostNode,
  Placement,
  PlacementRules,
  PlacementView,
  SupervisedAgent,
} from '../../api/placement.ts';
import type { KindHosts } from '../../shared/hosts/kind-hosts.ts';
import type { HostedKind } from '../../shared/kinds/hosted-kinds.ts';
import type { Tallies } from '../../shared/placement/tallies.ts';
import { beganMs } from '../specs/known-agents.ts';
import type { Spec } from '../specs/spec.ts';
import type { SpecStore } from '../specs/spec-store.ts';
import { plan } from './plan.ts';

/** For this long a new agent does not move again, and rebalancing moves nothing to a new node. Milliseconds. */
const recentMs = 30_000;

/** An agent that needs a node. */
export interface PlacementRequest extends Pick<Spec, 'kind'> {
  readonly id: AgentId;
  readonly zone?: string | undefined;
  /** The agent runs on one of these nodes only if it fits on no other. */
  readonly avoid?: readonly NodeId[];
}

interface PlacerParts {
  readonly clock: Pick<Clock, 'wallNow'>;
  readonly membership: Pick<Membership, 'get'>;
  readonly specs: SpecStore;
  readonly hosts: KindHosts;
  /** The kinds that this node hosts. Only their rules can have a function as strategy. */
  readonly kinds: ReadonlyMap<string, HostedKind>;
}

export class Placer {
  readonly #parts: PlacerParts;

  constructor(parts: PlacerParts) {
    this.#parts = parts;
  }

  isNearest(kind: string): boolean {
    return this.#request({ id: '', kind }).strategy === 'nearest';
  }

  /** Returns a node for each agent, in order; undefined if no node fits. */
  place(wanted: readonly PlacementRequest[]): readonly (NodeId | undefined)[] {
    return this.plan(wanted).map(({ node }) => node);
  }

  /** Plans one agent on the nodes that `isMeant` accepts. */
  planOne(wanted: PlacementRequest, isMeant: (node: NodeId) => boolean): Placement {
    const nodes = this.#nodes().filter(({ id }) => isMeant(id));
    return this.#plan([wanted], nodes, this.#parts.specs.agents.placed)[0] as Placement;
  }

  /** Returns whether this node may run the agent beside those that already run here. */
  hasRoom(wanted: PlacementRequest): boolean {
    const { self, agents } = this.#parts.specs;
    const own = this.#nodes(this.#parts.kinds.keys(), self);
    return this.#plan([wanted], own, agents.running)[0]?.node !== undefined;
  }

  plan(wanted: readonly PlacementRequest[]): readonly Placement[] {
    return wanted.length === 0 ? [] : this.#plan(wanted, this.#nodes(), this.#parts.specs.agents.placed);
  }

  /** Returns a view that lists every agent. */
  view(): PlacementView {
    const nodes = this.#nodes();
    const tallies = this.#parts.specs.agents.placed;
    const ids = [...tallies.nodes()].flatMap((node) => [...tallies.of(node).values()].flatMap(({ ids }) => [...ids]));
    return { nodes, agents: ids.map((id) => this.#describe(id)) };
  }

  #plan(wanted: readonly PlacementRequest[], nodes: readonly HostNode[], tallies: Tallies): readonly Placement[] {
    const since = this.#parts.clock.wallNow() - recentMs;
    const describe = (id: AgentId): SupervisedAgent => this.#describe(id);
    const groups = nodes.flatMap(({ id: node }) =>
      Array.from(tallies.of(node), ([kind, tally]): AgentGroup => {
        return { ...this.#placementOf(kind), node, kind, ids: tally.ids, starting: tally.beganSince(since), describe };
      }),
    );
    return plan(
      { nodes, agents: [], groups },
      wanted.map((agent) => this.#request(agent)),
    );
  }

  /** Returns the nodes that host these kinds, or `only` that one. */
  #nodes(kinds = this.#parts.hosts.kinds(), only?: NodeId): readonly HostNode[] {
    const nodes = new Map<NodeId, HostNode & { readonly kinds: string[]; draining: boolean }>();
    for (const kind of kinds) {
      for (const { node, isLeaving, isMeasured } of this.#parts.hosts.of(kind)) {
        if ((only ?? node) !== node) continue;
        const known = nodes.get(node);
        const member = this.#parts.membership.get(node);
        if (known !== undefined) {
          // One kind can leave a node on which others stay.
          known.draining &&= isLeaving;
          if (!isLeaving) known.kinds.push(kind);
        } else if (member !== undefined)
          nodes.set(node, {
            ...member,
            kinds: isLeaving ? [] : [kind],
            draining: isLeaving,
            measured: isMeasured,
            recent: this.#isRecent(member.since),
            ...(member.id === this.#parts.specs.self && { rttMs: 0 }),
          });
      }
    }
    return [...nodes.values()];
  }

  /** Describes an agent that a tally counts, and that therefore has a spec. */
  #describe(id: AgentId): SupervisedAgent {
    const spec = this.#parts.specs.agents.get(id)?.current?.spec as Spec;
    const { kind, zone, host } = spec;
    return { ...this.#request({ id, kind, zone }), node: host, starting: this.#isRecent(beganMs(spec)) };
  }

  #isRecent(at: number): boolean {
    return this.#parts.clock.wallNow() - at < recentMs;
  }

  #request({ id, kind, zone, avoid }: PlacementRequest): SupervisedAgent {
    return { ...this.#placementOf(kind), ...(zone === undefined ? {} : { zone }), ...(avoid && { avoid }), id, kind };
  }

  #placementOf(kind: string): PlacementRules {
    return this.#parts.kinds.get(kind)?.config.rules ?? this.#parts.hosts.of(kind)[0]?.rules ?? {};
  }
}
