/** A factory captures `state` once, while the object behind it changes with each commit and differs in a draft. */

/** Returns an object that has the fields of whatever `current` returns. */
export function viewOf(current: () => object, assertWritable: () => void): object {
  const writable = (): object => {
    assertWritable();
    return current();
  };
  // `console.log` looks past the traps of a proxy.
  const target = { [Symbol.for('nodejs.util.inspect.custom')]: current };
  return new Proxy(target, {
    get: (_, name) => Reflect.get(current(), name),
    has: (_, name) => Reflect.has(current(), name),
    ownKeys: () => Reflect.ownKeys(current()),
    getOwnPropertyDescriptor(_, name) {
      const found = Reflect.getOwnPropertyDescriptor(current(), name);
      return found && { ...found, configurable: true };
    },
    set: (_, name, value) => Reflect.set(writable(), name, value),
    defineProperty: (_, name, descriptor) => Reflect.defineProperty(writable(), name, descriptor),
    deleteProperty: (_, name) => Reflect.deleteProperty(writable(), name),
    preventExtensions: () => false,
  });
}
