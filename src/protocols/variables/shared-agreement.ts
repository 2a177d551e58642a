/**
 * Receives, validates and proposes the agreed value of one variable.
 *
 * Strong variables, and those that learn, follow the validators from the start. Other variables do so once
 * this node knows the validators, or some node publishes a hint (`a/<name>`) that an agreement exists.
 */
import type { Value } from '../../base/value.ts';
import type { EntryKey } from '../sharing/entry-keys.ts';
import type { SharedEntries } from '../sharing/shared-entries.ts';
import type { OrderingOptions } from '../store/options.ts';
import { isExpected } from '../store/store.ts';
import type { Agreed } from './agreed/agreements.ts';
import type { MapAgreements } from './agreed/map-agreements.ts';
import { readValue } from './contributions.ts';
import type { AgreedValue } from './decision.ts';
import type { Definition } from './definition.ts';
import { agreedHintKey } from './entries.ts';
import type { Checked } from './kinds/kind.ts';

export interface SharedAgreementOptions<T> {
  readonly definition: Definition<T>;
  readonly agreements: MapAgreements;
  readonly entries: SharedEntries;
  /** Called when `agreed` changes or is cleared. Never called after `stop`. */
  readonly onAgreed: () => void;
}

export class SharedAgreement<T> {
  readonly #options: SharedAgreementOptions<T>;
  readonly #hintKey: EntryKey;
  readonly #unwatch: () => void;
  #unfollow: (() => void) | undefined;
  #agreed: AgreedValue<T> | undefined;
  #hasRead = false;
  #hasStopped = false;

  constructor(options: SharedAgreementOptions<T>) {
    this.#options = options;
    const { definition, entries } = options;
    this.#hintKey = agreedHintKey(definition.name);
    this.#unwatch = entries.onKey(this.#hintKey, () => this.follow());
  }

  /** Starts following the agreement, if one may exist. */
  start(): void {
    const { definition, entries } = this.#options;
    if (definition.sync === 'strong' || definition.learns || entries.of(this.#hintKey).size > 0) this.follow();
  }

  get agreed(): AgreedValue<T> | undefined {
    return this.#agreed;
  }

  /** Reads the agreement once, if one may exist. Only a strong variable fails if the validators do not answer. */
  async load(options: OrderingOptions): Promise<void> {
    const { definition, agreements } = this.#options;
    if (this.#hasRead || this.#unfollow === undefined) return;
    try {
      await agreements.read(definition.name, options);
    } catch (error) {
      if (definition.sync === 'strong' || !isExpected(error)) throw error;
    }
    this.#hasRead = true;
  }

  /** Proposes a value. `onAgreed` is called before the promise resolves. Throws what `MapAgreements.propose` throws. */
  async propose(
    value: T,
    at: number,
    ifVersion: number | undefined,
    options: OrderingOptions,
  ): Promise<{ readonly version: number }> {
    const { definition, agreements } = this.#options;
    this.follow();
    const { name, version, digest } = definition;
    return agreements.propose(name, { value: value as Value, definition: { version, digest }, at, ifVersion }, options);
  }

  stop(): void {
    this.#hasStopped = true;
    this.#unwatch();
    this.#unfollow?.();
  }

  /** Deletes this node's hint. Call it after `stop`. */
  withdraw(): void {
    if (this.#options.entries.own(this.#hintKey) !== undefined) this.#options.entries.delete(this.#hintKey);
  }

  follow(): void {
    if (this.#unfollow !== undefined || this.#hasStopped) return;
    // Set first: the listener may be called before `follow` returns.
    this.#unfollow = () => undefined;
    this.#unfollow = this.#options.agreements.follow(this.#options.definition.name, {
      accepts: (agreed) => this.#read(agreed).ok,
      onAgreed: (agreed) => this.#onAgreed(agreed),
    });
  }

  #onAgreed(agreed: Agreed | undefined): void {
    if (this.#hasStopped) return;
    const read = agreed === undefined ? undefined : this.#read(agreed);
    const isAgreed = agreed !== undefined && read?.ok === true;
    this.#agreed = isAgreed ? { value: read.value, version: agreed.version, at: agreed.at } : undefined;
    try {
      // Every node that receives the agreement publishes the hint, so that it outlives the proposing node.
      if (isAgreed && this.#options.definition.sync !== 'strong') this.#options.entries.set(this.#hintKey, true);
    } finally {
      this.#options.onAgreed();
    }
  }

  #read({ definition, value }: Agreed): Checked<T> {
    return readValue(this.#options.definition, { ...definition, value });
  }
}
