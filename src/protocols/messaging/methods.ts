/**
 * Determines which functions of a handler are callable. Names that begin with `_`, and those of `Object.prototype`, are
 * not.
 */
import { EventEmitter } from 'node:events';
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

/** The handler of a durable agent. It only names the actions, because their calls are stored, and executed as runs. */
export class DurableHandler implements AsyncDisposable {
  readonly queries: Readonly<Record<string, MethodHandler>>;
  readonly actions: readonly string[];
  readonly #dispose: (() => unknown) | undefined;

  constructor(queries: DurableHandler['queries'], actions: readonly string[], dispose: (() => unknown) | undefined) {
    this.queries = queries;
    this.actions = actions;
    this.#dispose = dispose;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#dispose?.();
  }
}

export const hasAction = (handler: AgentHandler | undefined, name: string): boolean =>
  handler instanceof DurableHandler && handler.actions.includes(name);

/** Returns the callable method names of a handler object. */
export function methodNames(handler: object): string[] {
  if (handler instanceof DurableHandler) return [...handler.actions, ...Object.keys(handler.queries)];
  return isPlainObject(handler)
    ? Object.keys(handler).filter((name) => isPublic(name) && typeof handler[name] === 'function')
    : [...methodsOfClass(Object.getPrototypeOf(handler))];
}

/** Returns the function for a method. A function handler receives all methods, and finds the name in its context. */
export function findMethod(handler: AgentHandler, name: string): MethodHandler | undefined {
  if (typeof handler === 'function') return handler;
  if (handler instanceof DurableHandler) return findMethod(handler.queries, name);
  // Checking the constructor first is faster, and this runs for every call.
  const isMethod =
    handler.constructor === Object || isPlainObject(handler)
      ? isPublic(name) && Object.hasOwn(handler, name)
      : methodsOfClass(Object.getPrototypeOf(handler)).has(name);
  const found = isMethod ? (handler as Record<string, unknown>)[name] : undefined;
  return typeof found === 'function' ? (found as MethodHandler) : undefined;
}
