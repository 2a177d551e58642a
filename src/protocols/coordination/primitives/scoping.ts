/** The ways in which a method of `Coordination` finds the validators of its scope. `scope.ts` explains scopes. */
import { invalid } from '../../../base/checks/arguments.ts';
import { QuorateError } from '../../../base/errors.ts';
import type { InScope } from '../../store/options.ts';

/** What a scoping may know about the scopes of this node. */
export interface Zoning {
  /** What the names of each scope's objects start with. */
  readonly prefixes: Readonly<Record<NonNullable<InScope['scope']>, string>>;
  readonly newId: () => string;
}

/** One method, at each group of validators. */
export interface Route<Args, Result> extends Zoning {
  readonly method: string;
  /** Calls the method at the group that owns `name`. Any name outside the zones, or none, means the whole mesh. */
  readonly call: (name: unknown, args: Args) => Result;
  /** Calls the method once at each group. */
  readonly callAll: (args: Args) => Result[];
}

/** Makes the method that users call. A scoping fits only the methods that take the arguments that it passes. */
export type Scoping<Method> = Method extends (...args: infer Args) => infer Result
  ? (route: Route<Args, Result>) => (...args: never) => Result
  : never;

type Options = object | undefined;

/** For a method that takes a name, and returns a handle synchronously. */
export const handleByName =
  <Handle extends object & { readonly then?: never }>(route: Route<[name: string], Handle>) =>
  (given: string, options?: InScope): Handle => {
    const name = fullName(route, given, split(route, options).scope);
    return route.call(name, [name]);
  };

/** Like `handleByName`, for a method that has other options too. */
export const handleWithOptions =
  <Given extends Options, Handle extends object>(route: Route<[name: string, options: Given], Handle>) =>
  (given: string, options: Given): Handle => {
    const { scope, rest } = split(route, options);
    const name = fullName(route, given, scope);
    return route.call(name, [name, rest]);
  };

/** For an asynchronous method that takes a name and options. */
export const byName =
  <Given extends Options, Result>(route: Route<[name: string, options: Given], Promise<Result>>) =>
  async (given: string, options: Given): Promise<Result> =>
    handleWithOptions(route)(given, options);

/** For an asynchronous method that takes the name as the option `id`, and makes one up if there is none. */
export const byId =
  <Given extends { readonly id?: string | undefined }, Result>(route: Route<[options: Given], Promise<Result>>) =>
  async (options: Given): Promise<Result> => {
    const { scope, rest } = split(route, options);
    const id = fullName(route, rest?.id ?? ((scope ?? 'cluster') === 'cluster' ? undefined : route.newId()), scope);
    return route.call(id, [id === undefined ? rest : { ...rest, id }]);
  };

/**
 * For a list. The method must return only the names that start with `prefix`. It has to filter them itself, because
 * only it can do so before it applies its limit. The option `zone` lists those of any zone.
 */
export const byPrefix =
  <Given extends Options, Result>(route: Route<[options: Given, prefix: string], Promise<Result>>) =>
  async (options: Given): Promise<Result> => {
    const { scope, rest } = split(route, options);
    const { zone, ...others }: { readonly zone?: unknown } = rest ?? {};
    if (zone === undefined) {
      const prefix = route.prefixes[scope ?? 'cluster'];
      return route.call(prefix, [rest, prefix]);
    }
    if (typeof zone !== 'string' || zone === '' || scope !== undefined)
      throw invalid(`Cannot list with ${route.method}`, { zone: 'must name a zone, and stands in place of scope' });
    return route.call(`zone/${zone}/`, [others as Given, `zone/${zone}/`]);
  };

/** For a method that registers an agent of this node to answer in every scope, until its result is called. */
export const inEveryScope =
  <Args extends unknown[]>(route: Route<Args, () => void>) =>
  (...args: Args): (() => void) => {
    const ends = route.callAll(args);
    return () => {
      for (const end of ends) end();
    };
  };

/** For a method without a `scope` option: its objects belong to the whole mesh. */
export const meshWide =
  <Args extends unknown[], Result>(route: Route<Args, Result>) =>
  (...args: Args): Result =>
    route.call(undefined, args);

/** Leaves anything but text as it is, for the method to refuse. */
const fullName = <Name>({ prefixes }: Zoning, name: Name, scope: InScope['scope'] = 'cluster'): Name | string =>
  typeof name === 'string' && !name.startsWith(prefixes[scope]) ? prefixes[scope] + name : name;

/** Separates `scope` from the other options. Throws `INVALID_ARGUMENT` for an unknown scope. */
function split<Given extends Options>(
  { method }: { readonly method: string },
  options: Given,
): { readonly scope: InScope['scope']; readonly rest: Given } {
  const { scope, ...rest }: InScope = options ?? {};
  if (scope === undefined) return { scope, rest: options };
  if (scope === 'home' || scope === 'zone' || scope === 'cluster') return { scope, rest: rest as Given };
  throw new QuorateError('INVALID_ARGUMENT', `The option scope of ${method} must be 'home', 'zone' or 'cluster'.`, {
    fields: { scope: "must be 'home', 'zone' or 'cluster'" },
  });
}
