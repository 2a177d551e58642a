/**
 * Describes an own getter that many short-lived objects share. V8 allocates the getter of an object literal in the old
 * generation, so all that its closure reaches survives until a full collection.
 */
export const sharedGetter = <Self>(read: (self: Self) => unknown): PropertyDescriptor => ({
  enumerable: true,
  configurable: true,
  get(this: Self): unknown {
    return read(this);
  },
});
