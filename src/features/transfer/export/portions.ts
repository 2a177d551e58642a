/** What the readers of an export share. */

/** About this many encoded bytes are loaded at once. */
const portionBytes = 16 << 20;

/** Splits a page into portions whose values fit into memory together. */
export function* inPortions<Item>(items: readonly Item[], bytesOf: (item: Item) => number): Generator<Item[], void> {
  const portion: Item[] = [];
  let bytes = 0;
  for (const item of items) {
    portion.push(item);
    bytes += bytesOf(item);
    if (bytes < portionBytes) continue;
    yield portion.splice(0);
    bytes = 0;
  }
  if (portion.length > 0) yield portion;
}

/** Makes a line equal to what a reader of its JSON gets. */
export const withoutUndefined = <Line extends object>(line: Line): Line =>
  Object.fromEntries(Object.entries(line).filter(([, value]) => value !== undefined)) as Line;
