/** Inserts or moves an entry to the end of a map. Evicts the oldest entry if the map then has more than `most`. */
export function keepNewest<Key, T>(map: Map<Key, T>, key: Key, value: T, most: number): void {
  map.delete(key);
  map.set(key, value);
  if (map.size > most) map.delete(map.keys().next().value as Key);
}
