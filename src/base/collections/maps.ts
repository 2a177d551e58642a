/** Inserts or moves an entry to the end of a map. Evicts the oldest entry if the map then has more than `most`. */
export function keepNewest<Key, T>(map: Map<Key, T>, key: Key, value: T, most: number): void {
  map.delete(key);
  map.set(key, value);
  if (map.size > most) map.delete(map.keys().next().value as Key);
}

/** Wraps a pure function so that it remembers up to `most` results. It forgets them all when it needs room. */
export function memoized<Key, T>(most: number, make: (key: Key) => T): (key: Key) => T {
  const results = new Map<Key, T>();
  return (key) =>
    results.getOrInsertComputed(key, () => {
      if (results.size >= most) results.clear();
      return make(key);
    });
}

/** Changes the count of a key, and returns the new count. The map keeps only counts above 0. */
export function addCount<Key>(counts: Map<Key, number>, key: Key, change: number): number {
  const count = (counts.get(key) ?? 0) + change;
  if (count > 0) counts.set(key, count);
  else counts.delete(key);
  return count;
}

/** A map of sets, in which a key lasts only as long as it has items. */
export class SetMap<Key, T> extends Map<Key, Set<T>> {
  add(key: Key, item: T): void {
    this.getOrInsertComputed(key, () => new Set<T>()).add(item);
  }

  /** Returns whether the key had the item. */
  remove(key: Key, item: T): boolean {
    const items = this.get(key);
    if (items?.delete(item) !== true) return false;
    if (items.size === 0) this.delete(key);
    return true;
  }
}
