/** Copies of the SDK's objects that lose nothing. A spread would drop inherited members, and those that are not enumerable. */

/** Returns an object with the members of `changes`, which leaves all others to `original`. */
export function withMembers<T extends object>(original: T, changes: object): T {
  const copy = {};
  for (
    let from: object | null = original;
    from !== null && from !== Object.prototype;
    from = Object.getPrototypeOf(from)
  ) {
    for (const key of Reflect.ownKeys(from)) {
      if (key === 'constructor' || Object.hasOwn(copy, key)) continue;
      const { get, value, enumerable = false } = Object.getOwnPropertyDescriptor(from, key) as PropertyDescriptor;
      // Getters and methods may use private fields. An own function may be a schema, whose fields `bind` would drop.
      const isMethod = from !== original && typeof value === 'function';
      const member = get
        ? { get: get.bind(original) }
        : { value: isMethod ? value.bind(original) : value, writable: true };
      Object.defineProperty(copy, key, { ...member, enumerable, configurable: true });
    }
  }
  return Object.defineProperties(copy, Object.getOwnPropertyDescriptors(changes)) as T;
}
