/** Makes values immutable before they are handed to the application. Byte arrays and dates cannot be protected. */

const refuse = (): never => {
  throw new TypeError('This Map is read-only. Copy it with new Map(map) to change it.');
};
const closed = { set: { value: refuse }, delete: { value: refuse }, clear: { value: refuse } };

/** Makes a Map read-only. `Object.freeze` does not protect its entries, so its own methods are made to throw. */
export function freezeMap<T extends ReadonlyMap<unknown, unknown>>(map: T): T {
  return Object.hasOwn(map, 'set') ? map : Object.defineProperties(map, closed);
}

/** Freezes the value recursively. */
export function freezeAll<T>(value: T): T {
  if (typeof value !== 'object' || value === null || ArrayBuffer.isView(value) || value instanceof Date) return value;
  if (value instanceof Map) {
    for (const [key, entry] of value) {
      freezeAll(key);
      freezeAll(entry);
    }
    return freezeMap(value);
  }
  for (const part of Object.values(value)) freezeAll(part);
  return Object.freeze(value);
}
