/** Counts items by the values of some fields, in bounded memory. Pure. */

import { encodeValue } from '../../../base/encoding/codec.ts';
import { type Path, readPath } from '../../../base/selection/criteria.ts';
import type { Value } from '../../../base/value.ts';
import type { SelectionCount, SelectionGroup, UnreadableItems } from '../api/selection.ts';
import { bothUnreadable } from './unreadable.ts';

/**
 * Groups that one count holds. Beyond that, it folds the smaller half into `others`, and is no longer exact.
 * @limit Workflows
 */
const maxGroups = 20_000;
export const maxValuesBytes = 1_024;
const tooLarge = `Its values take over ${maxValuesBytes} bytes. Count by smaller fields.`;

export interface Counted {
  readonly id: string;
  readonly changedAt?: number;
}

type Group = { -readonly [Field in keyof SelectionGroup]: SelectionGroup[Field] };

export class Tally {
  readonly #paths: readonly Path[];
  readonly #capacity: number;
  #groups = new Map<string, Group>();
  #total = 0;
  #isExact = true;
  #unreadable: UnreadableItems | undefined;

  constructor(paths: readonly Path[], capacity = maxGroups) {
    this.#paths = paths;
    this.#capacity = capacity;
  }

  get total(): number {
    return this.#total;
  }

  leaveOut(unreadable: UnreadableItems | undefined): void {
    this.#unreadable = bothUnreadable(this.#unreadable, unreadable);
  }

  add(item: Counted): void {
    const { id, changedAt } = item;
    const values = this.#paths.map((path) => readPath(item, path) ?? null);
    if (values.length === 0 || this.#addGroup(values, { count: 1, example: id, latestAt: changedAt })) this.#total += 1;
    else this.leaveOut({ count: 1, items: [{ id, error: tooLarge }] });
  }

  /** Adds a count of other items by the same fields. */
  merge({ total, groups, isExact, unreadable }: SelectionCount): void {
    this.leaveOut(unreadable);
    this.#total += total;
    this.#isExact &&= isExact;
    for (const group of groups) {
      const values = this.#paths.map((path) => group.values[path.join('.')] ?? null);
      this.#addGroup(values, group);
    }
  }

  /** Returns false if the values are too large to name a group. */
  #addGroup(values: readonly Value[], { count, example, latestAt }: Omit<Group, 'values'>): boolean {
    const bytes = encodeValue(values);
    if (bytes.length > maxValuesBytes) return false;
    const key = Buffer.from(bytes).toString('latin1');
    const group = this.#groups.get(key);
    if (group !== undefined) {
      group.count += count;
      if ((latestAt ?? 0) > (group.latestAt ?? 0)) Object.assign(group, { example, latestAt });
      return true;
    }
    // Refusing new groups instead would hide a large one that the scan meets late.
    if (this.#groups.size === this.#capacity) {
      this.#groups = new Map(this.#largest(this.#capacity / 2));
      this.#isExact = false;
    }
    const named = Object.fromEntries(this.#paths.map((path, at) => [path.join('.'), values[at]]));
    this.#groups.set(key, { values: named, count, example, latestAt });
    return true;
  }

  result(limit: number): SelectionCount {
    const groups = this.#largest(limit).map(([, group]) => group);
    const others = this.#paths.length === 0 ? 0 : groups.reduce((left, { count }) => left - count, this.#total);
    const unreadable = this.#unreadable;
    const isExact = this.#isExact && unreadable === undefined;
    return { total: this.#total, groups, others, isExact, ...(unreadable && { unreadable }) };
  }

  #largest(count: number): [string, Group][] {
    return [...this.#groups].sort(([, a], [, b]) => b.count - a.count).slice(0, count);
  }
}
