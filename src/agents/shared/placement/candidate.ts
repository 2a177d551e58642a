import type { AgentId } from '../../../base/value.ts';
import type {
  AgentGroup,
  HostNode,
  PlacementCandidate,
  PlacementRules,
  PlacementView,
  Refusal,
  SupervisedAgent,
} from '../../api/placement.ts';
import { byId, Residents } from './residents.ts';

/** Resources that a node can measure. A node that does not announce one has enough of it; of others it has none. */
const measurable = new Set(['cpu', 'memoryMB']);

/** A node during placement: its free resources and its agents. */
export class Candidate implements PlacementCandidate {
  readonly node: HostNode;
  readonly free: Map<string, number>;
  readonly #residents = new Residents();
  readonly agents: ReadonlyMap<AgentId, SupervisedAgent> = this.#residents;
  readonly #hosts: ReadonlySet<string>;
  readonly #kinds = new Map<string, number>();
  /** Id or kind → the agents here that must be apart from it. */
  readonly #antiAffinity = new Map<string, Set<AgentId>>();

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
    this.#residents.single.set(agent.id, agent);
    this.#count(agent, 1, agent.id);
  }

  /** Adds the agents of a group, and reserves their resources. Those in `moving` only reserve them. */
  addGroup(group: AgentGroup, moving: ReadonlySet<AgentId> = new Set()): void {
    const { ids, starting } = group;
    const without = ids.intersection(moving);
    this.take(group, ids.size, this.node.measured === true ? ids.size - starting : 0);
    if (without.size === ids.size) return;
    this.#residents.addGroup(group, without);
    const one = group.apart && ids.values().find((id) => !without.has(id));
    this.#count(group, ids.size - without.size, one ?? group.kind);
  }

  /** Counts agents of one kind. A refusal that they cause names `one` of them. */
  #count({ kind, apart = [] }: Pick<SupervisedAgent, 'kind' | 'apart'>, count: number, one: AgentId): void {
    this.#kinds.set(kind, this.ofKind(kind) + count);
    for (const name of apart)
      this.#antiAffinity.set(name, (this.#antiAffinity.get(name) ?? new Set<AgentId>()).add(one));
  }

  /** Removes an agent that `add` added. Its resources stay reserved: it may still run when the next agent starts. */
  remove(agent: SupervisedAgent): void {
    this.#residents.single.delete(agent.id);
    this.#kinds.set(agent.kind, this.ofKind(agent.kind) - 1);
    for (const name of agent.apart ?? []) this.#antiAffinity.get(name)?.delete(agent.id);
  }

  /** Reserves the resources of `count` agents. The node's measurements already include `measured` of them. */
  take({ requires = {} }: Pick<PlacementRules, 'requires'>, count = 1, measured = 0): void {
    for (const [name, amount] of Object.entries(requires)) {
      const free = this.free.get(name);
      const unseen = measurable.has(name) ? count - measured : count;
      if (free !== undefined && unseen > 0) this.free.set(name, rounded(free - amount * unseen));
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
    const repelledBy = (name: string): AgentId | undefined => this.#antiAffinity.get(name)?.values().next().value;
    return apart?.find((one) => this.runs(one)) ?? repelledBy(id) ?? repelledBy(kind);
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
export function candidatesOf(
  { nodes, agents, groups = [] }: PlacementView,
  moving: ReadonlySet<AgentId> = new Set(),
): Candidate[] {
  const candidates = new Map(nodes.map((node) => [node.id, new Candidate(node)]));
  for (const agent of agents.toSorted(byId)) {
    const candidate = agent.node === undefined ? undefined : candidates.get(agent.node);
    candidate?.take(agent, 1, candidate.node.measured === true && agent.starting !== true ? 1 : 0);
    if (!moving.has(agent.id)) candidate?.add(agent);
  }
  for (const group of groups) candidates.get(group.node)?.addGroup(group, moving);
  return [...candidates.values()].sort((a, b) => byId(a.node, b.node));
}

/** Removes floating-point error, so that three times 0.1 fits into 0.3. */
const rounded = (amount: number): number => Math.round(amount * 1e6) / 1e6;
