import type { AgentId } from '../../base/value.ts';
import type { HostNode, PlacementCandidate, PlacementView, Refusal, SupervisedAgent } from './placement.ts';

/** Resources that a node can measure. A node that does not announce one has enough of it; of others it has none. */
const measurable = new Set(['cpu', 'memoryMB']);

export const byId = (a: { readonly id: string }, b: { readonly id: string }): number => (a.id < b.id ? -1 : 1);

/** A node during placement: its free resources and its agents. */
export class Place implements PlacementCandidate {
  readonly node: HostNode;
  readonly free: Map<string, number>;
  readonly agents = new Map<AgentId, SupervisedAgent>();
  readonly #hosts: ReadonlySet<string>;
  readonly #kinds = new Map<string, number>();
  /** Id or kind → the agents here that must be apart from it. */
  readonly #wary = new Map<string, Set<AgentId>>();

  constructor(node: HostNode) {
    this.node = node;
    this.free = new Map(Object.entries(node.capacity));
    this.#hosts = new Set(node.kinds);
  }

  ofKind(kind: string): number {
    return this.#kinds.get(kind) ?? 0;
  }

  /** Returns whether an agent with that id or kind runs here. */
  runs(name: string): boolean {
    return this.agents.has(name) || this.ofKind(name) > 0;
  }

  add(agent: SupervisedAgent): void {
    this.agents.set(agent.id, agent);
    this.#kinds.set(agent.kind, this.ofKind(agent.kind) + 1);
    for (const name of agent.apart ?? [])
      this.#wary.set(name, (this.#wary.get(name) ?? new Set<AgentId>()).add(agent.id));
  }

  /** Removes the agent but does not free its resources: it may still be running when the next agent starts. */
  remove(agent: SupervisedAgent): void {
    this.agents.delete(agent.id);
    this.#kinds.set(agent.kind, this.ofKind(agent.kind) - 1);
    for (const name of agent.apart ?? []) this.#wary.get(name)?.delete(agent.id);
  }

  /** Reserves the agent's resources. `isMeasured`: the node's measurements already include the agent. */
  take({ requires = {} }: SupervisedAgent, isMeasured = false): void {
    for (const [name, amount] of Object.entries(requires)) {
      const free = this.free.get(name);
      if (free === undefined || (isMeasured && measurable.has(name))) continue;
      this.free.set(name, rounded(free - amount));
    }
  }

  /** Reduces overcommitment by the resources of a leaving agent. The rest is free only when the agent is gone. */
  release({ requires = {} }: SupervisedAgent): void {
    for (const [name, amount] of Object.entries(requires)) {
      const free = this.free.get(name) ?? 0;
      if (free < 0) this.free.set(name, Math.min(0, rounded(free + amount)));
    }
  }

  /** Returns the first reason why the agent may not run here. */
  refusalOf(agent: SupervisedAgent): Refusal | undefined {
    const { id: node, draining, zone, roles } = this.node;
    if (draining === true) return { node, code: 'draining' };
    if (!this.#hosts.has(agent.kind)) return { node, code: 'kind', needs: agent.kind };
    if (agent.zone !== undefined && agent.zone !== zone) return { node, code: 'zone', needs: agent.zone, has: zone };
    if (agent.role !== undefined && !roles.includes(agent.role)) return { node, code: 'role', needs: agent.role };
    const clash = this.#clash(agent);
    if (clash !== undefined) return { node, code: 'apart', needs: clash };
    return this.#lack(agent);
  }

  #clash({ id, kind, apart }: SupervisedAgent): string | undefined {
    const waryOf = (name: string): AgentId | undefined => this.#wary.get(name)?.values().next().value;
    return apart?.find((one) => this.runs(one)) ?? waryOf(id) ?? waryOf(kind);
  }

  #lack({ requires, node }: SupervisedAgent): Refusal | undefined {
    if (requires === undefined) return undefined;
    for (const resource of Object.keys(requires)) {
      const needs = requires[resource] as number;
      // On its current node, the agent's own resources are already reserved.
      const own = node === this.node.id ? needs : 0;
      const has = rounded(own + (this.free.get(resource) ?? (measurable.has(resource) ? needs : 0)));
      if (has < rounded(needs)) return { node: this.node.id, code: 'resource', resource, needs, has };
    }
    return undefined;
  }
}

/** Returns the nodes, ordered by id, with their agents. Agents in `moving` only reserve their resources. */
export function placesOf({ nodes, agents }: PlacementView, moving: ReadonlySet<AgentId> = new Set()): Place[] {
  const places = new Map(nodes.map((node) => [node.id, new Place(node)]));
  for (const agent of agents.toSorted(byId)) {
    const place = agent.node === undefined ? undefined : places.get(agent.node);
    place?.take(agent, place.node.measured === true && agent.starting !== true);
    if (!moving.has(agent.id)) place?.add(agent);
  }
  return [...places.values()].sort((a, b) => byId(a.node, b.node));
}

/** Removes floating-point error, so that three times 0.1 fits into 0.3. */
const rounded = (amount: number): number => Math.round(amount * 1e6) / 1e6;
