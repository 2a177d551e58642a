/**
 * The schema of a request says which format brought the request, and each of its fields. A group that has not reached
 * that format refuses it as malformed, exactly as a validator does that has never heard of it.
 */
import * as v from 'valibot';

const firstFormat: unique symbol = Symbol('first format');

/** The members through which Valibot's schemas contain others. */
interface Composite extends v.GenericSchema {
  readonly [firstFormat]?: number;
  readonly entries?: Readonly<Record<string, Composite>>;
  readonly items?: readonly Composite[];
  readonly item?: Composite;
  readonly wrapped?: Composite;
  readonly options?: readonly Composite[];
  /** The field that tells the options of a variant apart. */
  readonly key?: unknown;
  readonly literal?: unknown;
}

/** Marks a request, its `kind`, a field or an option of a union as new in `format`. A marked field has no default. */
export function since<Schema extends v.GenericSchema>(format: number, schema: Schema): Schema {
  return { ...schema, [firstFormat]: format };
}

/** Returns false if a valid request uses anything that came after `format`. A field counts even if it is undefined. */
export function isKnownIn(format: number, given: v.GenericSchema, value: unknown): boolean {
  const schema: Composite = given;
  if ((schema[firstFormat] ?? 0) > format) return false;
  if (schema.wrapped !== undefined)
    return value === undefined || value === null || isKnownIn(format, schema.wrapped, value);
  if (schema.type === 'variant' || schema.type === 'union')
    return optionsFor(schema, value).some((option) => isKnownIn(format, option, value));
  const { entries, items, item } = schema;
  if ((entries ?? items ?? item) === undefined) return true;
  return Object.entries(value as object).every(([key, part]) => {
    const inner = entries?.[key] ?? items?.[Number(key)] ?? item;
    return inner === undefined || isKnownIn(format, inner, part);
  });
}

/** Returns the options that accept a valid value. A variant's key usually decides, which saves a second full check. */
function optionsFor({ options = [], key }: Composite, value: unknown): readonly Composite[] {
  const hasKey = ({ entries }: Composite): boolean =>
    typeof key !== 'string' || entries?.[key] === undefined || v.is(entries[key], Reflect.get(value as object, key));
  const candidates = options.filter(hasKey);
  return candidates.length === 1 ? candidates : candidates.filter((option) => v.is(option, value));
}

/** Returns every `kind` that a schema of requests accepts, in any format. Throws if the schema does not list them. */
export function kindsOf(given: v.GenericSchema | string): string[] {
  if (typeof given === 'string') return [given];
  const { literal, entries, options, type }: Composite = given;
  if (typeof literal === 'string') return [literal];
  if (options !== undefined) return options.flatMap(kindsOf);
  if (entries?.kind !== undefined) return kindsOf(entries.kind);
  throw new Error(`A schema of the type '${type}' does not list the kinds of its requests.`);
}
