/** The `state` in the context of an agent whose kind has an initial one. */

import { QuorateError } from '../../../base/errors.ts';
import type { AgentId } from '../../../base/value.ts';
import { isPlainObject } from '../../../crdt/registry/record.ts';

/** Returns the state. Throws `UNSUPPORTED_VALUE` unless it is a plain object. */
export function checkedState(agent: AgentId, state: unknown): object {
  if (isPlainObject(state)) return state;
  const text = `The state of agent '${agent}' must be a plain object, like the initial state of its kind. Save one, or convert a stored one with stateVersion and migrate.`;
  throw new QuorateError('UNSUPPORTED_VALUE', text, { agent });
}

/**
 * Returns an object that has the fields of whatever `current` returns, which is told the field that is being read. Code
 * may keep `state`, while the object behind it changes with each save and differs in a draft.
 */
export function viewOf(current: (read?: string | symbol) => object, assertWritable?: () => void): object {
  const writable = (): object => {
    assertWritable?.();
    return current();
  };
  // `console.log` looks past the traps of a proxy.
  const target = { [Symbol.for('nodejs.util.inspect.custom')]: () => current() };
  return new Proxy(target, {
    get: (_, name) => Reflect.get(current(name), name),
    has: (_, name) => Reflect.has(current(), name),
    ownKeys: () => Reflect.ownKeys(current()),
    getOwnPropertyDescriptor(_, name) {
      const found = Reflect.getOwnPropertyDescriptor(current(name), name);
      return found && { ...found, configurable: true };
    },
    set: (_, name, value) => Reflect.set(writable(), name, value),
    defineProperty: (_, name, descriptor) => Reflect.defineProperty(writable(), name, descriptor),
    deleteProperty: (_, name) => Reflect.deleteProperty(writable(), name),
    preventExtensions: () => false,
  });
}
