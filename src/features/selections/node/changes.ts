/**
 * The term `change`. The operations log has an entry for each item of a bulk change, and an index of who has made it.
 * So the items are found among the entries of the change's operator, and nothing further is stored.
 */

import type { LoggedOperation } from '../../../base/access/attribution.ts';
import { keepNewest } from '../../../base/collections/maps.ts';
import type { Condition, Sort } from '../../../base/selection/conditions.ts';
import { invalidCriteria } from '../../../base/selection/criteria.ts';
import type { Needs } from '../../../node/service-parts.ts';
import { type Home, widestOf } from '../../../work/homes/homes.ts';
import { askEach } from '../../../work/homes/listing.ts';
import { maxTargetLength, pageSchema } from '../../../work/operations-log/commands.ts';
import type { ScanOptions } from '../api/selection.ts';
import { groupsOf } from './scanners/across-homes.ts';

/** Stands for the operator in the entries of items, if a change names none. */
export const noOperator = 'a program';

/** The log keeps the entries of items this long. */
const itemsKeptMs = 7 * 86_400_000;
/** The pages of a scan share what was read of a change, for this long. */
const cachedMs = 60_000;
const maxCached = 4;
/** The dates of an item and of its entry may differ by a correction of the clock. */
const slackMs = 1_000;

/** The date at which a change has touched each of its items, by id. */
export type Touched = ReadonlyMap<string, number>;

/** Checks the terms whose items are found elsewhere than in their home. */
export interface IdTest {
  /** Set if only these items can pass. */
  readonly only: Touched | undefined;
  /** `beganAt` tells an item from an earlier one with its id. */
  passes(id: string, beganAt?: number): boolean;
}

interface Asking extends ScanOptions {
  readonly sort: Sort;
  /** A site knows only the changes that have found something there. */
  readonly isForHub: boolean;
  /** Set at the start of a scan. */
  readonly isFresh: boolean;
}

export class Changes {
  readonly #parts: Needs<'homes' | 'operationsLog'>;
  readonly #cached = new Map<string, readonly [Touched, until: number]>();

  constructor(parts: Needs<'homes' | 'operationsLog'>) {
    this.#parts = parts;
  }

  /** Resolves with undefined if no condition names a change. Rejects with `INVALID_CRITERIA` for an unknown one. */
  async testOf(conditions: readonly Condition[], asking: Asking): Promise<IdTest | undefined> {
    const tests: (readonly [Touched, isWanted: boolean])[] = [];
    for (const [[field], ids, op] of conditions)
      if (field === 'change') tests.push([await this.#touchedBy(ids as string[], asking), op === 'in']);
    if (tests.length === 0) return undefined;
    return {
      only: tests.find(([, isWanted]) => isWanted)?.[0],
      passes(id, beganAt = 0) {
        const target = id.slice(0, maxTargetLength).toWellFormed();
        return tests.every(
          ([touched, isWanted]) => (touched.get(target) ?? -Infinity) + slackMs >= beganAt === isWanted,
        );
      },
    };
  }

  async #touchedBy(ids: readonly string[], asking: Asking): Promise<Touched> {
    const { homes } = this.#parts;
    const { clock } = widestOf(homes).store;
    const key = JSON.stringify([asking.sort, ids]);
    const [known, until = 0] = this.#cached.get(key) ?? [];
    if (known !== undefined && !asking.isFresh && clock.now() < until) return known;
    const touched = new Map<string, number>();
    const absent = new Set<string>();
    const options = { ...asking, onAbsent: asking.onAbsent && ((home: string) => void absent.add(home)) };
    for (const id of ids) {
      const entry = await this.#entryOf(id, options);
      if (entry !== undefined)
        await askEach(groupsOf(homes), (home) => readItems(home, id, entry, touched, asking), options.onAbsent);
      else if (!asking.isForHub && absent.size === 0)
        throw invalidCriteria([`there is no bulk change '${id}' of the last 7 days; 'quorate log' lists them`]);
    }
    for (const home of absent) asking.onAbsent?.(home);
    if (absent.size === 0) keepNewest(this.#cached, key, [touched, clock.now() + cachedMs], maxCached);
    return touched;
  }

  async #entryOf(id: string, { sort, signal, timeoutMs, onAbsent }: Asking): Promise<LoggedOperation | undefined> {
    const { homes, operationsLog } = this.#parts;
    for await (const entry of operationsLog.list({ about: id, signal, timeoutMs, onAbsent })) {
      if (!isEntryOf(id, entry)) continue;
      const [changed] = entry.verb.split(' ');
      if (changed !== sort)
        throw invalidCriteria([`the change '${id}' was '${entry.verb}'; select its items with 'quorate ${changed}'`]);
      return widestOf(homes).store.clock.wallNow() - entry.at < itemsKeptMs ? entry : undefined;
    }
    return undefined;
  }
}

const isEntryOf = (id: string, { target, partOf }: LoggedOperation): boolean =>
  partOf === undefined && target.endsWith(` as ${id}`);

async function readItems(
  { store }: Home,
  id: string,
  { by = noOperator }: LoggedOperation,
  into: Map<string, number>,
  { signal, timeoutMs }: ScanOptions,
): Promise<void> {
  const query = { kind: 'operations.list', about: by };
  for await (const { entries } of store.client.pages(query, pageSchema, ({ next }) => next, { signal, timeoutMs })) {
    for (const entry of entries) {
      if (entry.partOf === id) into.set(entry.target, entry.at);
      // The entries come newest first, and that of the change precedes its items.
      else if (isEntryOf(id, entry)) return;
    }
  }
}
