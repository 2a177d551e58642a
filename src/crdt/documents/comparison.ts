/**
 * Finds the documents in which two holders differ, at a cost that grows with the difference. Pure.
 *
 * Intuition: each document has a *tag*, a hash of its name and its version. One side asks the other for the sum of its
 * tags in a range of names. It splits each range whose sums differ, until a range is small enough to list. The side
 * that answers keeps no state, and the answers of several stores can be joined.
 *
 * Invariant: the ranges that are open, and those that were found equal or listed, cover all names once.
 * Source: range-based set reconciliation (Meyer, SRDS 2023).
 */
import { hash } from 'node:crypto';
import * as v from 'valibot';
import { QuorateError } from '../../base/errors.ts';
import { nameSchema } from './names.ts';

export type Item = readonly [name: string, tag: number];
/** The names after the first, up to and including the second. `null` is the end. */
export type Range = readonly [after: string, through: string | null, isListed: boolean];
/** A sum, `null` if the range has too many to add up, or the first items of a listed range. */
export type Summary = number | null | { readonly items: readonly Item[]; readonly isCut: boolean };

const tagModulus = 2 ** 48;
const maxRanges = 64;
/** The items that one answer lists. */
const maxListed = 256;
/** A range is listed if the asking side has at most this many in it. A larger one is split into `parts`. */
const fewItems = 24;
const parts = 16;

const tag = v.pipe(v.number(), v.integer(), v.minValue(0), v.maxValue(tagModulus - 1));
const listing = v.object({
  items: v.pipe(v.array(v.tuple([nameSchema, tag])), v.maxLength(maxListed)),
  isCut: v.boolean(),
});

export const rangesSchema: v.GenericSchema<readonly Range[]> = v.pipe(
  v.array(v.tuple([nameSchema, v.nullable(nameSchema), v.boolean()])),
  v.maxLength(maxRanges),
);
export const summariesSchema: v.GenericSchema<readonly Summary[]> = v.pipe(
  v.array(v.union([tag, v.null(), listing])),
  v.maxLength(maxRanges),
);

export const tagOf = (name: string, version: string | number): number =>
  Number.parseInt(hash('sha256', `${version} ${name}`, 'hex').slice(0, 12), 16);

const sumOf = (items: readonly Item[]): number => items.reduce((sum, [, one]) => (sum + one) % tagModulus, 0);

export const byName = ([one]: Item, [other]: Item): number => Number(one > other) - Number(one < other);

/** Yields the items of a sorted list that come after a name. */
export function* itemsAfter(items: readonly Item[], after: string): Generator<Item, undefined> {
  let [low, high] = [0, items.length];
  while (low < high) {
    const middle = (low + high) >>> 1;
    if ((items[middle] as Item)[0] <= after) low = middle + 1;
    else high = middle;
  }
  for (let at = low; at < items.length; at++) yield items[at] as Item;
}

/** Answers the first range, and as many further ones as `mostRead` items allow. */
export function summarize(
  ranges: readonly Range[],
  read: (after: string) => Iterable<Item>,
  mostRead: number = Number.POSITIVE_INFINITY,
): Summary[] {
  const summaries: Summary[] = [];
  const left = { read: mostRead, listed: maxListed };
  for (const [after, through, isListed] of ranges) {
    const most = isListed ? left.listed : left.read;
    const items: Item[] = [];
    for (const item of read(after)) {
      if ((through !== null && item[0] > through) || items.push(item) > most) break;
    }
    const isCut = items.length > most;
    if (isCut && summaries.length > 0) break;
    if (isListed) summaries.push({ items: items.slice(0, most), isCut });
    else summaries.push(isCut ? null : sumOf(items));
    if (isCut) break;
    left[isListed ? 'listed' : 'read'] -= items.length;
  }
  return summaries;
}

/** Returns the answer of one store that has the documents of both. */
export function joinSummaries(some: readonly Summary[], others: readonly Summary[]): Summary[] {
  return some.slice(0, others.length).map((one, at) => {
    const other = others[at] as Summary;
    if (typeof one === 'number' && typeof other === 'number') return (one + other) % tagModulus;
    if (!isListing(one) || !isListing(other)) return null;
    const [end] = [one, other].flatMap(({ items, isCut }) => (isCut ? items.slice(-1) : [])).sort(byName);
    const items = [...one.items, ...other.items].filter(([name]) => end === undefined || name <= end[0]).sort(byName);
    return { items: items.slice(0, maxListed), isCut: end !== undefined || items.length > maxListed };
  });
}

const isListing = (summary: Summary): summary is Exclude<Summary, number | null> =>
  typeof summary === 'object' && summary !== null;

/** A range, with the asking side's items in it. */
interface Part {
  readonly range: Range;
  readonly own: readonly Item[];
}

function split({ range: [after, through], own }: Part, size: number): Part[] {
  return Array.from({ length: Math.ceil(own.length / size) }, (_, index) => {
    const [from, to] = [index * size, (index + 1) * size];
    const last = to < own.length ? (own[to - 1] as Item)[0] : through;
    return { range: [own[from - 1]?.[0] ?? after, last, false], own: own.slice(from, to) };
  });
}

const malformed = (): QuorateError =>
  new QuorateError(
    'WRONG_VERSION',
    'The other side sent a list of documents that is not in order. Check what runs there.',
  );

/** Yields the names that differ, as `ask` reveals them. `own` is sorted. No range has more than `mostSummed` of it. */
export async function* differences(
  own: readonly Item[],
  ask: (ranges: readonly Range[]) => Promise<readonly Summary[]>,
  mostSummed: number = own.length,
): AsyncGenerator<string, undefined> {
  const comparison = new Comparison(own, mostSummed);
  while (comparison.ranges.length > 0) yield* comparison.take(await ask(comparison.ranges));
}

class Comparison {
  readonly #open: Part[];

  constructor(own: readonly Item[], mostSummed: number) {
    const whole: Part = { range: ['', null, own.length === 0], own };
    this.#open = own.length === 0 ? [whole] : split(whole, mostSummed);
  }

  get ranges(): Range[] {
    return this.#open.slice(0, maxRanges).map(({ range }) => range);
  }

  /** Returns the names that the answer shows to differ, or to be missing on either side. */
  take(summaries: readonly Summary[]): string[] {
    if (summaries.length === 0 || summaries.length > this.#open.length) throw malformed();
    return this.#open.splice(0, summaries.length).flatMap((part, at) => {
      const summary = summaries[at] as Summary;
      if (isListing(summary) !== part.range[2]) throw malformed();
      if (isListing(summary)) return this.#takeListing(part, summary.items, summary.isCut);
      if (summary !== sumOf(part.own)) this.#narrow(part);
      return [];
    });
  }

  #narrow(part: Part): void {
    const { range, own } = part;
    if (own.length <= fewItems) this.#open.push({ range: [range[0], range[1], true], own });
    else this.#open.push(...split(part, Math.ceil(own.length / parts)));
  }

  #takeListing({ range: [after, through], own }: Part, items: readonly Item[], isCut: boolean): string[] {
    const last = items.at(-1)?.[0] ?? after;
    const isInOrder = items.every(([name], at) => name > (items[at - 1]?.[0] ?? after));
    if (!isInOrder || (through !== null && last > through) || (isCut && items.length === 0)) throw malformed();
    const [compared, rest] = isCut ? [own.filter(([name]) => name <= last), [...itemsAfter(own, last)]] : [own, []];
    if (isCut) this.#open.push({ range: [last, through, true], own: rest });
    const [ours, theirs] = [new Map(compared), new Map(items)];
    return [...new Set([...ours.keys(), ...theirs.keys()])].filter((name) => ours.get(name) !== theirs.get(name));
  }
}
