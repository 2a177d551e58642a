/** The routes of the table of operations, and the input of a request. */

import * as v from 'valibot';
import { didYouMean } from '../../base/checks/known-names.ts';
import { isQuorateError } from '../../base/errors.ts';
import { guarded } from '../../control/access/guard.ts';
import type { Field } from '../../control/field.ts';
import { withoutInternals } from '../../control/internal-names.ts';
import { describeFault, jsonFault } from '../../control/json-faults.ts';
import { isFields, readValue } from '../../control/json-form.ts';
import { checkInput, type Fields, type Input, type Operation } from '../../control/operation.ts';
import { operationsByHeading } from '../../control/operations.ts';
import type { HeapShare } from '../web/heap-share.ts';
import { refusal } from './problems.ts';

const forHttp = (operation: Operation): Operation => ({
  ...operation,
  input: Object.fromEntries(
    Object.entries(operation.input).map(([name, field]) => [name, { ...field, ...field.http }]),
  ),
});

/** The operations that can be served, by their paths below `/v1/`. */
const routes: ReadonlyMap<string, Operation> = new Map(
  Object.values(operationsByHeading)
    .flat()
    .filter(({ access }) => access !== 'local')
    .map((operation) => [
      (operation.route ?? operation.name).replaceAll(' ', '/'),
      guarded(withoutInternals(forHttp(operation))),
    ]),
);

export const servedRoutes = (admin: boolean): (readonly [path: string, operation: Operation])[] =>
  [...routes].filter(([, { access }]) => admin || access !== 'administration');

const firstWords = new Set([...routes.keys(), 'openapi.json'].map((path) => path.split('/')[0]));

/**
 * Splits a path at its `/v1/`. Without a known prefix, that is the first one where a route begins, so whatever a client
 * appends to a route never selects another.
 */
export function splitPath(pathname: string, known: string | undefined): { prefix: string; path: string } {
  const starts = [...pathname.matchAll(/\/v1(?=\/([^/]*))/g)];
  const start = starts.find(([, word]) => firstWords.has(word)) ?? starts[0];
  const prefix = known ?? pathname.slice(0, start?.index);
  return { prefix, path: pathname.startsWith(`${prefix}/v1/`) ? pathname.slice(`${prefix}/v1/`.length) : '' };
}

/** Returns the operation of a request, or throws the refusal. */
export function operationAt(path: string, method: string, admin: boolean): Operation {
  const operation = routes.get(path);
  if (operation === undefined) {
    const meant = didYouMean(
      path,
      servedRoutes(admin).map(([known]) => known),
    );
    throw refusal(404, 'NOT_FOUND', `There is no such route${meant}. /v1/openapi.json lists all.`, { reason: 'route' });
  }
  if (!admin && operation.access === 'administration') {
    const detail = `/v1/${path} is for administration. Allow it with --http-admin, or with the option admin.`;
    throw refusal(403, 'NOT_PERMITTED', detail, { reason: 'administration' });
  }
  checkMethod(method, operation.isReading ? ['GET', 'POST'] : ['POST']);
  return operation;
}

export function checkMethod(method: string, allowed: readonly string[]): void {
  if (allowed.includes(method)) return;
  throw refusal(405, 'INVALID_ARGUMENT', `This route takes ${allowed.join(' or ')}.`, { allow: allowed.join(', ') });
}

const fieldOf = ({ input }: Operation, name: string): Field | undefined =>
  Object.hasOwn(input, name) ? input[name] : undefined;

export function parsed(text: string, share: HeapShare): unknown {
  try {
    return readValue(text, (bytes) => share.take(bytes));
  } catch (error) {
    const fault = error instanceof SyntaxError ? jsonFault(text) : undefined;
    if (fault === undefined) throw error;
    throw refusal(400, 'INVALID_ARGUMENT', `The request is ${describeFault(fault)}`, { ...fault.position });
  }
}

/** Reports whether a field takes any value of the application. */
function isValue(field: Field | undefined): boolean {
  const { type, wrapped } = (field?.schema ?? {}) as { readonly type?: string; readonly wrapped?: v.GenericSchema };
  return (wrapped?.type ?? type) === 'any';
}

/** An item of a field that is not a value, such as the key of a task to cancel, may become a command or a complaint. */
const itemBytes = 4_096;
const itemsIn = (part: unknown): number =>
  typeof part !== 'object' || part === null || part instanceof Uint8Array
    ? 0
    : Object.values(part).reduce((sum: number, item) => sum + 1 + itemsIn(item), 0);

/** Reads a JSON body. Throws `INVALID_ARGUMENT`, and if it is too large as `readValue` and `share` do. */
export function inputOfBody(operation: Operation, text: string, share: HeapShare): Input<Fields> {
  return inputOfFields(operation, text.trim() === '' ? {} : parsed(text, share), share);
}

export function inputOfFields(operation: Operation, body: unknown, share: HeapShare): Input<Fields> {
  if (!isFields(body)) throw refusal(400, 'INVALID_ARGUMENT', 'The body must be a JSON object with the fields.');
  for (const [name, value] of Object.entries(body)) {
    if (!isValue(fieldOf(operation, name))) share.take(itemBytes * itemsIn(value));
  }
  // Many languages write null for a field that is not set.
  const isUnset = ([name, value]: [string, unknown]): boolean =>
    value === null && !v.is(fieldOf(operation, name)?.schema ?? v.null(), null);
  return checked(
    operation,
    Object.entries(body).filter((entry) => !isUnset(entry)),
  );
}

/** Reads a query. A parameter is text if its field takes that, else JSON, else one of a list. */
export function inputOfQuery(operation: Operation, query: URLSearchParams): Input<Fields> {
  const entries = [...new Set(query.keys())].map((name): [string, unknown] => {
    const all = query.getAll(name);
    const [text = ''] = all;
    const schema = fieldOf(operation, name)?.schema ?? v.any();
    if (all.length > 1) return [name, all];
    if (v.is(schema, text)) return [name, text];
    return [name, [jsonIn(text), all].find((value) => v.is(schema, value)) ?? text];
  });
  return checked(operation, entries);
}

function jsonIn(text: string): unknown {
  try {
    return readValue(text);
  } catch (error) {
    // The schema then says what the field takes.
    if (error instanceof SyntaxError || isQuorateError(error, 'INVALID_ARGUMENT')) return text;
    throw error;
  }
}

function checked(operation: Operation, entries: readonly [string, unknown][]): Input<Fields> {
  const given = Object.fromEntries(entries);
  const names = Object.keys(operation.input);
  const unknown = entries.find(([name]) => !names.includes(name))?.[0].slice(0, 100);
  const missing = names.find((name) => operation.input[name]?.isRequired && !Object.hasOwn(given, name));
  const wrong = unknown ?? missing;
  if (wrong === undefined) return checkInput({ ...operation, name: operation.route ?? operation.name }, given);
  const why = unknown === undefined ? 'is missing' : `is not known${didYouMean(unknown, names)}`;
  const detail = `The field '${wrong}' ${why}. This route has: ${names.join(', ') || 'no fields'}.`;
  throw refusal(400, 'INVALID_ARGUMENT', detail, { fields: { [wrong]: why } });
}

/** Replaces the flags in a text with the names of their fields. */
export function withFields(text: string, { input }: Pick<Operation, 'input'>): string {
  return text.replace(/(?<![\w-])--[a-z-]+/g, (flag) => {
    const name = Object.keys(input).find((one) => input[one]?.usage.split(' ')[0] === flag);
    if (name === undefined) return flag;
    return flag.startsWith('--no-') ? `\`${name}: false\`` : `\`${name}\``;
  });
}
