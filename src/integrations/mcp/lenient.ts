/**
 * Makes a tool's input schema tolerant of client quirks that a model cannot correct. Some clients send lists and
 * numbers as strings, and null for omitted fields. Only values that fail validation are converted, so valid strings
 * stay strings.
 */
import type { StandardSchemaWithJSON } from '@modelcontextprotocol/server';
import * as z from 'zod';
import { attempt } from '../../base/catching.ts';

export function lenient<Fields extends z.ZodRawShape>(
  fields: Fields,
): StandardSchemaWithJSON<unknown, z.infer<z.ZodObject<Fields>>> {
  const schema = z.object(fields);
  const { '~standard': declared } = schema;
  return {
    '~standard': {
      ...declared,
      validate(given) {
        const refused = schema.safeParse(given).error?.issues.map(({ path }) => path[0]) ?? [];
        const read = Object.entries(given ?? {}).map(([name, value]) => [
          name,
          refused.includes(name) ? meant(value) : value,
        ]);
        return declared.validate(Object.fromEntries(read));
      },
    },
  };
}

/** No list of paths or voters is longer. The values inside a string were not counted with those of its request. */
const maxConverted = 256 * 1024;

const meant = (value: unknown): unknown =>
  typeof value === 'string' && value.length <= maxConverted ? (plainJsonIn(value) ?? value) : (value ?? undefined);

/** Parses JSON of the protocol itself, in which tags mean nothing. Returns undefined if it is not JSON. */
export function plainJsonIn(text: string): unknown {
  return attempt(() => JSON.parse(text), SyntaxError);
}
