/**
 * Validates arguments, which may come from plain JavaScript. An error lists every invalid field, and suggests the
 * intended name for a misspelt one.
 */
import * as v from 'valibot';
import { type ErrorCode, QuorateError } from '../errors.ts';
import { didYouMean } from './known-names.ts';

/** Maps each invalid field to a description of its problem. */
export type Problems = Record<string, string>;

export const text = (mostBytes: number) =>
  v.pipe(
    v.string('must be a string'),
    v.check(
      (given) => given !== '' && given.isWellFormed() && Buffer.byteLength(given) <= mostBytes,
      `must be a string of 1 to ${mostBytes} bytes, well-formed`,
    ),
  );

export const numberFrom = (least: number, most: number) => {
  const problem = `must be a number from ${least} to ${most}`;
  return v.pipe(v.number(problem), v.minValue(least, problem), v.maxValue(most, problem));
};

export const wholeFrom = (least: number, most: number) => {
  const problem = `must be a whole number from ${least} to ${most}`;
  return v.pipe(v.number(problem), v.safeInteger(problem), v.minValue(least, problem), v.maxValue(most, problem));
};

export const oneOf = <const T extends string>(...allowed: readonly T[]) =>
  v.picklist(allowed, `must be one of ${allowed.join(', ')}`);

export const functionOf = <F>() => v.custom<F>((given) => typeof given === 'function', 'must be a function');

/** Returns a schema that accepts a value, unchanged, if `problemWith` returns undefined for it. */
export const custom = <T>(problemWith: (given: unknown) => string | undefined) =>
  v.custom<T>(
    (given) => problemWith(given) === undefined,
    ({ input }) => problemWith(input) ?? '',
  );

/**
 * Returns the validated input with defaults applied. Otherwise throws an error whose message begins with `text` and
 * whose `data.fields` lists every invalid field.
 */
export function checked<S extends v.GenericSchema>(
  schema: S,
  given: unknown,
  text = 'Invalid arguments',
  code: ErrorCode = 'INVALID_ARGUMENT',
): v.InferOutput<S> {
  const parsed = v.safeParse(schema, given, { message: problemOf });
  if (parsed.success) return parsed.output;
  throw invalid(text, problemsIn(parsed.issues), code);
}

/** Lists every option of a type by name. A missing name is a compile error. */
export type OptionNames<Options> = { readonly [Name in keyof Options]-?: true };

/**
 * Throws `INVALID_ARGUMENT` if `options` is not an object or has options that `taker` does not accept. `data.fields`
 * lists each of them.
 *
 * This checks only the names, so it is cheap enough for `call`, `query` and `tryAcquire`. Elsewhere use `checkCall`,
 * which calls this function and then validates the values.
 *
 * @example
 * refuseUnknown('lock', { leaseMS: 5_000 }, { leaseMs: true });
 * // lock has no option 'leaseMS' (Did you mean 'leaseMs'?).
 */
export function refuseUnknown(taker: string, options: object | undefined, known: Readonly<Record<string, true>>): void {
  if (options === undefined) return;
  if (typeof options !== 'object' || options === null) {
    const names = Object.keys(known).join(', ');
    throw new QuorateError(
      'INVALID_ARGUMENT',
      `The options of ${taker} are an object with any of ${names}; not ${String(options)}.`,
      { fields: { options: 'must be an object' } },
    );
  }
  // Inherited properties are ignored, so that an AbortController can be passed in place of `{ signal }`.
  for (const name in options) {
    if (known[name] !== true && Object.hasOwn(options, name)) throw unknownOptions(taker, options, known);
  }
}

function unknownOptions(taker: string, options: object, known: Readonly<Record<string, true>>): QuorateError {
  const names = Object.keys(known);
  const unknown = Object.keys(options).filter((name) => known[name] !== true);
  const list = unknown.map((name) => `'${name}'${didYouMean(name, names)}`).join(', ');
  const fields = Object.fromEntries(unknown.map((name) => [name, `is not an option${didYouMean(name, names)}`]));
  return new QuorateError('INVALID_ARGUMENT', `${taker} has no option ${list}. It has ${names.join(', ')}.`, {
    fields,
  });
}

/** Causes a compile error if `Options` has an option that the schema lacks. */
type Known<Options, Entries> = Options & { readonly [Name in Exclude<keyof Options, keyof Entries>]: never };

/**
 * Validates the options of a call together with its other arguments (`beside`), and returns both with defaults applied.
 * Throws `INVALID_ARGUMENT`, which lists the unknown options or, if there are none, all invalid values.
 *
 * @example
 * checkCall('lock', lockArguments, { leaseMS: 5_000 }, { name });
 * // lock has no option 'leaseMS' (Did you mean 'leaseMs'?).
 */
export function checkCall<const Entries extends v.ObjectEntries, Options extends object>(
  call: string,
  schema: v.ObjectSchema<Entries, undefined>,
  options: Known<Options, Entries> | undefined,
  beside: { readonly [Name in keyof Entries]?: unknown } = {},
): v.InferOutput<typeof schema> {
  if (options === undefined) return checked(schema, beside);
  const isOption = (name: string): boolean => Object.hasOwn(schema.entries, name) && !Object.hasOwn(beside, name);
  if (typeof options !== 'object' || options === null || !Object.keys(options).every(isOption)) {
    const names = Object.keys(schema.entries).filter(isOption);
    refuseUnknown(call, options, Object.fromEntries(names.map((name) => [name, true])));
  }
  return checked(schema, { ...options, ...beside });
}

/**
 * Validates the options of an object that is being created, such as a variable or a breaker, and returns them with
 * defaults applied. Omitted options without a default are undefined.
 *
 * `between` receives the options that are individually valid, and returns the conflicts between them. Throws
 * `INVALID_ARGUMENT` with `data.fields`.
 */
export function checkOptions<const Entries extends v.ObjectEntries>(
  kind: string,
  schema: v.StrictObjectSchema<Entries, undefined>,
  options: unknown,
  between: (right: Partial<v.InferOutput<typeof schema>>) => Problems = () => ({}),
): Required<v.InferOutput<typeof schema>> {
  const parsed = v.safeParse(schema, options, { message: problemOf });
  const fields: Problems = { ...problemsIn(parsed.issues), ...unknownIn(options, schema.entries, `a ${kind}`) };
  const wrong = new Set(Object.keys(fields).map((path) => path.split('.')[0]));
  const output = (parsed.output ?? {}) as Record<string, unknown>;
  const known = Object.keys(schema.entries);
  const right = Object.fromEntries(known.filter((name) => !wrong.has(name)).map((name) => [name, output[name]]));
  Object.assign(fields, between(right as Partial<v.InferOutput<typeof schema>>));
  if (Object.keys(fields).length === 0) return right as Required<v.InferOutput<typeof schema>>;
  const { id, name = id } = output;
  throw invalid(`The ${kind}${typeof name === 'string' ? ` '${name}'` : ''} cannot be made`, fields);
}

/**
 * Finds what only a shell would have expanded or removed. Such a path is refused and not expanded, because data may
 * already be in a folder of that very name.
 */
export function problemWithPath(path: string): string | undefined {
  const [found] = /^[~'"`‘“]|['"`’”]$|\$[{(]|^\$\w+|(?<=[\\/])\$[A-Z_]{2,}|^%\w+%/.exec(path.trim()) ?? [];
  return (
    found && `contains ${found}, which only a shell understands. Write the whole path, without quotes or variables`
  );
}

/** Returns the path. Throws `INVALID_ARGUMENT` if it needs a shell. `name` is its setting, option or flag. */
export function checkPath(name: string, path: string): string {
  const problem = problemWithPath(String(path));
  if (problem !== undefined) throw invalid(`The path ${path} cannot be used`, { [name]: problem });
  return path;
}

/** Creates the `INVALID_OPTIONS` error for the options of a mesh, with one problem per line. */
export function wrongOptions(fields: Problems): QuorateError {
  const list = Object.entries(fields).map(([path, problem]) => `  ${path}: ${problem}`);
  return new QuorateError('INVALID_OPTIONS', `These options cannot be used:\n${list.join('\n')}`, { fields });
}

/** Creates an error for invalid fields. Its message is `text`, followed by each field and its problem. */
export function invalid(text: string, fields: Problems, code: ErrorCode = 'INVALID_ARGUMENT'): QuorateError {
  const listed = Object.entries(fields).map(([field, problem]) => `${field} ${problem}`);
  return new QuorateError(code, `${text}: ${listed.join('; ')}.`, { fields });
}

/** Returns the first problem of each field, keyed by the path of the field. */
export function problemsIn(issues: readonly v.BaseIssue<unknown>[] = []): Problems {
  const fields: Problems = {};
  for (const issue of issues) fields[v.getDotPath(issue) ?? '(options)'] ??= issue.message;
  return fields;
}

/** Returns a problem for each option that `taker` does not accept. A strict schema would report only the first. */
export function unknownIn(options: unknown, known: object, taker: string, prefix = ''): Problems {
  if (typeof options !== 'object' || options === null) return {};
  const names = Object.keys(known);
  const unknown = Object.keys(options).filter((name) => !names.includes(name));
  return Object.fromEntries(
    unknown.map((name) => [prefix + name, `is not an option of ${taker}${didYouMean(name, names)}`]),
  );
}

/** Describes an issue for which the schema has no message. Valibot's default messages refer to types, not options. */
export function problemOf({ expected, received, path }: v.BaseIssue<unknown>): string {
  if (expected === 'never') return 'is not an option here';
  if (expected === 'Object' && path === undefined) return 'must be an object';
  if (received === 'undefined') return 'must be given';
  return expected === null ? 'is not valid' : `must be ${expected}, not ${received}`;
}
