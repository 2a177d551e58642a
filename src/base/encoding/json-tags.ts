/**
 * The tags of the JSON form, which the node (`control/json-form.ts`) and the client (`client/json.ts`) share. A value
 * that JSON lacks travels as an object with one field, whose name is a tag: `{"$bytes": "aGk="}`. An application's object
 * of that shape is wrapped in `$object`, so every value comes back as it was.
 */

const names = ['$bytes', '$date', '$bigint', '$number', '$map', '$error', '$object'] as const;
const tags: ReadonlySet<string> = new Set(names);

export type Tag = (typeof names)[number];
export type Fields = Record<string, unknown>;

export const isTag = (name: string): name is Tag => tags.has(name);

/** Returns the name of the object's only field, if that is a tag. Undefined fields do not count, since JSON omits them. */
export function tagOf(fields: Fields): Tag | undefined {
  let only: Tag | undefined;
  for (const name in fields) {
    if (fields[name] === undefined || !Object.hasOwn(fields, name)) continue;
    if (only !== undefined || !isTag(name)) return undefined;
    only = name;
  }
  return only;
}

/** Replaces, in place, each field that may contain a tag. */
export function changeFields(fields: Fields, change: (json: unknown) => unknown): Fields {
  for (const name of Object.keys(fields)) if (typeof fields[name] === 'object') fields[name] = change(fields[name]);
  return fields;
}
