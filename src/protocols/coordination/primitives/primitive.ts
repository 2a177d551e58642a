/** What a coordination primitive consists of. Each folder here defines one in its `primitive.ts`. */

import type { Reducers } from '../../store/declare.ts';
import type { Store } from '../../store/store.ts';
import type { VerifySignature } from './barrier/reducer.ts';
import type { ZoneParts } from './barrier/zone-relay.ts';
import type { Route, Scoping, Zoning } from './scoping.ts';
import type { AnyStateMachine } from './state-machines/state-machines.ts';

/** A primitive that adds `Methods` to `Coordination`. The published types show nothing else of it. */
export interface Primitive<Methods> {
  /** Never set: it only carries the type. */
  readonly methods?: Methods;
  /** @internal Returns fresh reducers, for one machine. */
  reducers(parts: ReducerParts): Reducers;
  /** @internal Starts this node's client of one group of validators. */
  start(parts: ClientParts): Lifecycle & { readonly methods: Methods };
  /** @internal Returns the methods that route each call to the group of its scope. */
  scoped(groups: Groups<Methods>): Methods;
}

/** @internal */
export interface ReducerParts {
  readonly verify: VerifySignature;
  /** The application's state machines. */
  readonly stateMachines: readonly AnyStateMachine[];
}

/** @internal */
export interface ClientParts {
  readonly store: Store;
  /** Returns the group's one instance of a class, for a client that other primitives or the node use too. */
  shared<Client>(of: new (store: Store, zone?: ZoneParts) => Client): Client;
}

/** @internal */
export interface Lifecycle {
  /** Stops taking work, and gives running work some time to finish. */
  drain?(): Promise<void>;
  /** Releases what the client holds. */
  stop?(): Promise<void> | void;
}

/** @internal The groups of validators that serve this node, each as the methods that call it. */
export interface Groups<Methods> extends Zoning {
  readonly all: readonly Methods[];
  /** Returns the group that owns a name. Throws if this node cannot use it. */
  ownerOf(name: unknown): Methods;
}

interface Definition<Methods, Client extends Methods> {
  readonly reducers: (parts: ReducerParts) => Reducers;
  /** The client implements `Methods` for one group, without scopes. It may have `drain` and `stop`. */
  readonly client: (parts: ClientParts) => Client & Lifecycle;
  /** A scoping from `scoping.ts` for every method. Only these methods of the client reach users. */
  readonly scopes: { readonly [Name in keyof Methods]-?: Scoping<Client[Name]> };
}

type Method = (...args: unknown[]) => unknown;
type AnyScoping = (route: Route<unknown[], unknown>) => Method;

/** @internal `Methods` is the public interface, and `Client` the class that implements it. */
export function definePrimitive<Methods, Client extends Methods = Methods>(
  definition: Definition<Methods, Client>,
): Primitive<Methods> {
  // `Definition` has checked each scoping against its method. A loop over them cannot keep those types.
  const scopings = Object.entries(definition.scopes) as [keyof Methods & string, AnyScoping][];
  const invoke = (on: Methods, name: keyof Methods, args: unknown[]): unknown => (on[name] as Method).apply(on, args);
  const methodsFrom = (make: (name: keyof Methods & string, scoping: AnyScoping) => Method): Methods =>
    Object.fromEntries(scopings.map(([name, scoping]) => [name, make(name, scoping)])) as Methods;
  return {
    reducers: definition.reducers,
    start(parts) {
      const client = definition.client(parts);
      return {
        methods: methodsFrom(
          (name) =>
            (...args) =>
              invoke(client, name, args),
        ),
        drain: async () => client.drain?.(),
        stop: () => client.stop?.(),
      };
    },
    scoped: ({ prefixes, newId, all, ownerOf }) =>
      methodsFrom((method, scoping) =>
        scoping({
          method,
          prefixes,
          newId,
          call: (name, args) => invoke(ownerOf(name), method, args),
          callAll: (args) => all.map((group) => invoke(group, method, args)),
        }),
      ),
  };
}
