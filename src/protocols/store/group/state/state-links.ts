/** What a node exchanges with others so that they can copy its state: pages, and whether they are ready. */
import type { NodeId } from '../../../../base/identity/node-id.ts';
import { ChunkExchange } from '../../../../p2p/chunks/chunk-exchange.ts';
import { type Group, isValidator } from '../../../pbft/group.ts';
import { type GroupDefinition, idOf } from '../definition.ts';
import type { ValidatorLifecycle } from '../validator-lifecycle.ts';
import { Preparation, type PreparationParts } from './preparation.ts';
import { type Readiness, ReadinessExchange, type ReadinessParts } from './readiness.ts';

/** The functions give what holds now: a node may switch to another group. */
export interface StateLinksParts extends Omit<ReadinessParts, 'look'>, Omit<PreparationParts, 'exchange' | 'own'> {
  readonly lifecycle: () => ValidatorLifecycle;
  readonly definition: () => GroupDefinition | undefined;
  /** Returns the validators of an epoch, by default the latest. */
  readonly group: (epoch?: number) => Group | undefined;
}

export class StateLinks {
  readonly pages: ChunkExchange;
  readonly preparation: Preparation;
  readonly #parts: StateLinksParts;
  readonly #readiness: ReadinessExchange;

  /** Must be called before the network starts. */
  constructor(parts: StateLinksParts) {
    this.#parts = parts;
    this.pages = new ChunkExchange({ ...parts, source: 'rows', read: (hash) => parts.lifecycle().stores.page(hash) });
    this.#readiness = new ReadinessExchange({ ...parts, look: (...asked) => this.#look(...asked) });
    this.preparation = new Preparation({ ...parts, exchange: this.#readiness, own: () => this.#own() });
  }

  stop(): void {
    this.pages.stop();
    this.#readiness.stop();
  }

  #own(): ReturnType<PreparationParts['own']> {
    const [{ validator }, definition, group] = [this.#parts.lifecycle(), this.#parts.definition(), this.#parts.group()];
    if (validator === undefined || definition === undefined || group === undefined) return undefined;
    return validator.group.epoch >= group.epoch ? { validator, group: idOf(definition) } : undefined;
  }

  /** Only validators may make this node copy. One that has just handed over asks too. */
  #look(from: NodeId, groupId: string, seq: number): Readiness {
    const [definition, group] = [this.#parts.definition(), this.#parts.group()];
    const mayAsk = group && [group, this.#parts.group(group.epoch - 1)].some((one) => one && isValidator(one, from));
    if (definition === undefined || groupId !== idOf(definition) || !mayAsk) return { isReady: false, bytes: 0 };
    const lifecycle = this.#parts.lifecycle();
    const executed = (lifecycle.validator ?? lifecycle.learner)?.replica.status().executed;
    return { ...lifecycle.readiness(definition, seq), executed };
  }
}
