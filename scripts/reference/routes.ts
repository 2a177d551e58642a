/** The HTTP routes, from the table of operations and the OpenAPI document that a node serves for it. */
import * as v from 'valibot';
import type { AccessCheck, Fields, Input, Operation } from '../../src/control/operation.ts';
import { fieldsOf, typeOf } from '../../src/control/schema-text.ts';
import { openApiDocument } from '../../src/integrations/http/openapi.ts';
import { statuses } from '../../src/integrations/http/problems.ts';
import { servedRoutes } from '../../src/integrations/http/routes.ts';
import { code, contents, list, sentence } from './markdown.ts';

/** The document, with the name of each shared schema in place of a reference to it, and the defaults only in words. */
const api = JSON.parse(JSON.stringify(openApiDocument('', true)), (key, value) => {
  if (key === 'default') return undefined;
  return value?.$ref ? { ...value, type: value.$ref.split('/').at(-1) } : value;
});

function fields(schema: Record<string, unknown>): string {
  return list(
    fieldsOf(schema).map(([name, type, about]) => {
      const shown = name.endsWith('?') ? type.replace(/ \| null$/, '') : type;
      return `${code(`${name}: ${shown}`)} ${about && sentence(about)}`.trim();
    }),
  );
}

/** Asks the rule what it needs for a request in which each field has its own name as its value. */
function grantOf({ name: route, input }: Operation, rule: AccessCheck<Input<Fields>>): string {
  if (rule.help !== undefined) return rule.help;
  const all = Object.entries(input);
  const ask = (given: typeof all) =>
    rule.needs(Object.fromEntries(given.map(([name, { schema }]) => [name, v.is(schema, name) ? name : [name]])))[0];
  const [{ verb, resource, name }, least] = [ask(all), ask(all.filter(([, field]) => field.isRequired))];
  if (least.verb !== verb || least.resource !== resource)
    throw new Error(`What '${route}' needs depends on its input. Describe it in the 'help' of its access rule.`);
  const need = `${code(verb)} on ${name === '' ? 'all ' : ''}${code(resource)}`;
  if (name === undefined) return `${need}. The reply has only what the grant covers`;
  return name === ''
    ? need
    : `${need} for ${code(name)}${least.name === '' ? ', or for all names if that is left out' : ''}`;
}

function entry([path, operation]: readonly [string, Operation]): string[] {
  const { summary, requestBody, responses } = api.paths[`/v1/${path}`].post;
  const { access, isReading, isStreamed, reply } = operation;
  const content = responses[200]?.content;
  const schema = isStreamed
    ? content['application/x-ndjson'].schema.properties.item
    : content?.['application/json'].schema;
  const replies = [
    schema && `${isStreamed ? 'a stream of ' : ''}${code(typeOf(schema))}`,
    responses[204] && 'none (204)',
  ];
  return [
    `### /v1/${path}`,
    `${isReading ? '`GET` or `POST`' : '`POST`'}: ${sentence(summary)}`,
    fields(requestBody.content['application/json'].schema),
    typeof access === 'object' ? `**Grant:** ${grantOf(operation, access)}.` : '',
    reply === undefined ? '' : `**Reply:** ${replies.filter(Boolean).join(', or ')}.`,
  ];
}

export function routes(): string[] {
  const groups = Map.groupBy(servedRoutes(false), ([path]) => path.replace(/\/.*/, ''));
  const codes = Map.groupBy(Object.entries(statuses), ([, status]) => status);
  const link = ([name]: readonly [string, number]): string => `[${code(name)}](errors.md#${name.toLowerCase()})`;
  return [
    '# HTTP routes',
    'Send the fields of a route as a JSON object with `POST`, or in the query with `GET`. A field with `?` is optional. A running node serves the same routes as an OpenAPI document at `/v1/openapi.json`. To get started, read docs/guide/http.md. Streamed replies, idempotency keys and leases are described in docs/protocol/http.md.',
    "Each route names what a client's grant must allow. A grant on an agent or workflow also covers the client's runs of it, and without `manage` a client sees only its own tasks (docs/guide/clients.md).",
    contents([...groups.keys(), 'Administration', 'Reply types', 'Status codes']),
    ...[...groups].flatMap(([name, all]) => [`## ${name}`, ...all.flatMap(entry)]),
    '## Administration',
    "These routes need the API's own token, and `--http-admin` or the option `admin`. No grant allows them.",
    ...servedRoutes(true).flatMap((route) => (route[1].access === 'administration' ? entry(route) : [])),
    '## Reply types',
    ...Object.keys(api.components.schemas)
      .sort()
      .flatMap((name) => [
        `### ${name}`,
        fields(api.components.schemas[name]) || code(typeOf(api.components.schemas[name])),
      ]),
    '## Status codes',
    'A failed request gets a [`Problem`](#problem). These are the usual statuses of its `code`. Some reasons have a more specific one, such as 401 for a bad token, 403 for a missing grant, and 404 for an unknown agent.',
    list([...codes].map(([status, all]) => `**${status}**: ${all.map(link).join(', ')}`)),
  ];
}
