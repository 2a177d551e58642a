/** The records of agents in all homes. */
import type { AgentId } from '../../base/value.ts';
import type { OrderingOptions } from '../../protocols/store/options.ts';
import { type Home, type Homes, PerHome } from '../../work/homes/homes.ts';
import { AgentRecords } from './agent-records.ts';
import type { RecordContent, RecordInfo, RecordListOptions, Records, TakeOptions, TakeResult } from './records.ts';

export class HomeRecords implements Records {
  /** Only agents that sleep have a home, so the supervisor takes its records here. */
  readonly hold: AgentRecords['hold'];
  readonly #homes: Homes;
  readonly #records = new PerHome(({ store }) => new AgentRecords(store));

  constructor(homes: Homes) {
    this.#homes = homes;
    this.hold = (...wanted) => this.at(homes.root).hold(...wanted);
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

  async *list(kind: string, options?: RecordListOptions): AsyncGenerator<RecordInfo, void> {
    for (const home of this.#homes.all(kind)) yield* this.at(home).list(kind, options);
  }

  count(kind: string, options?: OrderingOptions): Promise<number> {
    return this.#sum(kind, (records) => records.count(kind, options));
  }

  deleteAll(kind: string, options?: Omit<RecordListOptions, 'after'>): Promise<number> {
    return this.#sum(kind, (records) => records.deleteAll(kind, options));
  }

  async #sum(kind: string, count: (records: AgentRecords) => Promise<number>): Promise<number> {
    const counts = await Promise.all(this.#homes.all(kind).map((home) => count(this.at(home))));
    return counts.reduce((sum, one) => sum + one, 0);
  }

  async stop(): Promise<void> {
    await Promise.all(this.#records.made().map((records) => records.stop()));
  }
}
