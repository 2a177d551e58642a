/**
 * Limits the memory of objects with numeric keys, such as `{ 1023: null }`. V8 stores such fields like array elements,
 * and here allocates 1,500 slots: seven bytes from a peer would occupy twelve thousand. Once an object has had a very
 * large index, V8 stores its elements sparsely until they become dense.
 */
const lastArrayIndex = 2 ** 32 - 2;

export function isNumbered(name: string): boolean {
  const code = name.charCodeAt(0);
  return code >= 0x30 && code <= 0x39;
}

/** Switches an object that has no numeric keys yet to sparse storage for them. */
export function makeSparse(record: Record<string, unknown>): Record<string, unknown> {
  record[lastArrayIndex] = null;
  Reflect.deleteProperty(record, lastArrayIndex);
  return record;
}

/**
 * Creates an empty object in V8's dictionary mode. Ordinary objects share a hidden class with all objects that have the
 * same keys in the same order. With many distinct keys, that is two to three times slower and takes more memory than
 * the objects themselves.
 */
export function emptyDictionary<T>(): Record<string, T> {
  const record = { first: null, second: null };
  // Deleting a field other than the last one switches an object to dictionary mode.
  Reflect.deleteProperty(record, 'first');
  Reflect.deleteProperty(record, 'second');
  return record as unknown as Record<string, T>;
}

/** Copies the own fields of an object. */
export function copyFields(value: object): Record<string, unknown> {
  // Numeric keys are always enumerated first, so checking the first key is enough.
  for (const name in value) return isNumbered(name) ? copyNamed(value) : { ...value };
  return {};
}

/** Copies the own fields of an object, except those whose keys are symbols. */
export function copyNamed(value: object): Record<string, unknown> {
  const fields = Object.entries(value);
  const copy = isNumbered(fields[0]?.[0] ?? '') ? makeSparse({}) : {};
  for (const [name, field] of fields) {
    if (name === '__proto__') defineField(copy, name, field);
    else copy[name] = field;
  }
  return copy;
}

/** An assignment to `__proto__` would make the field's value the prototype of the record. */
export function defineField(record: object, name: string, value: unknown): void {
  Object.defineProperty(record, name, { value, enumerable: true, writable: true, configurable: true });
}
