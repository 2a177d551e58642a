import type { AgentId } from '../../../base/value.ts';
import type { AgentGroup, SupervisedAgent } from '../../api/placement.ts';

export const byId = (a: { readonly id: string }, b: { readonly id: string }): number => (a.id < b.id ? -1 : 1);

/** The agents on a node. Those of groups are described only when a strategy asks for them. */
export class Residents implements ReadonlyMap<AgentId, SupervisedAgent> {
  /** The agents that are in no group. */
  readonly single = new Map<AgentId, SupervisedAgent>();
  readonly #groups: { readonly group: AgentGroup; readonly without: ReadonlySet<AgentId> }[] = [];
  #grouped = 0;

  /** Adds the agents of a group, except for those in `without`. */
  addGroup(group: AgentGroup, without: ReadonlySet<AgentId>): void {
    this.#groups.push({ group, without });
    this.#grouped += group.ids.size - without.size;
  }

  get size(): number {
    return this.single.size + this.#grouped;
  }

  has(id: AgentId): boolean {
    return this.single.has(id) || this.#groupOf(id) !== undefined;
  }

  get(id: AgentId): SupervisedAgent | undefined {
    return this.single.get(id) ?? this.#groupOf(id)?.describe(id);
  }

  entries(): MapIterator<[AgentId, SupervisedAgent]> {
    return this.#all().entries();
  }

  keys(): MapIterator<AgentId> {
    return this.#all().keys();
  }

  values(): MapIterator<SupervisedAgent> {
    return this.#all().values();
  }

  [Symbol.iterator](): MapIterator<[AgentId, SupervisedAgent]> {
    return this.entries();
  }

  forEach(visit: (agent: SupervisedAgent, id: AgentId, all: this) => void, self?: unknown): void {
    for (const [id, agent] of this) visit.call(self, agent, id, this);
  }

  #groupOf(id: AgentId): AgentGroup | undefined {
    return this.#groups.find(({ group, without }) => group.ids.has(id) && !without.has(id))?.group;
  }

  #all(): ReadonlyMap<AgentId, SupervisedAgent> {
    if (this.#groups.length === 0) return this.single;
    const grouped = this.#groups.flatMap(({ group, without }) =>
      [...group.ids.difference(without)].map(group.describe),
    );
    return new Map([...grouped.sort(byId), ...this.single.values()].map((agent) => [agent.id, agent]));
  }
}
