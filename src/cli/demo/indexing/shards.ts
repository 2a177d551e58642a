/** The state of one indexer: one index shard for each batch of text. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { CallContext } from '../../../index.ts';
import type { IndexReply, IndexRequest, SearchReply, SearchRequest } from './contract.ts';
import { TermIndex, type TextFile } from './term-index.ts';

export class Shards {
  readonly #shards = new Map<number, TermIndex>();
  readonly #paceMs: number;
  readonly #save: (batches: readonly number[]) => Promise<void>;

  /** A batch takes at least `paceMs`. After each batch, `save` is called with the numbers of all batches. */
  constructor(paceMs: number, save: (batches: readonly number[]) => Promise<void> = async () => undefined) {
    this.#paceMs = paceMs;
    this.#save = save;
  }

  readonly add = (batch: number, files: readonly TextFile[]): TermIndex => {
    const shard = new TermIndex();
    for (const file of files) shard.add(file);
    this.#shards.set(batch, shard);
    return shard;
  };

  readonly index = async ({ batch, files }: IndexRequest, { signal }: CallContext): Promise<IndexReply> => {
    const started = performance.now();
    const { terms, ...totals } = this.add(batch, files).counts();
    const left = this.#paceMs - (performance.now() - started);
    if (left > 0) await sleep(left, undefined, { signal });
    await this.#save([...this.#shards.keys()]);
    return { ...totals, terms: [...terms.keys()], counts: [...terms.values()] };
  };

  readonly search = ({ terms, batches }: SearchRequest): SearchReply => {
    const shards = batches.flatMap((batch) => this.#shards.get(batch) ?? []);
    return {
      missing: batches.filter((batch) => !this.#shards.has(batch)),
      documentFrequencies: terms.map((term) => shards.reduce((sum, shard) => sum + shard.documentFrequency(term), 0)),
      hits: shards.flatMap((shard) => shard.search(terms)),
    };
  };
}
