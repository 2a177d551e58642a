/**
 * Decides what this node's own store holds. It fetches every small value that a spec names by reference, so that any
 * node can take such an agent over, as if the value were in the feed. It drops what no spec names.
 */
import type { ValueReference } from '../../base/encoding/value-reference.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import type { AgentId } from '../../base/value.ts';
import { maxStateBytes } from '../states/lineage.ts';
import type { SavedStates } from '../states/saved-states.ts';
import type { WrittenSpecs } from './written-specs.ts';

export interface HoldingsParts {
  readonly specs: WrittenSpecs;
  readonly states: SavedStates;
  readonly onError: (error: unknown, where: string) => void;
}

/** The most values that are fetched together: 4 MiB. */
const batchSize = 256;
/** The most peers that are asked, besides the author of the spec. */
const maxAsked = 4;

export class Holdings {
  readonly #parts: HoldingsParts;
  readonly #lacking = new Set<AgentId>();
  #isPulling = false;
  #isSweeping = false;
  #hasStopped = false;

  constructor(parts: HoldingsParts) {
    this.#parts = parts;
  }

  stop(): void {
    this.#hasStopped = true;
  }

  look(id: AgentId): void {
    if (this.#lackingOf(id).length === 0) return;
    this.#lacking.add(id);
    if (this.#isPulling) return;
    this.#isPulling = true;
    this.#pull().catch((error: unknown) => this.#report(error));
  }

  sweep(): void {
    const { specs, states } = this.#parts;
    if (this.#isSweeping || states.store.isEmpty) return;
    this.#isSweeping = true;
    states.store
      .sweep([...specs.agents.referring].flatMap(({ current }) => current?.references ?? []))
      .catch((error: unknown) => this.#report(error))
      .finally(() => {
        this.#isSweeping = false;
      });
  }

  #lackingOf(id: AgentId): readonly ValueReference[] {
    const { specs, states } = this.#parts;
    const references = specs.agents.get(id)?.current?.references ?? [];
    return references.filter((value) => value.bytes <= maxStateBytes && !states.store.has(value));
  }

  async #pull(): Promise<void> {
    const { specs, states } = this.#parts;
    try {
      // The store knows what it holds once it is open.
      await states.store.ready();
      while (this.#lacking.size > 0 && !this.#hasStopped) {
        const ids = [...this.#lacking.values().take(batchSize)];
        for (const id of ids) this.#lacking.delete(id);
        for (const [author, named] of Map.groupBy(ids, (id) => specs.newest(id)?.author as NodeId)) {
          const others = specs.hosts.storers();
          const peers = [...others.filter((node) => node === author), ...others.slice(0, maxAsked)];
          await states.pull(
            named.flatMap((id) => this.#lackingOf(id)),
            peers,
          );
        }
      }
    } finally {
      this.#isPulling = false;
    }
  }

  #report(error: unknown): void {
    if (!this.#hasStopped) this.#parts.onError(error, 'keeping the saved states of agents');
  }
}
