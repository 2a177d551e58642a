/** The records of agents in all homes. */
import type { AgentId } from '../../../base/value.ts';
import type { OrderingOptions } from '../../../protocols/store/options.ts';
import type { Store } from '../../../protocols/store/store.ts';
import { type Home, type Homes, PerHome, widestOf } from '../../../work/homes/homes.ts';
import { askEach, distinct, homesUnder, merged, sumOf } from '../../../work/homes/listing.ts';
import type { AcrossHomes } from '../../../work/homes/listing-options.ts';
import type { KindCount, SavedAgent } from '../../api/agents.ts';
import {
  AgentRecords,
  type RecordContent,
  type RecordInfo,
  type RecordListOptions,
  type TakeOptions,
  type TakeResult,
} from './agent-records.ts';

const idOf = ({ id }: { readonly id: AgentId }): AgentId => id;

/** A further number of a kind, which is summed over its homes. */
export interface KindCounter {
  readonly field: Exclude<keyof KindCount, 'kind' | 'agents' | 'awake'>;
  count(store: Store, kind: string, options: OrderingOptions): Promise<number>;
}

export class HomeRecords {
  readonly #homes: Homes;
  readonly #records: PerHome<AgentRecords>;

  constructor(homes: Homes) {
    this.#records = new PerHome(({ store }) => new AgentRecords(store));
    this.#homes = homes;
  }

  /** Only agents that sleep have a home, so the supervisor's records are in the group that all nodes share. */
  get supervised(): AgentRecords {
    return this.at(widestOf(this.#homes));
  }

  at(home: Home): AgentRecords {
    return this.#records.at(home);
  }

  #of<T>(id: AgentId, options: OrderingOptions | undefined, use: (records: AgentRecords) => Promise<T>): Promise<T> {
    const known = this.#homes.known(id);
    return known ? use(this.at(known)) : this.#homes.find(id, options).then((home) => use(this.at(home)));
  }

  async take(id: AgentId, kind: string, options?: TakeOptions): Promise<TakeResult> {
    return this.at(this.#homes.known(id) ?? (await this.#homes.settle(id, options))).take(id, kind, options);
  }

  get(id: AgentId, options?: OrderingOptions): Promise<RecordInfo | undefined> {
    return this.#of(id, options, (records) => records.get(id, options));
  }

  contentOf(id: AgentId, withState: boolean, options?: OrderingOptions): Promise<RecordContent> {
    return this.#of(id, options, (records) => records.contentOf(id, withState, options));
  }

  peek(id: AgentId, kind: string, options: TakeOptions): ReturnType<AgentRecords['peek']> {
    return this.#of(id, options, (records) => records.peek(id, kind, options));
  }

  delete(id: AgentId, options?: OrderingOptions): Promise<boolean> {
    return this.#of(id, options, (records) => records.delete(id, options));
  }

  keep(id: AgentId, kind: string, options: OrderingOptions): Promise<void> {
    return this.#of(id, options, (records) => records.keep(id, kind, options));
  }

  async *list(kind: string, given: RecordListOptions & AcrossHomes = {}): AsyncGenerator<RecordInfo, void> {
    const { onAbsent, ...options } = given;
    const homes = await homesUnder(this.#homes, options.prefix || `${kind}/`, options);
    yield* merged(homes, (home) => this.at(home).list(kind, options), idOf, onAbsent);
  }

  async *saved(
    prefix: string,
    { onAbsent, ...options }: OrderingOptions & AcrossHomes,
  ): AsyncGenerator<SavedAgent, void> {
    const homes = await homesUnder(this.#homes, prefix, options);
    yield* merged(homes, (home) => this.at(home).saved(prefix, options), idOf, onAbsent);
  }

  /** Counts the agents of each kind, and what its counters count. A home that is absent for one counts for none. */
  async counts(
    kinds: readonly string[],
    countersOf: (kind: string) => readonly KindCounter[],
    { onAbsent, ...options }: OrderingOptions & AcrossHomes,
  ): Promise<Omit<KindCount, 'awake'>[]> {
    const homesOf = kinds.map((kind) => this.#homes.all(kind));
    const counters = kinds.map(countersOf);
    const countIn = (home: Home) =>
      Promise.all(
        kinds.map(async (kind, at) => {
          if (!homesOf[at]?.some(({ name }) => name === home.name)) return undefined;
          const further = (counters[at] ?? []).map((counter) => counter.count(home.store, kind, options));
          return Promise.all([this.at(home).count(kind, options), ...further]);
        }),
      );
    const counts = await askEach(distinct(homesOf.flat()), countIn, onAbsent);
    return kinds.map((kind, at) => {
      const total = (column: number): number => counts.reduce((sum, ofHome) => sum + (ofHome[at]?.[column] ?? 0), 0);
      const further = (counters[at] ?? []).map(({ field }, column) => [field, total(column + 1)] as const);
      return { kind, agents: total(0), ...Object.fromEntries(further) };
    });
  }

  /** Rejects unless all homes answer that may have agents with this prefix. */
  async requireAll(kind: string, prefix: string, options: OrderingOptions): Promise<void> {
    await askEach(await homesUnder(this.#homes, prefix, options), (home) => this.at(home).count(kind, options));
  }

  async deleteAll(kind: string, options: Omit<RecordListOptions, 'after'> = {}): Promise<number> {
    const homes = await homesUnder(this.#homes, options.prefix || `${kind}/`, options);
    return sumOf(homes, (home) => this.at(home).deleteAll(kind, options));
  }

  async stop(): Promise<void> {
    await Promise.all(this.#records.made().map((records) => records.stop()));
  }
}
