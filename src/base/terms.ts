/** The spelling of terms, such as `kind=order,refund`, `depth>=3` and `error~"timed out"`. Pure. */

const operatorNames = {
  '=': 'eq',
  '!=': 'neq',
  '>': 'gt',
  '>=': 'gte',
  '<': 'lt',
  '<=': 'lte',
  '~': 'contains',
} as const;
type OperatorSymbol = keyof typeof operatorNames;

export const operatorSymbols = Object.keys(operatorNames).join(' ');

export interface Term {
  readonly path: string;
  readonly operator: (typeof operatorNames)[OperatorSymbol];
  /** Everything behind the operator. */
  readonly typed: string;
}

/** Returns undefined if the text lacks a field or an operator. */
export function readTerm(text: string): Term | undefined {
  const [, path, symbol, typed = ''] = /^([\p{L}\w.$-]+?)(!=|>=|<=|=|>|<|~)(.*)$/su.exec(text) ?? [];
  if (path === undefined) return undefined;
  const operator = operatorNames[symbol as OperatorSymbol];
  return { path: path.replace(/^capability(?=\.|$)/, 'capabilities'), operator, typed };
}

/** A quote counts only at the start of a value, so that `error~can't` needs none. */
const quoted = /"(?:[^"\\]|\\.)*"|'[^']*'/s.source;

/** Splits a text at the spaces that are outside of quotes. */
export const splitTerms = (text: string): string[] =>
  text.match(new RegExp(`(?:(?<=[=<>~,])(?:${quoted})|\\S)+`, 'gs')) ?? [];

export interface Literal {
  readonly text: string;
  readonly isQuoted: boolean;
}

/** Reads one value, or with `isList` those between commas. Returns undefined if a quote does not end with its value. */
export function readLiterals(typed: string, isList: boolean): Literal[] | undefined {
  const pattern = new RegExp(`(?:(${quoted})|(?!["'])(${isList ? '[^,]' : '.'}*))(${isList ? ',|' : ''}$)`, 'gsy');
  const literals: Literal[] = [];
  for (const [, inQuotes, bare = '', comma] of typed.matchAll(pattern)) {
    literals.push({
      text: inQuotes === undefined ? bare.trim() : unquoted(inQuotes),
      isQuoted: inQuotes !== undefined,
    });
    if (comma === '') return literals;
  }
  return undefined;
}

const unquoted = (text: string): string =>
  text.startsWith("'") ? text.slice(1, -1) : text.slice(1, -1).replace(/\\(["\\])/g, '$1');

/** Writes the term that matches exactly this value of a field. A missing value is written as `null`. */
export function termFor(field: string, value: string | number | boolean | null | undefined): string {
  if (typeof value !== 'string') return `${field}=${value ?? null}`;
  const isPlain = /^[a-z][\w./:-]*$/i.test(value) && !['null', 'true', 'false'].includes(value);
  return `${field}=${isPlain ? value : `"${value.replace(/["\\]/g, '\\$&')}"`}`;
}

/** Writes the term that matches any of these values. */
export const anyOf = (field: string, values: Iterable<string>): string =>
  `${field}=${Array.from(new Set(values), (value) => termFor('', value).slice(1)).join(',')}`;

/** The same as one word for a shell. */
export function shellTerm(field: string, ...values: readonly string[]): string {
  const term = anyOf(field, values);
  return term.includes('"') ? shellQuoted(term) : term;
}

export const shellQuoted = (text: string): string => `'${text.replaceAll("'", "'\\''")}'`;

/** Any member chooses names, and advice is pasted into a shell. */
export const asWord = (name: string): string => (/^\w[\w./:~-]*$/.test(name) ? name : 'NAME');

/** The same for a command that stands outside of quotes. A name that begins with a dash would be an option. */
export const shellWord = (name: string): string =>
  asWord(name) === name || /^-|\p{C}/u.test(name) ? asWord(name) : shellQuoted(name);
