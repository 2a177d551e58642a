/**
 * Metadata about an agent's messages. Its schemas validate messages on this node. Their JSON Schemas are published in
 * the record for callers.
 */
import type { StandardJSONSchemaV1, StandardSchemaV1 } from '@standard-schema/spec';
import * as v from 'valibot';
import { didYouMean } from '../../base/checks/known-names.ts';
import { messageOf } from '../../base/errors.ts';
import { isPlainObject, type JsonSchema, type Problems } from '../../crdt/registry/record.ts';
import type { AgentHandler, InputSchemas } from '../messaging/messaging.ts';
import { findMethod, hasAction, methodNames } from '../messaging/methods.ts';

const isSchema = (given: unknown): boolean =>
  ((typeof given === 'object' && given !== null) || typeof given === 'function') && '~standard' in given;

const input = v.optional(
  v.custom<StandardSchemaV1>(
    isSchema,
    'must be a schema of Zod, Valibot, ArkType …; a JSON Schema is an `inputSchema`',
  ),
);
const inputSchema = v.optional(v.custom<JsonSchema>(isPlainObject, 'must be an object'));
const method = v.strictObject({ description: v.optional(v.string('must be a string')), input, inputSchema });
const ofMessages = v.object({
  input,
  inputSchema,
  methods: v.optional(v.record(v.string(), method, 'must be an object')),
});

/** Under this key, the metadata of a kind's agent lists the methods that are validated, but left out of its record. */
export const unpublished: unique symbol = Symbol('unpublished');

/** Options for Zod and Valibot. They leave types that JSON Schema cannot express, such as dates, unconstrained. */
export const libraryOptions = { unrepresentable: 'any', errorMode: 'ignore' };

export interface SplitMetadata {
  /** The metadata in the form that the record stores. */
  readonly metadata: Record<string, unknown>;
  /** The input schemas. Absent if the metadata does not describe any messages. */
  readonly schemas?: InputSchemas;
}

/** Separates the schemas from the metadata. Without a handler, method names are not checked. */
export function splitMetadata(
  metadata: Record<string, unknown>,
  handler: AgentHandler | undefined,
  problems: Problems,
): SplitMetadata {
  if (!Object.keys(ofMessages.entries).some((field) => metadata[field] !== undefined)) return { metadata };
  const { input: _, inputSchema: __, methods: ___, ...record } = metadata;
  const parsed = v.safeParse(ofMessages, metadata);
  if (!parsed.success) {
    for (const issue of parsed.issues) problems.set(v.getDotPath(issue) ?? 'methods', problemOf(issue));
    return { metadata: record };
  }
  const { methods, ...own } = parsed.output;
  const schemas: { -readonly [Field in keyof InputSchemas]: InputSchemas[Field] } = {};
  if (own.input !== undefined || own.inputSchema !== undefined) {
    if (typeof handler === 'object')
      problems.set('input', 'applies only to a handler that is a function; use `methods`');
    record['inputSchema'] = jsonSchemaOf(own, 'input', problems);
    if (own.input !== undefined) schemas.input = own.input;
  }
  if (methods !== undefined) {
    const entries = Object.entries(methods);
    for (const [name] of entries) {
      if (typeof handler !== 'object' || findMethod(handler, name) !== undefined || hasAction(handler, name)) continue;
      problems.set(`methods.${name}`, `is not a method of the handler${didYouMean(name, methodNames(handler))}`);
    }
    const hidden: readonly string[] = Reflect.get(metadata, unpublished) ?? [];
    const published = entries.filter(([name]) => !hidden.includes(name));
    record['methods'] = Object.fromEntries(
      published.map(([name, given]) => {
        const { description } = given;
        return [name, { description, inputSchema: jsonSchemaOf(given, `methods.${name}.input`, problems) }];
      }),
    );
    schemas.methods = new Map(entries.flatMap(([name, { input }]) => (input === undefined ? [] : [[name, input]])));
  }
  return { metadata: record, schemas };
}

function jsonSchemaOf(given: v.InferOutput<typeof method>, path: string, problems: Problems): JsonSchema | undefined {
  if (given.input === undefined || given.inputSchema !== undefined) return given.inputSchema;
  const { jsonSchema } = given.input['~standard'] as Partial<StandardJSONSchemaV1.Props>;
  try {
    const { $schema: _, ...schema } = jsonSchema?.input({ target: 'draft-2020-12', libraryOptions }) ?? {};
    return schema;
  } catch (error) {
    problems.set(path, `has no JSON Schema (${messageOf(error)}); provide one as \`inputSchema\``);
    return undefined;
  }
}

/** Describes an issue. Valibot's own message for an unknown field is not helpful. */
function problemOf({ expected, message, path }: v.BaseIssue<unknown>): string {
  if (expected !== 'never') return message;
  return `is not a field of a method${didYouMean(String(path?.at(-1)?.key), Object.keys(method.entries))}`;
}
