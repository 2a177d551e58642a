/** What documents need from the validators: each document's updates, in their order. */
import type { NodeId } from '../../base/identity/node-id.ts';
import type { Range, Summary } from '../../crdt/documents/comparison.ts';
import type { Names } from '../../crdt/documents/names.ts';
import type { OrderingOptions } from '../store/options.ts';

export interface Standing {
  /** Rises with each deletion. A copy of a lower generation is void. */
  readonly generation: number;
  /** The position of the last update, or 0. */
  readonly last: number;
  readonly isDurable: boolean;
  /** The document belongs to no agent, whatever its name. */
  readonly isExempt?: boolean | undefined;
}

export interface UpdatesPage extends Pick<Standing, 'generation' | 'last'> {
  /** It is 0 if the position that was asked for is gone. */
  readonly after: number;
  readonly through: number;
  readonly updates: readonly Uint8Array[];
}

export interface Write {
  /** Who pays for an appended update. */
  readonly subject?: string;
  readonly name: string;
  readonly generation: number;
  readonly after: number;
  readonly update: Uint8Array;
}

export interface Appended {
  readonly previous: number;
  readonly position: number;
  /** What the document now takes. */
  readonly bytes: number;
}

export interface ChangeListener {
  /** `last` is the document's new position, or 0 after a deletion. */
  onChange(name: string, last: number): void;
  /** Anything may have changed. */
  onGap(): void;
}

export interface UpdateLog {
  /** Whether the validators that would keep this document belong to this mesh, and are not across a link. */
  isOfThisMesh(name: string): boolean;
  /** Whether the validators that keep this document are likely to answer. */
  isReachable(name: string): boolean;
  /** Whether that is so for any of these names. */
  isAnyReachable(names: Names): boolean;
  /** Resolves when `isReachable` can be believed, which takes a moment after the start. */
  whenStarted(name: string): Promise<void>;
  /** Whether the name belongs to an agent, as far as this node can tell by itself. */
  isOfAgent(name: string): boolean;
  /** A document of an agent whose kind names its hosts is only on those. */
  mayHold(node: NodeId, name: string): boolean;
  /** Throws `NOT_PERMITTED` unless this node may hold the document. */
  requireHolder(name: string): void;
  look(names: readonly string[], options?: OrderingOptions): Promise<Standing[]>;
  /** Asks that these documents belong to no agent. */
  exempt(names: readonly string[], options?: OrderingOptions): Promise<void>;
  read(name: string, after: number): Promise<UpdatesPage>;
  /** Resolves with undefined if the generation or the position is gone. */
  append(write: Write): Promise<Appended | undefined>;
  compact(write: Write): Promise<void>;
  delete(name: string, options: OrderingOptions): Promise<boolean>;
  /** Tells the start of names that may have been deleted. */
  onDeleted(listener: (prefix: string) => void): () => void;
  /** Answers a comparison for the durable documents. The version in each tag is the last position. */
  compare(names: Names, ranges: readonly Range[], options?: OrderingOptions): Promise<readonly Summary[]>;
  /** Returns those of `names` that may have been deleted since an earlier answer's `through`, or since 0. */
  deletedAmong(names: readonly string[], after: number): Promise<{ names: readonly string[]; through: number }>;
  /** Begins with a gap. Returns a function that ends the watch. */
  watch(names: Names, listener: ChangeListener): () => void;
}

/** The validators add up no more documents in one range. */
export const mostSummedByValidators = 2_048;

/** The validators are away. */
export const unavailable = ['NO_QUORUM', 'NO_VALIDATORS', 'UNKNOWN_OUTCOME', 'REJECTED', 'STOPPED'] as const;
