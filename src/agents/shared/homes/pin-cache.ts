/** The homes of the units that this node has used lately, and of the agents that are awake on it. */
import type { AgentRecord } from '../../../crdt/registry/record.ts';
import { unitOf } from '../../../work/homes/names.ts';

/** The cache has two generations of this many units, which is about 10 MB. */
const generation = 50_000;

export type AwakeAgent = Pick<AgentRecord, 'id' | 'claimedAt'>;

export interface AwakeAgents {
  all(): Iterable<AwakeAgent>;
  has(agent: AwakeAgent): boolean;
}

export class PinCache {
  readonly #awake: AwakeAgents;
  readonly #size: number;
  #young = new Map<string, string>();
  #old = new Map<string, string>();
  /** The units that count only for as long as one of these agents stays awake. */
  #kept = new Map<string, { readonly home: string; readonly agents: AwakeAgent[] }>();

  constructor(awake: AwakeAgents, size = generation) {
    this.#awake = awake;
    this.#size = size;
  }

  get(name: string): string | undefined {
    const unit = unitOf(name);
    const young = this.#young.get(unit);
    if (young !== undefined) return young;
    const old = this.#old.get(unit);
    if (old !== undefined) this.set(name, old);
    return old ?? this.#keptHome(unit);
  }

  set(name: string, home: string): void {
    if (this.#young.size >= this.#size) {
      this.keepAwake();
      this.#old = this.#young;
      this.#young = new Map();
    }
    this.#young.set(unitOf(name), home);
  }

  /** Forgets the units of a home, which must be asked about again. */
  drop(home: string): void {
    this.keepAwake();
    for (const units of [this.#young, this.#old]) for (const [unit, at] of units) if (at === home) units.delete(unit);
  }

  /** Notes the homes of the agents that are awake. `otherwise` gives those that the cache lacks. */
  keepAwake(otherwise?: (id: string) => string | undefined): void {
    const kept = new Map<string, { home: string; agents: AwakeAgent[] }>();
    for (const { id, claimedAt } of this.#awake.all()) {
      const unit = unitOf(id);
      const home = this.#young.get(unit) ?? this.#old.get(unit) ?? this.#keptHome(unit) ?? otherwise?.(id);
      if (home === undefined) continue;
      if (!kept.has(unit)) kept.set(unit, { home, agents: [] });
      kept.get(unit)?.agents.push({ id, claimedAt });
    }
    this.#kept = kept;
  }

  #keptHome(unit: string): string | undefined {
    const kept = this.#kept.get(unit);
    return kept?.agents.some((agent) => this.#awake.has(agent)) ? kept.home : undefined;
  }
}
