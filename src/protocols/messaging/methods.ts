/**
 * Determines which functions of a handler are callable. Names that begin with `_`, and those of `Object.prototype`, are
 * not.
 */
import { EventEmitter } from 'node:events';
import { durableCode } from '../../base/forwarding.ts';
import { isPlainObject } from '../../crdt/registry/record.ts';
import type { AgentHandler, MethodHandler } from './messaging.ts';

const isPublic = (name: string): boolean => name !== '' && !name.startsWith('_') && !(name in Object.prototype);

/** Built-in classes that a handler may extend, or be an instance of by mistake. Their methods are not callable. */
const builtIn: ReadonlySet<object> = new Set(
  [Object, Array, Map, Set, Promise, EventTarget, EventEmitter].map(({ prototype }) => prototype),
);
const noMethods: ReadonlySet<string> = new Set();
const methodsByClass = new WeakMap<object, ReadonlySet<string>>();

/**
 * Returns the public methods of a class and its base classes. Getters are excluded, because looking them up would run
 * them.
 */
function methodsOfClass(prototype: object | null): ReadonlySet<string> {
  if (prototype === null || builtIn.has(prototype)) return noMethods;
  const known = methodsByClass.get(prototype);
  if (known !== undefined) return known;
  const names = new Set(methodsOfClass(Object.getPrototypeOf(prototype)));
  for (const [name, { value }] of Object.entries(Object.getOwnPropertyDescriptors(prototype))) {
    if (typeof value === 'function' && isPublic(name)) names.add(name);
    else names.delete(name);
  }
  methodsByClass.set(prototype, names);
  return names;
}

type Code = (...given: unknown[]) => unknown;
export const durableCodeOf = (method: unknown): Code | undefined =>
  typeof method === 'function' ? (method as { [durableCode]?: Code })[durableCode] : undefined;

/** An instance of a class has its durable methods in fields. */
const isDurableField = (handler: object, name: string): boolean =>
  isPublic(name) && durableCodeOf(Object.getOwnPropertyDescriptor(handler, name)?.value) !== undefined;

export const hasDurableMethods = (handler: unknown): boolean =>
  typeof handler === 'object' && handler !== null && Object.keys(handler).some((name) => isDurableField(handler, name));

/** Returns the callable method names of a handler object. */
export function methodNames(handler: object): string[] {
  return isPlainObject(handler)
    ? Object.keys(handler).filter((name) => isPublic(name) && typeof handler[name] === 'function')
    : [
        ...methodsOfClass(Object.getPrototypeOf(handler)),
        ...Object.keys(handler).filter((name) => isDurableField(handler, name)),
      ];
}

/** Returns the function for a method. A function handler receives all methods, and finds the name in its context. */
export function findMethod(handler: AgentHandler, name: string): MethodHandler | undefined {
  if (typeof handler === 'function') return handler;
  // Checking the constructor first is faster, and this runs for every call.
  const isMethod =
    handler.constructor === Object || isPlainObject(handler)
      ? isPublic(name) && Object.hasOwn(handler, name)
      : methodsOfClass(Object.getPrototypeOf(handler)).has(name) || isDurableField(handler, name);
  const found = isMethod ? (handler as Record<string, unknown>)[name] : undefined;
  return typeof found === 'function' ? (found as MethodHandler) : undefined;
}
