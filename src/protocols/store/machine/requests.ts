/** Checks a command or query against the schema of its reducer, and against the format of the group. */
import * as v from 'valibot';
import { forwardedFormat, newestFormat } from './formats.ts';
import { isKnownIn } from './since.ts';

interface Request {
  kind: string;
}
type Kinded = v.GenericSchema<unknown, Request>;

/** Returns the parsed request, or undefined if it is malformed in this format. */
export function parseRequest(format: number, schema: Kinded, kind: string, value: unknown): Request | undefined {
  const checked = v.safeParse(schemaFor(schema, kind), value, { abortEarly: true });
  return checked.success && (format === newestFormat || isKnownIn(format, schema, value)) ? checked.output : undefined;
}

/** Like `parseRequest`, for a command that one reducer gives to another. */
export const parseForwarded = (format: number, schema: Kinded, command: Request): Request | undefined =>
  parseRequest(Math.max(format, forwardedFormat), schema, command.kind, command);

const optionsByKind = new WeakMap<Kinded, ReadonlyMap<unknown, Kinded>>();

/** Returns the option of a variant that checks this kind, or else the whole schema, which tries its options in turn. */
export function schemaFor(schema: Kinded, kind: string): Kinded {
  const options = optionsByKind.getOrInsertComputed(schema, () => soleOptions(schema));
  return options.get(kind) ?? schema;
}

function soleOptions(schema: Kinded): ReadonlyMap<unknown, Kinded> {
  const found = new Map<unknown, Kinded>();
  if (schema.type !== 'variant' || 'pipe' in schema) return found;
  const { key, options } = schema as unknown as v.VariantSchema<string, v.VariantOptions<string>, undefined>;
  for (const option of options) {
    const entry = 'entries' in option ? option.entries[key] : undefined;
    if (key !== 'kind' || entry?.type !== 'literal') return new Map();
    const { literal } = entry as v.LiteralSchema<string, undefined>;
    found.set(literal, found.has(literal) ? schema : (option as unknown as Kinded));
  }
  return found;
}
