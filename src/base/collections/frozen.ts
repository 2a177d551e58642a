/** Makes values immutable before they are handed to the application. Byte arrays cannot be protected. */

const refuse = (): never => {
  throw new TypeError('This Map is read-only. Copy it with new Map(map) to change it.');
};
const closed = { set: { value: refuse }, delete: { value: refuse }, clear: { value: refuse } };

const refuseDate = (): never => {
  throw new TypeError('This Date is read-only. Copy it with new Date(date) to change it.');
};
const closedDate = Object.fromEntries(
  Object.getOwnPropertyNames(Date.prototype).flatMap((name) =>
    name.startsWith('set') ? [[name, { value: refuseDate }]] : [],
  ),
);

/** Makes a Map read-only. `Object.freeze` does not protect its entries, so its own methods are made to throw. */
export function freezeMap<T extends ReadonlyMap<unknown, unknown>>(map: T): T {
  return Object.hasOwn(map, 'set') ? map : Object.defineProperties(map, closed);
}

export const isFrozenDate = (date: Date): boolean => Object.hasOwn(date, 'setTime');

/** Freezes the value recursively. Its dates stay open, unless `withDates` is set. */
export function freezeAll<T>(value: T, withDates = false): T {
  if (withDates && value instanceof Date && !isFrozenDate(value)) Object.defineProperties(value, closedDate);
  if (typeof value !== 'object' || value === null || ArrayBuffer.isView(value) || value instanceof Date) return value;
  if (value instanceof Map) {
    for (const [key, entry] of value) {
      freezeAll(key, withDates);
      freezeAll(entry, withDates);
    }
    return freezeMap(value);
  }
  for (const part of Object.values(value)) freezeAll(part, withDates);
  return Object.freeze(value);
}

/** Whether the error comes from changing a frozen value. Only its message tells that. */
export const isChangeOfFrozen = (error: unknown): error is TypeError =>
  error instanceof TypeError && /read.only|not extensible|^Cannot delete property/.test(error.message);

/** Returns the objects, lists and Maps that `freezeAll` would freeze now, so that they alone can be frozen later. */
export function partsOf(value: unknown, parts: object[] = []): object[] {
  if (typeof value !== 'object' || value === null || ArrayBuffer.isView(value) || value instanceof Date) return parts;
  parts.push(value);
  for (const part of value instanceof Map ? value.values() : Object.values(value)) partsOf(part, parts);
  return parts;
}

export const freezeOne = (part: object): object => (part instanceof Map ? freezeMap(part) : Object.freeze(part));
