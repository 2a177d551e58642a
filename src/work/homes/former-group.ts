import type { RowReader } from '../../protocols/store/declare.ts';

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
  /** Lets `use` read the group's state from this node's disk. Once that has resolved, the group is no longer listed. */
  settle(use: (state: FormerState) => Promise<void>): Promise<void>;
}

export interface FormerState {
  /** How far this node had followed the group's log. */
  readonly seq: number;
  readonly rows: RowReader;
  /** Returns a large value for its reference. */
  load(stored: Uint8Array): Promise<Uint8Array>;
}
