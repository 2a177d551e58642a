/**
 * The getters of an instance travel as the values that they have when it is sent. They arrive as properties that are not
 * enumerable, as getters are. So `JSON.stringify`, spreading and schemas see the same fields as in the original.
 *
 * A getter that throws, or whose value cannot be sent, does not fail the whole value, because most are never read. It
 * throws that error when the receiver reads it.
 */
import { ignorePromise } from '../catching.ts';
import { describeThrown, reviveThrown, type Thrown } from '../thrown.ts';
import type { Value } from '../value.ts';
import { type Fields, gettersField } from './extensions.ts';
import { Unsupported } from './unsupported.ts';

/** The prototype of what has arrived with getters, so that they are sent on. Libraries take it for a plain object. */
const arrived: object = Object.create(Object.prototype, {
  constructor: { value: Object, writable: true, configurable: true },
});

/** Precedes the name of a getter that has failed. */
const failed = '!';
const maxFailureBytes = 2_048;

/** As with methods, a name that begins with `_` is private. */
const travels = (name: string): boolean => /^[^\d_!]/.test(name) && !(name in Object.prototype);

const namesByPrototype = new WeakMap<object, readonly string[]>();

function namesIn(prototype: object | null): readonly string[] {
  const parent: object | null = prototype && Object.getPrototypeOf(prototype);
  // The root is `Object.prototype`, perhaps of another realm.
  if (prototype === null || parent === null) return [];
  return namesByPrototype.getOrInsertComputed(prototype, () => {
    const own = Object.entries(Object.getOwnPropertyDescriptors(prototype));
    return [
      ...own.flatMap(([name, { get }]) => (get !== undefined && travels(name) ? [name] : [])),
      ...namesIn(parent).filter((name) => !Object.hasOwn(prototype, name)),
    ];
  });
}

/** Returns the names of the getters that travel with an instance. */
export function getterNames(instance: object): readonly string[] {
  const prototype: object | null = Object.getPrototypeOf(instance);
  const names = prototype === arrived ? Object.getOwnPropertyNames(instance) : namesIn(prototype);
  return names.filter((name) => !Object.prototype.propertyIsEnumerable.call(instance, name));
}

/** True while the value of a getter is copied. */
let isInGetter = false;

/** Returns the content of `gettersField`. `copy` throws `Unsupported`. */
export function readGetters(instance: object, names: readonly string[], copy: (value: unknown) => unknown): Fields {
  const getters: Record<string, unknown> = {};
  const isOutermost = !isInGetter;
  for (const name of names) {
    try {
      const value = (instance as Record<string, unknown>)[name];
      if (value instanceof Promise) ignorePromise(value); // It is refused, and nobody else can await it.
      isInGetter = true;
      getters[name] = copy(value);
    } catch (error) {
      const refusal = error instanceof Unsupported ? error.in(name) : undefined;
      // Getters can lead back, or make objects without end. Trying every way down would take exponential time.
      if (refusal?.isTooDeep === true && !isOutermost) throw refusal;
      getters[failed + name] = describeThrown(refusal?.toError() ?? error, maxFailureBytes);
    } finally {
      isInGetter = !isOutermost;
    }
  }
  return getters as Fields;
}

/** Turns `gettersField`, which anybody may have written, into properties of its record. */
export function withGetters(record: Fields): Value {
  const getters = record[gettersField];
  if (typeof getters !== 'object' || getters === null || Object.getPrototypeOf(getters) !== Object.prototype)
    return record;
  Reflect.deleteProperty(record, gettersField);
  for (const [key, value] of Object.entries(getters)) {
    const name = key.startsWith(failed) ? key.slice(failed.length) : key;
    if (!travels(name) || Object.hasOwn(record, name)) continue;
    Object.defineProperty(
      record,
      name,
      name === key ? { value, writable: true, configurable: true } : failing(name, value),
    );
  }
  return Object.setPrototypeOf(record, arrived);
}

const failing = (name: string, thrown: Thrown): PropertyDescriptor => ({
  configurable: true,
  get() {
    throw reviveThrown(thrown);
  },
  set(this: object, value: unknown) {
    Object.defineProperty(this, name, { value, writable: true, enumerable: true });
  },
});
