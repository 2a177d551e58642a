/** Generates the OpenAPI 3.1 document from the table of operations. */
import { type ConversionConfig, toJsonSchema } from '@valibot/to-json-schema';
import * as v from 'valibot';
import { version } from '../../base/version.ts';
import type { Field } from '../../control/field.ts';
import { isFields } from '../../control/json-form.ts';
import type { Operation } from '../../control/operation.ts';
import { named, text, thrown, whole } from '../../control/replies.ts';
import { statuses } from './problems.ts';
import { servedRoutes, withFields } from './routes.ts';

type Json = Readonly<Record<string, unknown>>;

const about = `Agents, tasks, locks, workflows and shared data of a Quorate mesh.

Values that JSON lacks are objects with one field: {"$bytes": base64}, {"$date": ISO 8601}, {"$bigint": digits}, {"$number": "NaN"}, {"$map": pairs} and {"$error": {name, message}}. {"$object": {…}} wraps an object that would look like one of these.`;

const aboutTokens =
  "The API's own token, or a JWT with a grant. A grant allows only some verbs on some names: other requests get 403, and those beyond its limits get 413 or 429. An expired or revoked token gets 401.";

const problem = named(
  'Problem',
  v.object({
    type: text,
    title: text,
    status: whole,
    detail: v.pipe(text, v.description('What failed, why, and what to do.')),
    code: v.pipe(text, v.description(`One of ${Object.keys(statuses).join(', ')} and INTERNAL. More may be added.`)),
    data: v.record(text, v.any()),
    cause: v.optional(thrown),
  }),
);

const parameters = {
  IdempotencyKey: {
    name: 'Idempotency-Key',
    in: 'header',
    description: 'Makes the request safe to repeat, at any node: it runs at most once, and repeats get its answer.',
    schema: { type: 'string', minLength: 1, maxLength: 256 },
  },
  LastEventId: {
    name: 'Last-Event-ID',
    in: 'header',
    description: 'Continues behind this offset.',
    schema: { type: 'string' },
  },
};
const parameter = (name: keyof typeof parameters): Json => ({ $ref: `#/components/parameters/${name}` });

export function openApiDocument(prefix: string, admin: boolean): Json {
  const schemas = new Schemas();
  const paths = servedRoutes(admin).map(([path, operation]) => [`/v1/${path}`, pathItem(path, operation, schemas)]);
  const failure = {
    description: 'The request failed.',
    headers: { 'Retry-After': { description: 'Seconds to wait before a repeat.', schema: { type: 'integer' } } },
    content: { 'application/problem+json': { schema: schemas.of(problem) } },
  };
  return {
    openapi: '3.1.0',
    info: { title: 'Quorate', version, description: about },
    servers: [{ url: prefix || '/' }],
    security: [{ token: [] }],
    paths: Object.fromEntries(paths),
    components: {
      securitySchemes: { token: { type: 'http', scheme: 'bearer', description: aboutTokens } },
      parameters,
      responses: { Problem: failure },
      schemas: schemas.named,
    },
  };
}

/** Converts schemas, and collects those that have names. */
class Schemas {
  readonly named: Record<string, Json> = {};

  of(schema: v.GenericSchema): Json {
    // Checks that are functions have no JSON Schema.
    const config: ConversionConfig = { target: 'draft-2020-12', typeMode: 'input', ignoreActions: ['check'] };
    const { $schema: _, ...json } = toJsonSchema(schema, config);
    return this.#referring(json) as Json;
  }

  #referring(json: unknown): unknown {
    if (Array.isArray(json)) return json.map((part) => this.#referring(part));
    if (!isFields(json)) return json;
    const schema = Object.fromEntries(Object.entries(json).map(([name, part]) => [name, this.#referring(part)]));
    const { title } = schema;
    if (typeof title !== 'string') return schema;
    this.named[title] = schema;
    return { $ref: `#/components/schemas/${title}` };
  }
}

/** Rewords a help text of the command line. */
function inWords(help: string, operation: Operation): string {
  const plain = withFields(help, operation)
    .replace(/; exit code .*|; with --json.*| \(with --json.*?\)|, until Ctrl-C| or Ctrl-C|: a,b,c$/g, '')
    .replace(/JSON, or plain text/, 'any value')
    .replace(/\bprint\b/g, 'return');
  return plain.charAt(0).toUpperCase() + plain.slice(1);
}

function pathItem(path: string, operation: Operation, schemas: Schemas): Json {
  const { isReading, resume, access } = operation;
  const operationId = path.replace(/[/-](.)/g, (_, letter: string) => letter.toUpperCase());
  const fields = Object.entries(operation.input).map(([name, field]) => ({
    name,
    required: field.isRequired,
    description: helpOf(field, operation),
    schema: field.jsonSchema ?? schemas.of(field.schema),
  }));
  const shared = {
    summary: inWords(operation.summary, operation),
    tags: [access !== 'administration' ? path.split('/')[0] : 'administration'],
    responses: { ...responsesOf(operation, schemas), default: { $ref: '#/components/responses/Problem' } },
  };
  const headers = [...(isReading ? [] : [parameter('IdempotencyKey')]), ...(resume ? [parameter('LastEventId')] : [])];
  const body = {
    type: 'object',
    properties: Object.fromEntries(
      fields.map(({ name, schema, description, required }) => [
        name,
        { ...(required ? schema : orNull(schema)), description },
      ]),
    ),
    required: fields.filter(({ required }) => required).map(({ name }) => name),
    additionalProperties: false,
  };
  const requestBody = { required: body.required.length > 0, content: { 'application/json': { schema: body } } };
  const post = { operationId, ...shared, parameters: headers, requestBody };
  if (!isReading) return { post };
  const query = fields.map(({ schema, ...field }) =>
    'anyOf' in schema || schema['type'] === 'object'
      ? { ...field, in: 'query', content: { 'application/json': { schema } } }
      : { ...field, in: 'query', schema },
  );
  const responses = { ...shared.responses, 431: { description: 'The address is too long. Send a POST.' } };
  const get = { operationId: `${operationId}ByQuery`, ...shared, responses, parameters: [...query, ...headers] };
  return { get, post };
}

/** In a body, null stands for a field that is not set. */
function orNull(schema: Json): Json {
  const { type, anyOf, enum: choices } = schema;
  if (Array.isArray(anyOf)) return { ...schema, anyOf: [...anyOf, { type: 'null' }] };
  if (type === undefined) return schema;
  return { ...schema, type: [type, 'null'].flat(), ...(Array.isArray(choices) && { enum: [...choices, null] }) };
}

const helpOf = ({ usage, help }: Field, operation: Operation): string =>
  inWords(usage.startsWith('--no-') ? `if false: ${help}` : help, operation);

function responsesOf({ reply = v.optional(v.any()), isStreamed }: Operation, schemas: Schemas): Json {
  const none = { 204: { description: 'There is no reply.' } };
  if (isStreamed) {
    const line = v.object({
      type: v.picklist(['item', 'heartbeat', 'end', 'problem']),
      item: v.optional(reply),
      problem: v.optional(problem),
    });
    const content = {
      'application/x-ndjson': { schema: schemas.of(line) },
      'text/event-stream': { schema: { type: 'string' } },
    };
    const description = 'One line of JSON for each reply, and a last one of type `end` or `problem`. Or events.';
    return { 200: { description, content } };
  }
  if (reply.type === 'undefined') return none;
  const content = { 'application/json': { schema: schemas.of(reply) } };
  return { 200: { description: 'The reply.', content }, ...(reply.type === 'optional' && none) };
}
