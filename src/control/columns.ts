/** `--fields` and `--csv`: chosen fields of replies, as objects or as the rows of RFC 4180. */
import { QuorateError } from '../base/errors.ts';
import { escapedCharacter } from '../base/reporting/printable.ts';
import { flag, names, option } from './field.ts';
import { toJson } from './json.ts';

export const columnOptions = {
  fields: option('--fields <paths>', 'give only these fields, such as id,state.cents', names),
  csv: option('--csv', 'print the fields as CSV', flag),
};

interface Columns {
  readonly fields?: readonly string[] | undefined;
  readonly csv?: boolean | undefined;
}

/** Throws `INVALID_ARGUMENT` unless each path begins with a `known` field. A typo would give an empty column. */
export function checkColumns({ fields, csv }: Columns, known: readonly string[]): void {
  const refuse = (why: string): never => {
    throw new QuorateError('INVALID_ARGUMENT', `${why} Choose among ${known.join(', ')}.`, { fields: { fields: why } });
  };
  if (csv && !fields?.length) refuse('--csv needs --fields, to name its columns.');
  for (const path of fields ?? [])
    if (!known.includes(path.split('.')[0] ?? '')) refuse(`There is no field '${path}'.`);
}

function fieldOf(value: unknown, name: string): unknown {
  if (value instanceof Map) return value.get(name);
  const isOwn = typeof value === 'object' && value !== null && Object.hasOwn(value, name);
  return isOwn ? Reflect.get(value, name) : undefined;
}

/** Returns the value at each path. A path may lead through objects, lists and Maps. */
export const cellsOf = (item: unknown, paths: readonly string[]): unknown[] =>
  paths.map((path) => path.split('.').reduce(fieldOf, item));

/** Returns an object whose keys are the paths. */
export const pickFields = (item: unknown, paths: readonly string[]): Record<string, unknown> =>
  Object.fromEntries(cellsOf(item, paths).map((cell, at) => [paths[at], cell]));

/** Returns one record, with its line end. Readers skip an empty line, so a single empty cell is quoted. */
export const csvRow = (cells: readonly unknown[]): string => `${cells.map(csvCell).join(',') || '""'}\r\n`;

/** What could steer a terminal or reorder its text. Tabs, line breaks and the joiners of emoji and scripts stay. */
const steering = /(?!\r\n|[\n\t])[\p{Cc}\p{Cs}\u202a-\u202e\u2066-\u2069]/gu;
/** Spreadsheets compute a cell that begins like this, even in quotes. */
const formula = /^(?:[\t\r\n]|[\s\p{Cf}]*[=+\-@＝＋－＠])/u;

function csvCell(value: unknown): string {
  if (value === undefined || value === null) return '';
  if (typeof value === 'bigint' || Number.isFinite(value)) return String(value);
  if (value instanceof Date) return value.toJSON() ?? '';
  const text = (typeof value === 'object' ? toJson(value) : String(value)).replace(steering, escapedCharacter);
  const inert = formula.test(text) ? `'${text}` : text;
  return /[",;\t\n]/.test(inert) ? `"${inert.replaceAll('"', '""')}"` : inert;
}
