/** Wraps the objects of a framework without loss. A spread would drop inherited members, and those that are not enumerable. */

/**
 * Returns `original` with other values for some members. All others are read from it and written to it, also symbols,
 * getters and fields that are not enumerable. Its methods run on it, because they may use private fields.
 */
export function withMembers<T extends object>(original: T, own: (key: string | symbol) => unknown): T {
  // The members of a frozen target could not be replaced.
  return new Proxy(Object.create(Object.getPrototypeOf(original)) as T, {
    get(_target, key) {
      const value = own(key) ?? Reflect.get(original, key);
      const isMethod = typeof value === 'function' && key !== 'constructor' && value === Reflect.get(original, key);
      return isMethod ? value.bind(original) : value;
    },
    set: (_target, key, value) => Reflect.set(original, key, value),
    has: (_target, key) => Reflect.has(original, key),
    ownKeys: () => Reflect.ownKeys(original),
    getOwnPropertyDescriptor(_target, key) {
      const found = Reflect.getOwnPropertyDescriptor(original, key);
      return found && { ...found, configurable: true };
    },
  });
}

/** Returns a copy of the same class, also with symbols and fields that are not enumerable. Its methods run on the copy. */
export const copyWith = <T extends object>(original: T, changes: object): T =>
  Object.create(Object.getPrototypeOf(original), {
    ...Object.getOwnPropertyDescriptors(original),
    ...Object.getOwnPropertyDescriptors(changes),
  });

/** Returns a plain object with the members of `changes`. Unlike a proxy, it may be spread. All others are left to `original`. */
export function boundCopy<T extends object>(original: T, changes: object): T {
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
