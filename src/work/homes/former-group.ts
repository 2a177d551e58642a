import type { RowReader } from '../../protocols/store/declare.ts';
import type { StateReader } from '../../protocols/store/store.ts';

export interface FormerGroups {
  /** Resolves with those that are not settled. */
  list(): Promise<FormerGroup[]>;
  onLeft(listener: () => void): void;
}

/** A group that this node has validated, and has left for another of the same home. */
export interface FormerGroup {
  /** The hexadecimal id. */
  readonly group: string;
  readonly origin: string;
  /** Writes a file beside the group's log, and resolves with its path. Undefined if no plain file may be written. */
  readonly writeExport: ((lines: AsyncIterable<string>) => Promise<string>) | undefined;
  /** Lets `use` read the group's state from this node's disk. Once that has resolved, the group is no longer listed. */
  settle(use: (state: FormerState) => Promise<void>): Promise<void>;
}

export interface FormerState extends StateReader {
  /** How far this node had followed the group's log. */
  readonly seq: number;
  readonly rows: RowReader;
  readonly isBlank: boolean;
  /** Returns a large value for its reference. */
  load(stored: Uint8Array): Promise<Uint8Array>;
}
