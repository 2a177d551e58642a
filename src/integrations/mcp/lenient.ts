/**
 * Makes a tool's input schema tolerant of client quirks that a model cannot correct. Some clients send lists and
 * numbers as strings, and null for omitted fields. Only values that fail validation are converted, so valid strings
 * stay strings.
 */
import type { StandardSchemaWithJSON } from '@modelcontextprotocol/server';
import * as z from 'zod';
import { parseMessage } from '../../control/json.ts';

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

const meant = (value: unknown): unknown =>
  typeof value === 'string' ? (parseMessage(value)?.value ?? value) : (value ?? undefined);
