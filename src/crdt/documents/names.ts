/** Sets of names, as `keep` and the grant of a link describe them. */
import * as v from 'valibot';

/** No name of a document is longer, in UTF-16 code units. */
export const nameSchema = v.pipe(v.string(), v.maxLength(256));

/** The names with a prefix, or exactly `start`. */
export interface Names {
  readonly start: string;
  readonly isExact: boolean;
}

export const namesSchema: v.GenericSchema<Names> = v.object({ start: nameSchema, isExact: v.boolean() });

export const below = (prefix: string): Names => ({ start: prefix, isExact: false });

export const covers = ({ start, isExact }: Names, name: string): boolean =>
  isExact ? name === start : name.startsWith(start);

export const isWithin = (inner: Names, outer: Names): boolean =>
  covers(outer, inner.start) && (inner.isExact || !outer.isExact);

/** Leaves out each set that lies within another. The remaining ones do not overlap. */
export const outermost = (all: readonly Names[]): Names[] =>
  all.filter((one, at) => !all.some((other, its) => isWithin(one, other) && (its < at || !isWithin(other, one))));

/** Returns the names that both lists cover. */
export function intersection(some: readonly Names[], others: readonly Names[]): Names[] {
  const within = (inner: readonly Names[], outer: readonly Names[]): Names[] =>
    inner.filter((one) => outer.some((other) => isWithin(one, other)));
  return outermost([...within(some, others), ...within(others, some)]);
}
