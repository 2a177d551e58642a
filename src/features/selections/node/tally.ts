/** Counts items by the values of some fields, in bounded memory. Pure. */

import { encodeValue } from '../../../base/encoding/codec.ts';
import { invalidCriteria, type Path, readPath } from '../../../base/selection/criteria.ts';
import type { Value } from '../../../base/value.ts';
import type { SelectionCount, SelectionGroup } from '../api/selection.ts';

/**
 * Groups that one count holds. Beyond that, it folds the smaller half into `others`, and is no longer exact.
 * @limit Workflows
 */
const maxGroups = 20_000;
export const maxValuesBytes = 1_024;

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

  constructor(paths: readonly Path[], capacity = maxGroups) {
    this.#paths = paths;
    this.#capacity = capacity;
  }

  add(item: Counted): void {
    this.#total += 1;
    if (this.#paths.length === 0) return;
    const values = this.#paths.map((path) => readPath(item, path) ?? null);
    this.#addGroup(values, { count: 1, example: item.id, latestAt: item.changedAt });
  }

  /** Adds a count of other items by the same fields. */
  merge({ total, groups, isExact }: SelectionCount): void {
    this.#total += total;
    this.#isExact &&= isExact;
    for (const group of groups) {
      const values = this.#paths.map((path) => group.values[path.join('.')] ?? null);
      this.#addGroup(values, group);
    }
  }

  #addGroup(values: readonly Value[], { count, example, latestAt }: Omit<Group, 'values'>): void {
    const key = keyOf(values, example);
    const group = this.#groups.get(key);
    if (group !== undefined) {
      group.count += count;
      if ((latestAt ?? 0) > (group.latestAt ?? 0)) Object.assign(group, { example, latestAt });
      return;
    }
    // Refusing new groups instead would hide a large one that the scan meets late.
    if (this.#groups.size === this.#capacity) {
      this.#groups = new Map(this.#largest(this.#capacity / 2));
      this.#isExact = false;
    }
    const named = Object.fromEntries(this.#paths.map((path, at) => [path.join('.'), values[at]]));
    this.#groups.set(key, { values: named, count, example, latestAt });
  }

  result(limit: number): SelectionCount {
    const groups = this.#largest(limit).map(([, group]) => group);
    const others = this.#paths.length === 0 ? 0 : groups.reduce((left, { count }) => left - count, this.#total);
    return { total: this.#total, groups, others, isExact: this.#isExact };
  }

  #largest(count: number): [string, Group][] {
    return [...this.#groups].sort(([, a], [, b]) => b.count - a.count).slice(0, count);
  }
}

function keyOf(values: readonly Value[], id: string): string {
  const bytes = encodeValue(values);
  if (bytes.length <= maxValuesBytes) return Buffer.from(bytes).toString('latin1');
  throw invalidCriteria([`the values of '${id}' take over ${maxValuesBytes} bytes; count by smaller fields`]);
}
