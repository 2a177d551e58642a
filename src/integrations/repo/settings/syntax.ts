/** What the syntaxes of settings files have in common. */

export type Fields = Readonly<Record<string, unknown>>;
export type Path = readonly (string | number)[];
export type Range = readonly [from: number, to: number];

/** An object or list that was empty before it got an entry. */
export interface Empty {
  readonly path: Path;
  /** The whitespace between its brackets. */
  readonly gap: string;
}

/** Edits keep every byte that is not part of the value. All functions throw if the text is not valid. */
export interface Syntax {
  read(text: string): Fields;
  /** Repairs entries of ours that make the text invalid. */
  mend?(text: string): string;
  /** Adds a value, and any missing containers. A final '' in the path appends to a list. */
  add(text: string, path: readonly string[], value: unknown): { readonly text: string; readonly filled?: Empty };
  /** Removes a value, and the containers that become empty, unless they are among `kept`. */
  drop(text: string, path: Path, kept: readonly Empty[]): string;
}

export const isObject = (value: unknown): value is Fields =>
  typeof value === 'object' && value !== null && !Array.isArray(value) && !(value instanceof Date);

export function valueAt(value: unknown, ...path: Path): unknown {
  return path.reduce<unknown>(
    (outer, name) =>
      typeof outer === 'object' && outer !== null && Object.hasOwn(outer, name) ? (outer as Fields)[name] : undefined,
    value,
  );
}

export const lineEndOf = (text: string): string => (text.includes('\r\n') ? '\r\n' : '\n');

export const spliced = (text: string, [from, to]: Range, part = ''): string =>
  text.slice(0, from) + part + text.slice(to);

/**
 * Removes an item of a list with one of its commas, and keeps all comments. `before` is the position of the comma or
 * bracket before the item, and `after` of the one after it.
 */
export function withoutItem(text: string, [from, to]: Range, before: number, after: number): string {
  const rest = text[after] === ',' ? spliced(text, [after, after + 1]) : text;
  const comments = text.slice(before + 1, from).trimEnd();
  const endsComment = /(\/\/|#)[^\n]*$/.test(comments) && !/^[ \t]*\r?\n/.test(rest.slice(to));
  const left = spliced(rest, [endsComment ? from : before + 1 + comments.length, to]);
  return text[after] !== ',' && text[before] === ',' ? spliced(left, [before, before + 1]) : left;
}
