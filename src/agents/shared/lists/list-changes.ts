/** The changes of an agent's lists that are not stored yet. Pure. */
import type { Value } from '../../../base/value.ts';

/** A list keeps its first `from` stored items, and goes on with these. Each has a box, which gives it an identity. */
export interface ListChange {
  from: number;
  items: (readonly [Value])[];
}

export type ListChanges = Map<string, ListChange>;

export const copyOfChanges = (changes: ListChanges): ListChanges =>
  new Map(changes.entries().map(([name, { from, items }]) => [name, { from, items: [...items] }]));

export function truncate(change: ListChange, length: number): void {
  change.items.splice(Math.max(0, length - change.from));
  change.from = Math.min(change.from, length);
}
