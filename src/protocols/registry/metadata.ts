/** Validates registrations in one pass, so that one error lists all problems. */
import type { StandardSchemaV1 } from '@standard-schema/spec';
import { invalid } from '../../base/checks/arguments.ts';
import { didYouMean } from '../../base/checks/known-names.ts';
import { pathOf } from '../../base/checks/schema-issues.ts';
import { defensiveCopy } from '../../base/encoding/payload-copy.ts';
import { messageOf, type QuorateError } from '../../base/errors.ts';
import { agentIdProblem, isPlainObject, type Problems, type RecordFields } from '../../crdt/registry/record.ts';
import {
  completeFields,
  fieldNames as metadataFields,
  readFields,
  unknownFields,
} from '../../crdt/registry/record-fields.ts';
import type { AgentHandler, InputSchemas } from '../messaging/messaging.ts';
import { DurableHandler, methodNames } from '../messaging/methods.ts';
import { splitMetadata } from './method-metadata.ts';

/** Validates and optionally transforms `custom`. Any Standard Schema works, synchronous or asynchronous. */
export type CustomSchema<Custom> = StandardSchemaV1<unknown, Custom>;

/** Validated metadata: the fields of the record, and the input schemas, which stay on this node. */
export interface Accepted<Fields> {
  readonly fields: Fields;
  readonly schemas: InputSchemas | undefined;
}

/**
 * Validates a registration, and returns the fields of its record. Throws `INVALID_ARGUMENT` or `INVALID_METADATA`, with
 * every problem in `data.fields`.
 */
export async function acceptRegistration(
  id: unknown,
  handler: unknown,
  metadata: unknown,
  zone: string,
  schema: CustomSchema<unknown> | undefined,
): Promise<Accepted<RecordFields>> {
  const problems: Problems = new Map();
  const idProblem = agentIdProblem(id);
  if (idProblem !== undefined) problems.set('id', idProblem);
  if (!isHandler(handler))
    problems.set('handler', 'must be a function, an object of functions or an instance of a class that has methods');
  let accepted: Accepted<Partial<RecordFields>> = nothing;
  if (isPlainObject(metadata)) {
    const copy = defensiveCopy(metadata); // The caller may change it meanwhile.
    const given = await withCheckedCustom(copy, schema, copy['custom'] ?? {}, problems);
    accepted = readAll(given, problems.has('handler') ? undefined : (handler as AgentHandler), problems);
  } else problems.set('metadata', 'must be an object');
  if (problems.size > 0) throw refusal(`Agent ${name(id)} cannot be registered`, problems);
  return { fields: completeFields(accepted.fields, zone), schemas: accepted.schemas };
}

/**
 * Validates an update, and returns the fields to replace. `handler` is undefined if the agent is not registered yet.
 * Throws `INVALID_ARGUMENT` or `INVALID_METADATA`.
 */
export async function acceptChanges(
  id: string,
  handler: AgentHandler | undefined,
  changes: unknown,
  schema: CustomSchema<unknown> | undefined,
): Promise<Accepted<Partial<RecordFields>>> {
  const problems: Problems = new Map();
  let accepted: Accepted<Partial<RecordFields>> = nothing;
  if (isPlainObject(changes)) {
    const copy = defensiveCopy(changes); // The caller may change them meanwhile.
    const hasCustom = copy['custom'] !== undefined;
    const given = await withCheckedCustom(copy, hasCustom ? schema : undefined, copy['custom'], problems);
    accepted = readAll(given, handler, problems);
  } else problems.set('metadata', 'must be an object of the fields to replace');
  if (problems.size > 0) throw refusal(`Agent ${name(id)} cannot be updated`, problems);
  return accepted;
}

/** Validates metadata that has no handler yet, and returns its problems by field. */
export function metadataProblems(metadata: Record<string, unknown>): Readonly<Record<string, string>> {
  const problems: Problems = new Map();
  readAll(metadata, undefined, problems);
  return Object.fromEntries(problems);
}

const nothing: Accepted<Partial<RecordFields>> = { fields: {}, schemas: undefined };

function readAll(
  given: Record<string, unknown>,
  handler: AgentHandler | undefined,
  problems: Problems,
): Accepted<Partial<RecordFields>> {
  const { metadata, schemas } = splitMetadata(given, handler, problems);
  for (const field of unknownFields(metadata)) {
    const hint = didYouMean(field, ['input', ...metadataFields]);
    problems.set(
      field,
      `is not a field of the metadata${hint === '' ? '; fields of your own go into `custom`' : hint}`,
    );
  }
  return { fields: readFields(metadata, problems), schemas };
}

/** Returns the metadata with `custom` replaced by the schema's output, or without `custom` if it is invalid. */
async function withCheckedCustom(
  metadata: Record<string, unknown>,
  schema: CustomSchema<unknown> | undefined,
  custom: unknown,
  problems: Problems,
): Promise<Record<string, unknown>> {
  if (schema === undefined) return metadata;
  const { custom: _, ...others } = metadata;
  let result: StandardSchemaV1.Result<unknown>;
  try {
    const answer = schema['~standard'].validate(custom);
    result = answer instanceof Promise ? await answer : answer;
  } catch (error) {
    problems.set('custom', `could not be checked, the metadata schema threw: ${messageOf(error)}`);
    return others;
  }
  if (result.issues === undefined) return { ...others, custom: result.value };
  for (const issue of result.issues) {
    const path = pathOf(issue);
    problems.set(path === '' ? 'custom' : `custom.${path}`, issue.message);
  }
  return others;
}

/** Reports whether the value is a function, a non-empty object of functions, or a class instance with methods. */
function isHandler(handler: unknown): boolean {
  // A durable agent may only answer rounds.
  if (typeof handler === 'function' || handler instanceof DurableHandler) return true;
  if (typeof handler !== 'object' || handler === null) return false;
  if (isPlainObject(handler) && !Object.values(handler).every((method) => typeof method === 'function')) return false;
  return methodNames(handler).length > 0;
}

const name = (id: unknown): string => (typeof id === 'string' ? `'${id.slice(0, 256)}'` : `(${typeof id})`);

function refusal(what: string, problems: Problems): QuorateError {
  const arguments_ = ['id', 'handler', 'metadata'];
  const code = arguments_.some((field) => problems.has(field)) ? 'INVALID_ARGUMENT' : 'INVALID_METADATA';
  return invalid(what, Object.fromEntries(problems), code);
}
