/**
 * Formats a JSON Schema as text: `{ question: string, limit?: integer }`. Schemas are untrusted and may be malformed.
 */
import { toJson } from './json.ts';

type Schema = Readonly<Record<string, unknown>>;

const isObject = (value: unknown): value is Schema => typeof value === 'object' && value !== null;
const listOf = (value: unknown): readonly unknown[] => (Array.isArray(value) ? value : []);
const textsOf = (values: readonly unknown[]): string[] => values.filter((value) => typeof value === 'string');

/** Returns the name, type and description of each field of an object schema. */
export function fieldsOf({ properties, required }: Schema): (readonly [name: string, type: string, about: string])[] {
  if (!isObject(properties)) return [];
  return Object.entries(properties).map(([name, field]) => {
    const { description, default: usual } = isObject(field) ? field : {};
    const about = textsOf([description, usual === undefined ? undefined : `(default ${toJson(usual)})`]);
    return [listOf(required).includes(name) ? name : `${name}?`, typeOf(field), about.join(' ')];
  });
}

export function typeOf(schema: unknown): string {
  if (!isObject(schema)) return 'any';
  const { type, const: only, items } = schema;
  const values = only === undefined ? listOf(schema['enum']) : [only];
  if (values.length > 0) return values.map((value) => toJson(value)).join(' | ');
  const choices = [...listOf(schema['anyOf']), ...listOf(schema['oneOf'])];
  if (choices.length > 0) return choices.map(typeOf).join(' | ');
  if (type === 'array') return `list of ${typeOf(items)}`;
  const fields = fieldsOf(schema).map(([name, of]) => `${name}: ${of}`);
  if (fields.length > 0) return `{ ${fields.join(', ')} }`;
  return textsOf([type].flat()).join(' | ') || 'any';
}
