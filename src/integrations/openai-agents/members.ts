/** Wrappers that keep what they do not know of. */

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

/** The SDK keeps some settings under symbols, and some in fields that are not enumerable. */
export const copyWith = <T extends object>(original: T, changes: object): T =>
  Object.create(Object.getPrototypeOf(original), {
    ...Object.getOwnPropertyDescriptors(original),
    ...Object.getOwnPropertyDescriptors(changes),
  });
