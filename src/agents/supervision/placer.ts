/** Chooses nodes for agents, from this node's current view of all nodes and agents. */

import type { NodeId } from '../../base/identity/node-id.ts';
import type { Clock } from '../../base/runtime/clock.ts';
import { stampToMs } from '../../base/runtime/hlc.ts';
import type { AgentId } from '../../base/value.ts';
import type { Membership } from '../../protocols/membership/membership.ts';
import type { HostNode, Placement, PlacementView, SupervisedAgent } from '../placement/placement.ts';
import { plan } from '../placement/plan.ts';
import type { Fences } from './fences.ts';
import type { HostedKind } from './kind-options.ts';
import type { Spec } from './spec.ts';
import type { WrittenSpecs } from './written-specs.ts';

/** For this long a new agent does not move again, and rebalancing moves nothing to a new node. Milliseconds. */
const recentMs = 30_000;

/** An agent that needs a node. */
export interface Placed extends Pick<Spec, 'kind'> {
  readonly id: AgentId;
  readonly zone?: string | undefined;
  /** The agent runs on one of these nodes only if it fits on no other. */
  readonly avoid?: readonly NodeId[];
}

export class Placer {
  readonly #specs: WrittenSpecs;
  readonly #membership: Pick<Membership, 'get'>;
  readonly #clock: Pick<Clock, 'wallNow'>;
  readonly #kinds: ReadonlyMap<string, HostedKind>;
  readonly #fences: Pick<Fences, 'bars'>;

  /** `kinds` are those that this node hosts. Only their rules can have a function as strategy. */
  constructor(
    specs: WrittenSpecs,
    membership: Pick<Membership, 'get'>,
    clock: Pick<Clock, 'wallNow'>,
    kinds: ReadonlyMap<string, HostedKind>,
    fences: Pick<Fences, 'bars'>,
  ) {
    this.#fences = fences;
    this.#kinds = kinds;
    this.#clock = clock;
    this.#specs = specs;
    this.#membership = membership;
  }

  isNearest(kind: string): boolean {
    return this.#request({ id: '', kind }).strategy === 'nearest';
  }

  /** Returns a node for each agent, in order; undefined if no node fits. */
  place(wanted: readonly Placed[]): readonly (NodeId | undefined)[] {
    return this.plan(wanted).map(({ node }) => node);
  }

  /** Plans one agent on the nodes that `isMeant` accepts. */
  planOne(wanted: Placed, isMeant: (node: NodeId) => boolean): Placement {
    const view = this.view();
    const nodes = view.nodes.filter(({ id }) => isMeant(id));
    return plan({ ...view, nodes }, [this.#request(wanted)])[0] as Placement;
  }

  /** Returns whether this node may run the agent beside those that already run here. */
  hasRoom(wanted: Placed, running: Iterable<AgentId>): boolean {
    const request = this.#request(wanted);
    const mayClash = this.#kinds.values().some(({ terms }) => terms.rules.apart !== undefined);
    // Many agents may start at once, so skip the running ones unless they can conflict.
    const beside = mayClash || request.requires !== undefined ? running : [];
    const { nodes, agents } = this.view(beside, this.#kinds.keys());
    const [own] = plan({ nodes: nodes.filter(({ id }) => id === this.#specs.self), agents }, [request]);
    return own?.node !== undefined;
  }

  plan(wanted: readonly Placed[]): readonly Placement[] {
    if (wanted.length === 0) return [];
    return plan(
      this.view(),
      wanted.map((agent) => this.#request(agent)),
    );
  }

  /** Returns a view of these agents, and of the nodes that host these kinds. */
  view(ids = this.#specs.ids(), kinds = this.#specs.hosts.kinds()): PlacementView {
    const nodes = new Map<NodeId, HostNode & { readonly kinds: string[] }>();
    for (const kind of kinds) {
      for (const { node, isLeaving, isMeasured } of this.#specs.hosts.of(kind)) {
        if (this.#fences.bars(node, kind)) continue;
        const known = nodes.get(node);
        const member = this.#membership.get(node);
        if (known !== undefined) known.kinds.push(kind);
        else if (member !== undefined)
          nodes.set(node, {
            ...member,
            kinds: [kind],
            draining: isLeaving,
            measured: isMeasured,
            recent: this.#isRecent(member.since),
            ...(member.id === this.#specs.self && { rttMs: 0 }),
          });
      }
    }
    const agents: SupervisedAgent[] = [];
    for (const id of ids) {
      const spec = this.#specs.newest(id)?.spec;
      if (spec?.host === undefined) continue;
      const { kind, zone, host, born, from } = spec;
      // A run begins soon after the last write of the previous run.
      const starting = this.#isRecent(stampToMs(Math.max(born, from)));
      agents.push({ ...this.#request({ id, kind, zone }), node: host, starting });
    }
    return { nodes: [...nodes.values()], agents };
  }

  #isRecent(at: number): boolean {
    return this.#clock.wallNow() - at < recentMs;
  }

  #request({ id, kind, zone, avoid }: Placed): SupervisedAgent {
    const rules = this.#kinds.get(kind)?.terms.rules ?? this.#specs.hosts.of(kind)[0]?.rules ?? {};
    return { ...rules, ...(zone === undefined ? {} : { zone }), ...(avoid && { avoid }), id, kind };
  }
}
