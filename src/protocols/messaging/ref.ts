/** The types of `ref`, and the small proxy behind it. */

import type { Arrived } from '../../base/arrived.ts';
import { defensiveCopy } from '../../base/encoding/payload-copy.ts';
import { hasExtraArgument } from '../../base/extra-argument.ts';
import type { AgentId } from '../../base/value.ts';
import type { Criteria } from '../../crdt/registry/criteria.ts';
import type { CallOptions, CastOptions, StreamOptions } from './call-options.ts';

type RefOptions<Options> = Omit<Options, 'method'>;

/** The arguments of a proxied method. The message is optional if the method can do without one. */
type Sent<Message, Options> = undefined extends Message
  ? [message?: Message, options?: RefOptions<Options>]
  : [message: Message, options?: RefOptions<Options>];

interface CallMethod<Message, Reply> {
  (...sent: Sent<Message, CallOptions>): Promise<Reply>;
  /** Sends without waiting for the reply. */
  cast(...sent: Sent<Message, CastOptions>): Promise<void>;
}

/**
 * A proxied method. It returns a promise of the reply, or a stream of items. A method that always throws counts as a
 * plain call.
 */
type RefMethod<Message, Result> = [Awaited<Result>] extends [never]
  ? CallMethod<Message, never>
  : Awaited<Result> extends AsyncIterable<infer Item>
    ? { stream(...sent: Sent<Message, StreamOptions>): AsyncIterable<Arrived<Item>> }
    : CallMethod<Message, Arrived<Awaited<Result>>>;

/**
 * A typed proxy with the methods of an agent's handler. Call a method directly to get its reply, or use `.cast(…)` to
 * send without waiting. If a method returns an async iterable, read it with `.stream(…)`.
 *
 * @example
 * const counter = {
 *   count: (text: string) => text.length,
 *   async *words(text: string) { yield* text.split(' ') },
 * }
 * const ref = mesh.ref<typeof counter>('counter')
 * const length = await ref.count('to be')                       // number
 * for await (const word of ref.words.stream('to be')) print(word) // string
 */
export type AgentRef<Api> = {
  readonly [Name in keyof Api as Callable<Name, Api[Name]>]: Api[Name] extends (
    message: infer Message,
    context: never,
  ) => infer Result
    ? RefMethod<Message, Result>
    : never;
};

/** Evaluates to `Name` if it is a callable method, and otherwise to `never`. */
type Callable<Name, Value> = Name extends `_${string}`
  ? never
  : Value extends (message: never, context: never) => unknown
    ? Name
    : never;

/** Looks for mistakes in a message of the application, and may throw. `hasExtra` says that an argument is dropped. */
export type SendCheck = (target: unknown, options: CallOptions | undefined, hasExtra?: boolean) => void;

/** The part of messaging that a proxy uses. */
export interface RefTarget {
  readonly checkSend?: SendCheck | undefined;
  call<Reply>(target: AgentId | Criteria, message: unknown, options?: CallOptions): Promise<Reply>;
  cast(target: AgentId | Criteria, message: unknown, options?: CastOptions): Promise<void>;
  stream<Item>(target: AgentId | Criteria, message: unknown, options?: StreamOptions): AsyncIterable<Item>;
  /** Returns further members for a proxied method. */
  membersOf?(method: string): object;
}

/** NestJS calls each of these methods on any provider that has it. */
const lifecycleHooks = new Set([
  'onModuleInit',
  'onApplicationBootstrap',
  'onModuleDestroy',
  'beforeApplicationShutdown',
  'onApplicationShutdown',
]);

/** Reports whether the definition of an agent has a method. */
export type HasMethod = (name: string) => boolean;

/** Any name is a method, since the host may run newer code. Only a lifecycle hook that `hasMethod` denies is absent. */
export function createRef<Api>(messaging: RefTarget, given: AgentId | Criteria, hasMethod?: HasMethod): AgentRef<Api> {
  const target = defensiveCopy(given);
  const methods = new Map<string, unknown>();
  return new Proxy(Object.freeze({}), {
    get(_target, name) {
      // `await` reads `then`, `JSON.stringify` reads `toJSON`, and `String` reads methods of `Object.prototype`.
      if (typeof name !== 'string' || name === 'then' || name === 'toJSON') return undefined;
      if (name in Object.prototype) return Reflect.get(Object.prototype, name);
      if (lifecycleHooks.has(name) && hasMethod?.(name) === false) return undefined;
      return methods.getOrInsertComputed(name, () => refMethod(messaging, target, name));
    },
  }) as AgentRef<Api>;
}

function refMethod(messaging: RefTarget, target: AgentId | Criteria, method: string): unknown {
  const named = <Options extends CastOptions>(options: Options | undefined, further: readonly unknown[]): Options => {
    // `signal` is named because it is inherited if an AbortController is passed as the options.
    const sent = { ...options, method, signal: options?.signal } as Options;
    messaging.checkSend?.(target, sent, hasExtraArgument(options, further));
    return sent;
  };
  const call = (message: unknown, options?: CallOptions, ...further: unknown[]): Promise<unknown> =>
    messaging.call(target, message, named(options, further));
  return Object.assign(call, messaging.membersOf?.(method), {
    cast: (message: unknown, options?: CastOptions, ...further: unknown[]) =>
      messaging.cast(target, message, named(options, further)),
    stream: (message: unknown, options?: StreamOptions, ...further: unknown[]) =>
      messaging.stream(target, message, named(options, further)),
  });
}
