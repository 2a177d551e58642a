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

/** Removes from `changes` what has been stored with an earlier copy of them. */
export function forgetStored(changes: ListChanges, stored: ListChanges): void {
  for (const [name, { from, items }] of stored) {
    const change = changes.get(name);
    if (change?.from !== from) continue;
    const differs = items.findIndex((item, at) => item !== change.items[at]);
    change.from += change.items.splice(0, differs < 0 ? items.length : differs).length;
  }
}
