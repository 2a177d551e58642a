/** The messages between the coordinator and the indexers. Both sides import this file. */
import type { Hit, TermCounts, TextFile } from './term-index.ts';

/** The coordinator finds the indexing agents by this capability, not by name. */
export const capability = 'index-text';

export interface IndexRequest {
  readonly batch: number;
  readonly files: readonly TextFile[];
}

/** Terms and counts are two parallel lists, which takes half the space of a list of pairs. */
export interface IndexReply extends Omit<TermCounts, 'terms'> {
  readonly terms: readonly string[];
  readonly counts: readonly number[];
}

/** Lists the batches to search, so that a batch that was indexed twice after a failure is searched only once. */
export interface SearchRequest {
  readonly terms: readonly string[];
  readonly batches: readonly number[];
}

export interface SearchReply {
  /** The requested batches that this agent does not hold. */
  readonly missing: readonly number[];
  readonly documentFrequencies: readonly number[];
  readonly hits: readonly Hit[];
}

/** The agent kind that every indexer process can host. */
export const kind = 'indexer';

/** The coordinator's agent that returns the files of a batch. A restarted indexer calls it to rebuild its index. */
export const library = 'texts';

/** Given to an indexer process as its one argument, as JSON. */
export interface IndexerSettings {
  readonly mesh: string;
  readonly zone: string;
  readonly name: string;
  readonly bootstrap: readonly string[];
  /** The minimum duration of a batch, so that viewers can follow the demo. 0 means no delay. */
  readonly paceMs: number;
}
