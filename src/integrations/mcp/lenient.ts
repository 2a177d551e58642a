/**
 * Makes a tool's input schema tolerant of client quirks that a model cannot correct. Some clients send lists and
 * numbers as strings, and null for omitted fields. Only values that fail validation are converted, so valid strings
 * stay strings.
 */
import type { StandardSchemaWithJSON } from '@modelcontextprotocol/server';
import { toJsonSchema } from '@valibot/to-json-schema';
import * as v from 'valibot';
import { attempt } from '../../base/catching.ts';

/** The object schemas of valibot would also take a list, and drop fields such as `constructor`. */
export const anyObject: v.GenericSchema<object> = v.custom(
  (given) => typeof given === 'object' && given !== null && !Array.isArray(given),
  'Expected an object',
);

export function lenient<Fields extends v.ObjectEntries>(
  fields: Fields,
): StandardSchemaWithJSON<unknown, v.InferOutput<v.ObjectSchema<Fields, undefined>>> {
  const schema = v.object(fields);
  const describe = (): Record<string, unknown> => ({
    ...toJsonSchema(schema, {
      target: 'draft-2020-12',
      overrideSchema: ({ valibotSchema }) =>
        valibotSchema === anyObject ? { type: 'object', properties: {}, additionalProperties: true } : undefined,
    }),
  });
  return {
    '~standard': {
      version: 1,
      vendor: 'quorate',
      jsonSchema: { input: describe, output: describe },
      validate(given) {
        const refused = v.safeParse(schema, given).issues?.map(({ path }) => path?.[0].key) ?? [];
        const read = Object.entries(given ?? {}).map(([name, value]) => [
          name,
          refused.includes(name) ? meant(value) : value,
        ]);
        return schema['~standard'].validate(Object.fromEntries(read));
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
