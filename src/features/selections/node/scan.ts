/** Makes pages, counts and an iterator out of a *scan*: a walk over the matches that can go on from any cursor. */

import * as v from 'valibot';
import { checkCall, functionOf, wholeFrom } from '../../../base/checks/arguments.ts';
import { encodeValue } from '../../../base/encoding/codec.ts';
import {
  type Condition,
  fieldProblem,
  maxSelected,
  refuseSites,
  type Vocabulary,
  whereOf,
} from '../../../base/selection/conditions.ts';
import { invalidCriteria, type Path, readPath } from '../../../base/selection/criteria.ts';
import { onlyForTerms } from '../../../base/selection/vocabularies.ts';
import { orderingOptions } from '../../../protocols/store/store.ts';
import { acrossHomes } from '../../../work/homes/listing.ts';
import type {
  ScanOptions,
  SelectedItem,
  Selection,
  SelectionPage,
  SelectionPageOptions,
  UnreadableItems,
} from '../api/selection.ts';
import { Pace } from './pace.ts';
import { type LoadSites, mayNameSites, type SelectionReader } from './sites.ts';
import { type Counted, Tally } from './tally.ts';
import { bothUnreadable, unreadableError } from './unreadable.ts';

/** A match. A step without `item` marks the end of one read, or names an unreadable item. */
export interface ScanStep<Item> {
  readonly item?: Item | undefined;
  readonly unreadable?: UnreadableItems | undefined;
  /** The size of the application's values in the item. */
  readonly bytes?: number | undefined;
  /** Returns the cursor behind this step. Call it before taking the next one. */
  cursor(): string;
}

/** Options whose cursor is set. */
export type Resumed<Options> = Options & { readonly after: string };

/** Reads one sort of item. `scanners/` has a file for each sort. */
export interface Scanner<Item, PageOptions> {
  readonly vocabulary: Vocabulary;
  readonly conditions: readonly Condition[];
  /** The options of `page` that only this kind of selection has. */
  readonly pageOptions: v.ObjectEntries;
  start(options: ScanOptions): Promise<string>;
  /** `limit` is how many items the caller expects to take. */
  items(options: Resumed<PageOptions & { readonly limit: number }>, pace: Pace): AsyncIterable<ScanStep<Item>>;
  /** Like `items`, but these need only have the fields in `paths`. */
  counted(paths: readonly Path[], options: Resumed<ScanOptions>, pace: Pace): AsyncIterable<ScanStep<Counted>>;
}

const usualLimit = 100;
/** A page ends early after this many reads, so that a request takes seconds at most. */
const maxPageReads = 200;
/** A page also ends once its values have this size. */
export const maxPageBytes = 4 * 1024 * 1024;
/** A count makes this many reads without a rest, because a short one delays nobody. */
const unpacedReads = 64;

const startArguments = v.object({ ...acrossHomes, ...orderingOptions });
const scanOptions = {
  ...startArguments.entries,
  after: v.optional(v.string('must be the next of a page')),
  limit: v.optional(wholeFrom(1, maxSelected), usualLimit),
};
const fieldList = v.array(v.string('must be a field'), 'must be a list of fields');
const countArguments = v.object({
  ...scanOptions,
  by: v.optional(fieldList, []),
  onProgress: v.optional(functionOf<(total: number) => void>()),
});

export function selectionOf<Item, PageOptions extends SelectionPageOptions>(
  scanner: Scanner<Item, PageOptions>,
  loadSites?: LoadSites,
): Selection<Item, PageOptions> {
  const { vocabulary, conditions } = scanner;
  const pageArguments = v.object({ ...scanOptions, fields: v.optional(fieldList), ...scanner.pageOptions });
  const resumed = async <Options extends ScanOptions>(given: Options): Promise<Resumed<Options>> => {
    refuseSites(conditions);
    const options = { ...given, onAbsent: given.onAbsent && onceForEach(given.onAbsent) };
    return { ...options, after: options.after ?? (await scanner.start(options)) };
  };
  const scanItems = async (options: SelectionPageOptions, limit: number) =>
    scanner.items(await resumed({ ...(options as PageOptions), limit }), new Pace(options.signal));
  const own: SelectionReader<Item> = {
    start: async (options) => (await resumed(options)).after,
    // One more than the limit tells whether there is a next page.
    page: async ({ limit, ...options }) => pageOf(await scanItems(options, limit + 1), limit),
    async count({ by, limit, onProgress, ...options }) {
      const paths = by.map((field) => pathOf(field, vocabulary));
      const tally = new Tally(paths);
      const steps = scanner.counted(paths, await resumed(options), new Pace(options.signal, unpacedReads));
      for await (const { item, unreadable } of steps) {
        if (item !== undefined) tally.add(item);
        else if (unreadable !== undefined) tally.leaveOut(unreadable);
        else onProgress?.(tally.total);
      }
      return tally.result(limit);
    },
  };
  const readerFor = async ({ signal, timeoutMs }: ScanOptions): Promise<SelectionReader<Item>> => {
    const sites = mayNameSites(conditions, vocabulary) ? await loadSites?.({ signal, timeoutMs }) : undefined;
    return sites ? ((await sites.readerOf(vocabulary, conditions, { signal, timeoutMs })) as typeof own) : own;
  };
  return {
    where: whereOf(conditions),
    async start(given) {
      const options = checkCall('start', startArguments, given);
      return (await readerFor(options)).start(options);
    },
    async page(given?: SelectionPageOptions) {
      const options = checkCall('page', pageArguments, given);
      return (await readerFor(options)).page(options);
    },
    async count(given) {
      const options = checkCall('count', countArguments, given);
      let isWhole = true;
      const onAbsent: ScanOptions['onAbsent'] = (...absence) => {
        isWhole = false;
        given?.onAbsent?.(...absence);
      };
      const watched = { ...options, onAbsent: options.onAbsent && onAbsent };
      const counted = await (await readerFor(options)).count(watched);
      return { ...counted, isExact: counted.isExact && isWhole };
    },
    async *[Symbol.asyncIterator]() {
      const reader = await readerFor({});
      let leftOut: UnreadableItems | undefined;
      for await (const { item, unreadable } of reader === own ? await scanItems({}, usualLimit) : stepsOf(reader)) {
        if (item !== undefined) yield item;
        leftOut = bothUnreadable(leftOut, unreadable);
      }
      if (leftOut !== undefined) throw unreadableError(leftOut);
    },
  };
}

async function* stepsOf<Item>(reader: SelectionReader<Item>): AsyncGenerator<Omit<ScanStep<Item>, 'cursor'>, void> {
  let after: string | undefined;
  do {
    const { items, next, unreadable } = await reader.page({ after, limit: usualLimit });
    for (const item of items) yield { item };
    yield { unreadable };
    after = next;
  } while (after !== undefined);
}

async function pageOf<Item>(steps: AsyncIterable<ScanStep<Item>>, limit: number): Promise<SelectionPage<Item>> {
  const items: Item[] = [];
  let next: string | undefined;
  let leftOut: UnreadableItems | undefined;
  let [reads, room] = [0, maxPageBytes];
  const pageUpTo = (end?: string): SelectionPage<Item> => ({
    items,
    next: end,
    ...(leftOut && { unreadable: leftOut }),
  });
  for await (const { item, unreadable, bytes = 0, cursor } of steps) {
    const isFull = items.length === limit || room <= 0;
    if (reads === maxPageReads || (item !== undefined && isFull)) return pageUpTo(next);
    leftOut = bothUnreadable(leftOut, unreadable);
    if (item === undefined) reads += 1;
    else items.push(item);
    room -= bytes;
    next = cursor();
  }
  return pageUpTo();
}

/** Returns the step of an item, with the `fields` that a page has asked for. `whole` has their values. */
export function withValues<Item extends Pick<SelectedItem, 'fields'>>(
  item: Item,
  whole: object,
  paths: readonly Path[] | undefined,
): Pick<ScanStep<Item>, 'item' | 'bytes'> {
  if (paths === undefined) return { item };
  const fields = Object.fromEntries(paths.map((path) => [path.join('.'), readPath(whole, path)]));
  return { item: { ...item, fields }, bytes: encodeValue(fields).length };
}

/** Throws `INVALID_CRITERIA` unless items have this field. */
export function pathOf(field: string, vocabulary: Vocabulary): Path {
  const path = field.split('.');
  if (path[0] === 'site') throw invalidCriteria([`${field} is only for terms; the name of a site is in home`]);
  const problem = onlyForTerms.includes(field) ? 'is only for terms' : fieldProblem(vocabulary, path);
  if (problem !== undefined) throw invalidCriteria([`${field} ${problem}`]);
  return path;
}

function onceForEach(tell: (home: string) => void): (home: string) => void {
  const told = new Set<string>();
  return (home) => {
    if (!told.has(home)) tell(home);
    told.add(home);
  };
}
