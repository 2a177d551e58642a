/** Validates by JSON Schema, with an interpreter that generates no code. Few nodes need it, so it is loaded on demand. */
import type { OutputUnit } from '@cfworker/json-schema';
import type { StandardSchemaV1 } from '@standard-schema/spec';
import { attempt } from '../../../base/catching.ts';
import { fieldOf } from '../../../base/thrown-fields.ts';

let library: Promise<typeof import('@cfworker/json-schema')> | undefined;

export const loadJsonValidator = (): NonNullable<typeof library> => (library ??= import('@cfworker/json-schema'));

const options = {
  shortCircuit: true,
  // Libraries write these for more than the standard allows, such as `12:30:00` and `PT1.5S`.
  formats: {
    time: (text: string): boolean => /^([01]\d|2[0-3]):[0-5]\d:[0-6]\d(\.\d+)?(z|[+-]\d\d(:?\d\d)?)?$/i.test(text),
    duration: (text: string): boolean => /^P(?=.)([\d.,]+[YMWD])*(T([\d.,]+[HMS])+)?$/.test(text),
  },
};

/** Resolves with no issues if the value fits, or if the schema has a pattern that the validator cannot compile. */
export async function issuesIn(json: unknown, jsonSchema: object): Promise<StandardSchemaV1.Issue[]> {
  const { Validator } = await loadJsonValidator();
  // Askers are told to write the validator's default draft. It would throw for a declared one that it does not know.
  const { $schema: _, ...schema }: { readonly $schema?: unknown } = jsonSchema;
  const { errors = [] } = attempt(() => new Validator(schema, options).validate(json), SyntaxError) ?? {};
  const issues = errors.map((one) => ({
    message: textOf(one, schema),
    path: one.instanceLocation.split('/').slice(1),
  }));
  // The validator reports an object before its faulty field. Only the issue of the field helps the user.
  return issues.filter(({ path }, at) => path.length >= (issues[at + 1]?.path.length ?? 0));
}

/** The validator's own text does not say which values are allowed. Behind a `$ref`, they are not looked up. */
function textOf({ error, keyword, keywordLocation }: OutputUnit, schema: object): string {
  const rule = keywordLocation.split('/').slice(1).reduce<unknown>(fieldOf, schema);
  if (rule === undefined || (keyword !== 'enum' && keyword !== 'const')) return error.replace(/\.$/, '');
  return `Instance does not match ${keyword === 'enum' ? 'any of ' : ''}${JSON.stringify(rule)}`;
}
