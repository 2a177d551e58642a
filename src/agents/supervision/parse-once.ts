import type { Value } from '../../base/value.ts';

/** Memoizes `read`. Entries are immutable, so each is parsed once. */
export function parseOnce<T>(
  read: (value: Value) => T | undefined,
  onMalformed: () => void,
): (value: Value) => T | undefined {
  const known = new WeakMap<object, { readonly value: T | undefined }>();
  return (value) => {
    if (typeof value !== 'object' || value === null) return undefined;
    let entry = known.get(value);
    if (entry === undefined) {
      entry = { value: read(value) };
      if (entry.value === undefined) onMalformed();
      known.set(value, entry);
    }
    return entry.value;
  };
}
