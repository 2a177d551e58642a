/** The type of a value after it was sent or stored: its data and its getters arrive, and its methods do not. */

type Whole = string | number | bigint | boolean | symbol | null | undefined | Date | Uint8Array | Error;
type Method = (...args: never[]) => unknown;

/** Includes `true` if `T` has a method in its first five levels. The bound keeps recursive types finite. */
type Methods<T, Levels extends unknown[] = []> = T extends Whole
  ? false
  : T extends Method
    ? true
    : Levels['length'] extends 5
      ? false
      : Methods<PartOf<T>, [...Levels, 0]>;

type PartOf<T> = T extends readonly (infer Item)[]
  ? Item
  : T extends ReadonlyMap<unknown, infer Entry>
    ? Entry
    : T[keyof T];

type HasMethods<T> = unknown extends T ? false : true extends Methods<T> ? true : false;

type Stripped<T> = T extends Whole
  ? T
  : T extends Method
    ? never
    : T extends ReadonlyMap<infer Key, infer Entry>
      ? T extends Map<Key, Entry>
        ? Map<Key, Arrived<Entry>>
        : ReadonlyMap<Key, Arrived<Entry>>
      : { [Name in keyof T]: Arrived<T[Name]> };

/**
 * `T` with methods that cannot be called, as their type is `never`. It is still assignable to `T`. For plain data it is
 * `T` itself.
 *
 * It looks five levels deep. It cannot help in generic functions, or where you name the type yourself, as in `call<T>`
 * or an agent's state. Name a type of plain data there.
 */
export type Arrived<T> = HasMethods<T> extends true ? Stripped<T> & T : T;

/** `Then`, unless `T` depends on a type parameter. It lets an overload leave generic code to the next one. */
export type IfConcrete<T, Then> = [HasMethods<T>] extends [infer _] ? Then : never;
