/** Validates by JSON Schema, with an interpreter that generates no code. Few nodes need it, so it is loaded on demand. */
import type { StandardSchemaV1 } from '@standard-schema/spec';
import { attempt } from '../../../base/catching.ts';

let library: Promise<typeof import('@cfworker/json-schema')> | undefined;

export const loadJsonValidator = (): NonNullable<typeof library> => (library ??= import('@cfworker/json-schema'));

const options = {
  shortCircuit: true,
  // Libraries write these for more than the standard allows, such as `12:30:00` and `PT1.5S`. The asker judges them.
  formats: { time: () => true, duration: () => true },
};

/** Resolves with no issues if the value fits, or if the schema has a pattern that the validator cannot compile. */
export async function issuesIn(json: unknown, jsonSchema: object): Promise<StandardSchemaV1.Issue[]> {
  const { Validator } = await loadJsonValidator();
  // Askers are told to write the validator's default draft. It would throw for a declared one that it does not know.
  const { $schema: _, ...schema }: { readonly $schema?: unknown } = jsonSchema;
  const { errors = [] } = attempt(() => new Validator(schema, options).validate(json), SyntaxError) ?? {};
  const issues = errors.map(({ instanceLocation, error }) => ({
    message: error.replace(/\.$/, ''),
    path: instanceLocation.split('/').slice(1),
  }));
  // The validator reports an object before its faulty field. Only the issue of the field helps the user.
  return issues.filter(({ path }, at) => path.length >= (issues[at + 1]?.path.length ?? 0));
}
